/**
 * The command line of a local cluster's agent. Local agents share one machine, so each offers its
 * own part of the processors, memory, disk and ports.
 */

import { statfsSync } from "node:fs";
import { availableParallelism, totalmem } from "node:os";
import { isWhollyOpen, type Realm } from "../../worker/api/realms.ts";
import type { AgentPorts } from "./port-blocks.ts";

export interface LocalAgents {
  /** The port of the first agent's router; 0: the previous or any free one. Absent: no router. */
  readonly router?: number | "DEFAULT";
  readonly agents: number;
  readonly containerizer: string;
  /** What each agent offers; its share of the machine when absent. `mem`: MB. */
  readonly cpus?: number;
  readonly mem?: number;
  readonly openRealms: readonly Realm[];
}

export interface LocalAgentOptions extends LocalAgents {
  readonly masterUrl: string;
  readonly workDirectory: string;
  /** From 1 to `agents`. */
  readonly number: number;
  /** Absent: the agent's default port, and its part of the usual range for tasks. */
  readonly ports?: AgentPorts;
  /** Set if the agent has a machine of its own. Each machine then runs a router. */
  readonly ip?: string;
}

export const LOCAL_HOST = "127.0.0.1";
const BYTES_PER_MB = 1024 * 1024;
/** What Mesos leaves to the machine itself. */
const MEM_KEPT_MB = 1024;
const DISK_KEPT_MB = 5 * 1024;
const FIRST_PORT = 31_000;
const LAST_PORT = 32_000;

export function localAgentArguments(options: LocalAgentOptions): string[] {
  const { masterUrl, workDirectory, containerizer, router, number, ip } = options;
  const routerAddress = router === "DEFAULT" ? LOCAL_HOST : `${LOCAL_HOST}:${router}`;
  return [
    ...["--master", masterUrl],
    ...["--work-dir", workDirectory],
    ...["--containerizer", containerizer],
    ...["--resources", resourcesText(options)],
    // With a master on loopback, the agent would advertise 127.0.0.1.
    ...(ip === undefined ? [] : ["--ip", ip]),
    // Two agents must not offer the same GPU.
    ...(options.number > 1 ? ["--nvidia-gpu-devices", "none"] : []),
    ...(options.ports ? ["--port", String(options.ports.api)] : []),
    // An agent's own port must not be a way around the master's credentials.
    ...(isWhollyOpen(options.openRealms) ? ["--insecure-local"] : []),
    ...(router !== undefined && (number === 1 || ip !== undefined)
      ? ["--router", routerAddress, "--router-local-names"]
      : []),
    "--die-with-parent",
  ];
}

/** In Mesos' resource text, such as "cpus:1;mem:7000;disk:9000;ports:[31000-31499]". */
export function resourcesText(options: LocalAgentOptions): string {
  const { number, agents, workDirectory } = options;
  const cpus =
    options.cpus ?? Math.max(0.1, Math.floor((10 * availableParallelism()) / agents) / 10);
  const mem = options.mem ?? share(totalmem() / BYTES_PER_MB, MEM_KEPT_MB, agents);
  const { bavail, bsize } = statfsSync(workDirectory);
  const disk = share((bavail * bsize) / BYTES_PER_MB, DISK_KEPT_MB, agents);
  const ports = Math.floor((LAST_PORT - FIRST_PORT + 1) / agents);
  const begin = FIRST_PORT + (number - 1) * ports;
  const { first, last } = options.ports ?? { first: begin, last: begin + ports - 1 };
  return `cpus:${cpus};mem:${mem};disk:${disk};ports:[${first}-${last}]`;
}

/** One agent's part of what is left when the machine keeps `kept`, or half if there is little. */
function share(total: number, kept: number, agents: number): number {
  return Math.max(1, Math.floor(Math.max(total - kept, total / 2) / agents));
}
