/**
 * The iptables rules that the standard plugins neglect.
 *
 * - `firewall` admits only replies to a container. Where the FORWARD policy is DROP, as Docker sets
 *   it, other machines could not reach its mapped ports.
 * - `bridge` and `ptp` find their masquerading rules through the container's interface. They leave
 *   them behind if the namespace is gone, or an earlier DEL failed after removing the interface.
 * - `portmap` leaves the kernel's record of redirected UDP flows. A client that keeps sending from
 *   one port keeps it alive, and never reaches a task that takes the port on the host's network.
 *
 * The plugins mark their rules with the container's id in a comment, and so does this file.
 */
import { isIPv6 } from "node:net";
import { ok, type Result } from "../../../worker/std/result.ts";
import type { ContainerId } from "../containerizer.ts";
import { findProgram } from "../supervisor/host-tools.ts";
import type { PluginList } from "./network-file.ts";
import type { RunProgram } from "./plugin-runner.ts";

/** Created by `firewall`. Its first rule leads to the operator's overrides, which thus apply. */
const FORWARD_CHAIN = "CNI-FORWARD";
/** The chains that plugins create for one container. */
const OWN_CHAIN = / -j (CNI-(?:DN-)?[0-9a-f]{21,24})$/;

/** Searches the text, because a plugin like flannel nests the settings of `bridge` in its own. */
export function mayLeaveRules({ plugins }: PluginList): boolean {
  return /"ipMasq":true|"type":"firewall"/.test(JSON.stringify(plugins));
}

/** Admits connections that a port mapping has redirected to `address`. The error is a clause. */
export async function admitMappedPorts(
  run: RunProgram,
  { id, address }: { readonly id: ContainerId; readonly address: string },
): Promise<Result<unknown, string>> {
  const program = isIPv6(address) ? "ip6tables" : "iptables";
  const rule = ["-d", address, "-m", "conntrack", "--ctstate", "DNAT", "-j", "ACCEPT"];
  const comment = ["-m", "comment", "--comment", `mapped ports id: "${id}"`];
  const added = await run([program, "-w", "-A", FORWARD_CHAIN, ...rule, ...comment]);
  // With firewalld, the plugin creates no chain, and redirected connections are admitted anyway.
  const hasChain = added.ok || (await run([program, "-w", "-S", FORWARD_CHAIN])).ok;
  return hasChain ? added : ok(undefined);
}

/** Ignores the exit code, because conntrack(8) also fails if there is no such flow. */
export async function forgetUdpFlows(run: RunProgram, addresses: readonly string[]): Promise<void> {
  if (findProgram("conntrack") === undefined) return;
  for (const address of addresses) {
    await run(["conntrack", "-D", "-p", "udp", "--reply-src", address]);
  }
}

/** Removes the container's remaining rules. The error is a clause. */
export async function removeRules(
  run: RunProgram,
  { id, hasIpv6 }: { readonly id: ContainerId; readonly hasIpv6: boolean },
): Promise<Result<unknown, string>> {
  for (const program of hasIpv6 ? ["iptables", "ip6tables"] : ["iptables"]) {
    if (findProgram(`${program}-save`) === undefined) continue;
    const saved = await run([`${program}-save`]);
    if (!saved.ok) return saved;
    const input = removalOf(saved.value, id);
    if (input === "") continue;
    const removed = await run([`${program}-restore`, "-w", "--noflush"], { input });
    if (!removed.ok) return removed;
  }
  return ok(undefined);
}

/** Turns the output of iptables-save into input for iptables-restore. Pure. */
export function removalOf(saved: string, id: ContainerId): string {
  const tables = saved.split(/^(?=\*)/m).filter((table) => table.startsWith("*"));
  const scripts = tables.flatMap((table) => {
    const [heading, ...lines] = table.split("\n");
    const own = lines.filter((line) => line.startsWith("-A ") && line.includes(` id: \\"${id}\\"`));
    if (own.length === 0) return [];
    const chains = new Set(own.flatMap((line) => OWN_CHAIN.exec(line)?.[1] ?? []));
    const removals = [
      ...own.map((line) => line.replace("-A", "-D")),
      ...[...chains].flatMap((chain) => [`-F ${chain}`, `-X ${chain}`]),
    ];
    return [heading, ...removals, "COMMIT\n"].join("\n");
  });
  return scripts.join("");
}
