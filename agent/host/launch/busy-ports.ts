/**
 * Finds a task's host ports that another program is using. That program would pass the task's
 * checks and get its clients' requests.
 */

import { createSocket } from "node:dgram";
import { createServer } from "node:net";
import { healthChecksOf } from "../../../worker/protocol/task-checks.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";

export interface HostPort {
  readonly port: number;
  readonly protocol: string;
}

/**
 * The ports among the task's resources on which it says that it will listen. A framework may claim
 * others just to keep them from other tasks.
 */
export function hostPortsOf(
  task: mesos.TaskInfo,
  networks: readonly mesos.NetworkInfo[],
): readonly HostPort[] {
  const ranges = (task.resources ?? []).flatMap(({ name, ranges }) =>
    name === "ports" ? (ranges?.range ?? []) : [],
  );
  if (ranges.length === 0) return [];
  const { network = "HOST", port_mappings = [] } = task.container?.docker ?? {};
  const mappings = [...port_mappings, ...networks.flatMap((info) => info.port_mappings ?? [])];
  const checked = network === "HOST" && networks.length === 0 ? healthChecksOf(task) : [];
  const named = [
    ...(task.discovery?.ports?.ports ?? []).map(({ number, protocol }) => ({ number, protocol })),
    ...mappings.map(({ host_port, protocol }) => ({ number: host_port, protocol })),
    ...checked.map(({ http, tcp }) => ({ number: (http ?? tcp)?.port, protocol: "tcp" })),
  ];
  return named.flatMap(({ number: port = 0, protocol = "tcp" }) =>
    port > 0 && port <= 65_535 && ranges.some(({ begin, end }) => begin <= port && port <= end)
      ? { port, protocol: protocol.toLowerCase() }
      : [],
  );
}

/** Tries `ip`, where clients connect, and loopback. A port that it may not bind counts as free. */
export async function busyPorts(
  ports: readonly HostPort[],
  ip: string,
  loopback = "127.0.0.1",
): Promise<readonly number[]> {
  const busy = new Set<number>();
  for (const { port, protocol } of ports) {
    for (const host of new Set([ip, loopback])) {
      const error = await (protocol === "udp" ? tryUdp(host, port) : tryTcp(host, port));
      if (error?.code === "EADDRINUSE") busy.add(port);
    }
  }
  return [...busy];
}

function tryTcp(host: string, port: number): Promise<NodeJS.ErrnoException | undefined> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy()).once("error", resolve);
    server.listen({ host, port }, () => server.close(() => resolve(undefined)));
  });
}

function tryUdp(host: string, port: number): Promise<NodeJS.ErrnoException | undefined> {
  return new Promise((resolve) => {
    const socket = createSocket("udp4");
    socket.once("error", (error) => socket.close(() => resolve(error)));
    socket.bind(port, host, () => socket.close(() => resolve(undefined)));
  });
}
