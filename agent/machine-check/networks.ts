/** Checks the networks that containers can join. */

import { describeNetworks } from "../../worker/protocol/tasks/networks.ts";
import type { CapabilityName } from "../containerizer/containerizer.ts";
import { whyNoGuard } from "../containerizer/network/guard.ts";
import { MachineView } from "../containerizer/network/machine-view.ts";
import { deviceMtu, machineMtu, networkMtu } from "../containerizer/network/mtu.ts";
import {
  afterFirewallTrial,
  type Networks,
  readNetworks,
  reportedNetworks,
} from "../containerizer/network/networks.ts";
import { findProgram } from "../containerizer/supervisor/host-tools.ts";
import type { Check } from "./machine.ts";

export const networksCheck: Check = {
  title: "networks",
  run: async ({ config }) => {
    if (config.containerizer !== "cgroups") {
      const only = "only Docker containers can use bridge mode and named networks";
      const detail = [only, ...(await mtuProblems(new Map()))].join(". ");
      return { state: "LACKING", detail, advice: "other tasks need --containerizer cgroups" };
    }
    const found = afterFirewallTrial(readNetworks(config.networks));
    const networks = reportedNetworks(found);
    const problems = [...found.skipped, ...(await mtuProblems(found.byName))];
    if ([...found.byName.values()].some((it) => it.ok))
      problems.push(...(await guardProblems(config.isolation.allowedCapabilities)));
    const isFine = problems.length === 0 && networks.every(({ problem }) => !problem);
    const detail = [describeNetworks(networks), ...problems].join(". ");
    if (networks.some(({ maps_ports }) => maps_ports) && !findProgram("conntrack")) {
      const advice =
        "install conntrack; without it, UDP clients of an ended task's mapped port may not reach " +
        "the next task on that port";
      return { state: "LACKING", detail: `${detail}. The program conntrack is missing`, advice };
    }
    return isFine ? { state: "OK", detail } : { state: "LACKING", detail };
  },
};

/** A sentence if projects are not isolated from containers that can forge packets. */
async function guardProblems(allowed: readonly CapabilityName[] = []): Promise<string[]> {
  const lack = await whyNoGuard();
  if (lack) return [`Containers on a bridge cannot have NET_RAW or NET_ADMIN: ${lack}`];
  if (!allowed.includes("NET_ADMIN")) return [];
  return [
    "With NET_ADMIN, a hostile container can change the machine's interfaces and reach other " +
      "projects; remove it from --allowed-capabilities unless you trust such containers",
  ];
}

/** A sentence for each network whose packets may not fit the machine's link. */
async function mtuProblems(networks: Networks["byName"]): Promise<string[]> {
  const machine = new MachineView();
  const own = (await machineMtu(machine)) ?? Number.POSITIVE_INFINITY;
  const problem = (subject: string, mtu: number | undefined, file: string): string[] =>
    mtu !== undefined && mtu > own
      ? [
          `${subject} has an MTU of ${mtu} but the machine has ${own}, so large transfers may hang; set "mtu": ${own} in ${file}`,
        ]
      : [];
  return [
    ...[...networks].flatMap(([name, list]) =>
      list.ok && list.value.followsMachineMtu === undefined
        ? problem(`The network ${name}`, networkMtu(list.value), "its first plugin")
        : [],
    ),
    ...problem("Docker's bridge", await deviceMtu(machine, "docker0"), "/etc/docker/daemon.json"),
  ];
}
