/**
 * Redirects published ports to this agent's members in the kernel, so that they see their clients'
 * addresses. The gateway still listens on each port. It serves what no rule matches: the machine's
 * own programs, members, IPv6, and everyone while no instance is ready here.
 */

import type { OpenPort } from "../../worker/protocol/tasks/segments.ts";
import { textHash } from "../../worker/std/text-hash.ts";
import { MachineView, type Rule } from "../containerizer/network/machine-view.ts";
import { run } from "./wireguard.ts";

export interface Redirect extends OpenPort {
  /** Undefined: all of the machine's addresses. */
  readonly ip: string | undefined;
  readonly containerPort: number;
  /** The addresses of the ready members, at least one. */
  readonly targets: readonly string[];
}

export class Redirects {
  readonly #range: string;
  readonly #agentIp: string;
  #written: readonly Redirect[] = [];

  constructor({ range, agentIp }: { readonly range: string; readonly agentIp: string }) {
    this.#range = range;
    this.#agentIp = agentIp;
  }

  /**
   * `folder` tells this agent's rules from those of others on the machine. With `machine`, it also
   * repairs them. Call it one at a time. Throws an error whose message is a clause.
   */
  async update(folder: string, wanted: readonly Redirect[], machine?: MachineView): Promise<void> {
    // Rules with an ID do not count as a change of the firewall.
    const mark = `-m comment --comment "published id: ${textHash(folder)}"`;
    const rulesOf = (all: readonly Redirect[]) => all.flatMap((it) => this.#rulesOf(it, mark));
    const [before, rules] = [this.#written, rulesOf(wanted)];
    const read = async (view: MachineView): Promise<readonly Rule[]> => {
      const all = await view.rules("iptables");
      if (!all.ok) throw new Error(all.error);
      return [...all.value].filter((it) => it.includes(mark));
    };
    if (rules.join() === (machine ? await read(machine) : rulesOf(before)).join()) {
      this.#written = wanted;
      return;
    }
    const lines = [
      ...(await read(new MachineView())).map((rule) => rule.replace("nat -A", "-D")),
      ...rules.toReversed().map((rule) => rule.replace("nat -A", "-I")),
    ];
    await run("iptables-restore", ["-w", "--noflush"], ["*nat", ...lines, "COMMIT\n"].join("\n"));
    this.#written = wanted;
    await this.#forgetUdpFlows(before, wanted);
  }

  /** Spelled as iptables-save does. */
  #rulesOf({ ip, port, protocol, containerPort, targets }: Redirect, mark: string): Rule[] {
    // A member would bypass its project's isolation, or be dropped by it.
    const start = `nat -A PREROUTING ! -s ${this.#range}${ip ? ` -d ${ip}/32` : ""} -p ${protocol}`;
    const match = `-m ${protocol} --dport ${port} -m addrtype --dst-type LOCAL ${mark}`;
    return targets.map((target, index) => {
      const left = targets.length - index;
      const share = left > 1 ? ` -m statistic --mode nth --every ${left} --packet 0` : "";
      return `${start} ${match}${share} -j DNAT --to-destination ${target}:${containerPort}`;
    });
  }

  /** A UDP client that keeps sending would stay with a removed target, or with the gateway. */
  async #forgetUdpFlows(before: readonly Redirect[], now: readonly Redirect[]): Promise<void> {
    for (const { ip, port, protocol } of [...before, ...now]) {
      const [old, kept] = [before, now].map(
        (all) =>
          all.find((it) => it.ip === ip && it.port === port && it.protocol === "udp")?.targets,
      );
      const gone = old?.filter((it) => !kept?.includes(it)) ?? [ip ?? this.#agentIp];
      for (const source of protocol === "udp" ? gone : []) {
        const argv = ["-D", "-p", "udp", "--dport", String(port), "--reply-src", source];
        // It fails if there is no such flow.
        await run("conntrack", argv).catch(() => {});
      }
    }
  }
}
