/**
 * Checks the way from the agent's address to a container's mapped ports, which health checks
 * bypass. Whether the program listens at all is for those to judge.
 */

import { readIfReadable } from "../containerizer/host/files.ts";
import type { Rule } from "../containerizer/network/machine-view.ts";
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
}

/** `why` is a clause. */
export type Reach = "REACHED" | "NOT_LISTENING" | { readonly why: string };

export async function probePort(port: PublishedPort, rules: readonly Rule[]): Promise<Reach> {
  const { agentIp, hostPort, containerIp, containerPort, isDocker } = port;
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
  const wasQueued = lacksRule && hasQueue(hostPort);
  const why = await whyUnconnected(agentIp, hostPort);
  if (why === undefined) {
    if (wasQueued)
      return { why: `nothing accepts connections at ${agentIp}:${hostPort}: ${DOCKER_ADVICE}` };
    return lacksRule && hasQueue(hostPort) ? "NOT_LISTENING" : "REACHED";
  }
  if (
    why.startsWith(REFUSED) &&
    (await whyUnconnected(containerIp, containerPort))?.startsWith(REFUSED)
  )
    return "NOT_LISTENING";
  return { why: lacksRule ? `${why}: ${DOCKER_ADVICE}` : `${why}; check that machine's firewall` };
}

async function whyUnconnected(host: string, port: number): Promise<string | undefined> {
  return whyUnanswered(
    await checkTcp({ type: "TCP", host, port }, AbortSignal.timeout(CONNECT_MS)),
  );
}

/**
 * Without its userland proxy, Docker reserves a port with a socket on which it never accepts.
 * For a listening socket (state 0A), the kernel shows the waiting connections as `rx_queue`.
 */
function hasQueue(port: number): boolean {
  const line = new RegExp(`:0*${port.toString(16)} \\S+ 0A \\w+:0*[1-9a-f]`, "i");
  return ["tcp", "tcp6"].some((name) => line.test(readIfReadable(`/proc/net/${name}`) ?? ""));
}
