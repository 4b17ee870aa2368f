/**
 * Checks the way from the agent's address to a container's mapped ports, which health checks
 * bypass. Whether the program listens at all is for those to judge.
 */

import type { Rule } from "../containerizer/network/machine-view.ts";
import { readIfReadable } from "../system/files.ts";
import { isLocal } from "./checker.ts";
import { checkTcp, REFUSED, whyUnanswered } from "./network.ts";

/** Allows for one lost SYN. */
const CONNECT_MS = 2_000;
const DOCKER_ADVICE = "Docker's firewall rules are missing; restart Docker on that machine";

export interface PublishedPort {
  readonly agentIp: string;
  readonly hostPort: number;
  readonly containerIp: string;
  readonly containerPort: number;
  readonly isDocker: boolean;
  /** A process in the container. */
  readonly pid: number | undefined;
}

/** `why` is a clause. */
export type Reach = "REACHED" | "UNKNOWN" | { readonly why: string };

export async function probePort(
  port: PublishedPort,
  { rules, wasReached }: { readonly rules: readonly Rule[]; readonly wasReached: boolean },
): Promise<Reach> {
  const { agentIp, hostPort, containerIp, containerPort, isDocker, pid } = port;
  const has = (start: string, part = ""): boolean =>
    rules.some((it) => it.startsWith(start) && it.includes(part));
  const isRedirected =
    has("nat -A PREROUTING", "-j DOCKER") && has("nat -A DOCKER", `--dport ${hostPort} -j DNAT`);
  const isAdmitted =
    has("filter -A FORWARD", "-j DOCKER") && has(`filter -A DOCKER -d ${containerIp}/`);
  // A connection from this machine is not forwarded, so it would succeed.
  if (isDocker && isRedirected && !isAdmitted && has("filter :FORWARD DROP"))
    return { why: `other machines cannot connect to ${agentIp}:${hostPort}: ${DOCKER_ADVICE}` };
  // Behind NAT, a machine often cannot connect to the address that it advertises.
  if (!isLocal(agentIp)) return "REACHED";
  const lacksRule = isDocker && !isRedirected;
  const queued = lacksRule ? queueLength(process.pid, hostPort) : 0;
  const why = await whyUnconnected(agentIp, hostPort);
  if (why === undefined) {
    // Without its userland proxy, Docker reserves a port with a socket on which it never accepts.
    if (!lacksRule || queueLength(process.pid, hostPort) <= queued) return "REACHED";
    if (queued === 0) return "UNKNOWN";
    return { why: `nothing accepts connections at ${agentIp}:${hostPort}: ${DOCKER_ADVICE}` };
  }
  // An overloaded server drops connections too, and removing it would overload the others.
  if (pid !== undefined && queueLength(pid, containerPort) > 0) return "UNKNOWN";
  const direct = await whyUnconnected(containerIp, containerPort);
  // A firewall that denies outgoing connections still forwards those of other machines.
  if (direct !== undefined && (direct.startsWith(REFUSED) || !wasReached)) return "UNKNOWN";
  return { why: lacksRule ? `${why}: ${DOCKER_ADVICE}` : `${why}; check that machine's firewall` };
}

async function whyUnconnected(host: string, port: number): Promise<string | undefined> {
  return whyUnanswered(
    await checkTcp({ type: "TCP", host, port }, AbortSignal.timeout(CONNECT_MS)),
  );
}

/**
 * The connections that wait to be accepted at a port in the network of a process. For a listening
 * socket (state 0A), the kernel shows them as `rx_queue`.
 */
function queueLength(pid: number, port: number): number {
  const line = new RegExp(`:0*${port.toString(16)} \\S+ 0A \\w+:(\\w+)`, "gi");
  return ["tcp", "tcp6"]
    .flatMap((name) => [...(readIfReadable(`/proc/${pid}/net/${name}`) ?? "").matchAll(line)])
    .reduce((sum, [, length = "0"]) => sum + Number.parseInt(length, 16), 0);
}
