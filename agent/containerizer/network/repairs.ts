/** Compares what the plugins have set up for one namespace with the machine, and plans repairs. */

import { isIPv6 } from "node:net";
import { ok, type Result } from "../../../worker/std/result.ts";
import { readIfReadable } from "../../system/files.ts";
import { type Json, listOf, objectOf, text } from "../docker/json.ts";
import { FIREWALLS, type Firewall, type MachineView, type Rule } from "./machine-view.ts";
import type { PluginConfig } from "./network-file.ts";
import { addressesIn } from "./plugin-messages.ts";
import { restorationOf, rulesOf } from "./rule-repair.ts";

export type KeptRules = { readonly [F in Firewall]?: readonly Rule[] };

interface Network {
  readonly calls: readonly PluginConfig[];
  readonly result?: Json;
}

interface Attached {
  readonly id: string;
  readonly networks: readonly Network[];
  readonly hasRules: boolean;
  readonly rules?: KeptRules;
}

export interface Repair {
  /** Like "the firewall rules". */
  readonly what: string;
  readonly argv: readonly [string, ...string[]];
  readonly input: string;
}

/** Earlier releases also recorded rules of the container's neighbors, which must not come back. */
export function withoutNeighbors({ id, networks, rules }: Attached): KeptRules {
  const addresses = networks.flatMap(({ result }) => addressesIn(result));
  return Object.fromEntries(
    Object.entries(rules ?? {}).map(([name, all]) => [name, rulesOf(all, { id, addresses })]),
  );
}

/** The rules as iptables spells them now, unless some of the recorded ones are missing. */
export async function currentRules(record: Attached, machine: MachineView): Promise<KeptRules> {
  const { id, networks, hasRules } = record;
  const kept = { ...record.rules };
  if (!hasRules && !networks.some(hasMappings)) return kept;
  const addresses = networks.flatMap(({ result }) => addressesIn(result));
  for (const firewall of new Set(addresses.map((it) => FIREWALLS[isIPv6(it) ? 1 : 0]))) {
    // Plugins that use nftables directly need no iptables.
    const all = await machine.rules(firewall);
    const own = all.ok ? rulesOf(all.value, { id, addresses }) : [];
    if (own.length >= (kept[firewall]?.length ?? 1)) kept[firewall] = own;
  }
  return kept;
}

/** The error is a clause. */
export async function repairsFor(
  record: Attached,
  machine: MachineView,
): Promise<Result<readonly Repair[], string>> {
  const repairs: Repair[] = [];
  for (const firewall of FIREWALLS) {
    const wanted = record.rules?.[firewall];
    if (wanted === undefined) continue;
    const present = await machine.rules(firewall);
    if (!present.ok) return present;
    const input = restorationOf(wanted, present.value);
    repairs.push({
      what: "the firewall rules",
      argv: [`${firewall}-restore`, "-w", "--noflush"],
      input,
    });
  }
  for (const network of record.networks) {
    const plugin = network.calls.find(({ type, vlan }) => type === "bridge" && !vlan);
    if (plugin === undefined) continue;
    const links = await machine.links();
    if (!links.ok) return links;
    repairs.push(...bridgeRepairs(network, plugin, links.value));
  }
  return ok(repairs.filter(({ input }) => input !== ""));
}

function hasMappings({ calls }: Network): boolean {
  return calls.some(({ runtimeConfig }) => objectOf(runtimeConfig).portMappings !== undefined);
}

function bridgeRepairs(
  network: Network,
  plugin: PluginConfig,
  links: readonly Json[],
): readonly Repair[] {
  // The plugin lists the bridge, and then the machine's end of the container's interface.
  const [bridge, port] = listOf(network.result?.interfaces).map(objectOf);
  if (bridge === undefined || port === undefined) return [];
  const [bridgeNow, portNow] = [bridge, port].map(({ name }) =>
    links.find((it) => it.ifname === name),
  );
  const isUp = (link: Json | undefined): boolean => listOf(link?.flags).includes("UP");
  const lines: string[] = [];
  const settings: string[] = [];
  // Any other bridge may be the operator's, with a physical interface in it.
  if (plugin.isGateway || plugin.isDefaultGateway) {
    // The containers' ARP caches still have the old hardware address.
    if (!bridgeNow) lines.push(`link add ${bridge.name} address ${bridge.mac} type bridge`);
    if (!isUp(bridgeNow)) lines.push(`link set ${bridge.name} up`);
    for (const { gateway, address } of listOf(network.result?.ips).map(objectOf)) {
      if (typeof gateway !== "string") continue;
      settings.push(isIPv6(gateway) ? "ipv6/conf/all/forwarding" : "ipv4/ip_forward");
      if (listOf(bridgeNow?.addr_info).some((it) => objectOf(it).local === gateway)) continue;
      lines.push(`address replace ${gateway}/${text(address)?.split("/")[1]} dev ${bridge.name}`);
    }
    const isMasqueraded = hasMappings(network) && network.calls.every(({ snat }) => snat !== false);
    if (isMasqueraded && settings.includes("ipv4/ip_forward"))
      settings.push(`ipv4/conf/${bridge.name}/route_localnet`);
  }
  if (!isUp(portNow) || portNow?.master !== bridge.name) {
    lines.push(`link set ${port.name} master ${bridge.name} up`);
    if (plugin.hairpinMode) lines.push(`link set ${port.name} type bridge_slave hairpin on`);
  }
  const sysctls = settings.map((name): Repair => {
    const path = `/proc/sys/net/${name}`;
    return { what: path, argv: ["tee", path], input: readIfReadable(path) === "1\n" ? "" : "1" };
  });
  const input = lines.map((line) => `${line}\n`).join("");
  return [{ what: `the link to ${bridge.name}`, argv: ["ip", "-batch", "-"], input }, ...sysctls];
}
