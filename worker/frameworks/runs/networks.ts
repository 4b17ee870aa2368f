/** A run's ports and networks in a launch. Pure. */

import type { RunSettings, RunTask } from "../../protocol/runs/runs.ts";
import type { Port } from "../../protocol/services/run-spec.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { networkInfos } from "../task/networks.ts";
import { type BoundPort, portOnHost } from "../task/ports.ts";
import { isOnHost } from "../task/task-rules.ts";

export function portsOf({ ports = [] }: RunTask, { networks = [] }: RunSettings): readonly Port[] {
  if (isOnHost(networks)) return ports.map(portOnHost);
  const isBridged = networks[0]?.mode === "container/bridge";
  return ports.map((port) => ({
    ...portOnHost(port),
    containerPort: port.port,
    hostPort: port.hostPort ?? (isBridged ? 0 : undefined),
  }));
}

/** Adds the run's networks to the container of its task, or of its group's executor. */
export function withNetworks(
  container: mesos.ContainerInfo | undefined,
  { networks = [] }: RunSettings,
  ports: readonly BoundPort[] = [],
): mesos.ContainerInfo | undefined {
  const network_infos = networkInfos(networks, ports);
  return network_infos ? { type: "MESOS", ...container, network_infos } : container;
}
