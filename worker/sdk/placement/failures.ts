/** Where recent launches failed, so that the next one tries another agent or another port first. */

import { busyPortsOf } from "../../protocol/agents/busy-ports.ts";
import type { Needs } from "./needs.ts";
import type { Site } from "./site.ts";

const FAILURES_KEPT = 20;
/** A little longer than the master withholds an agent after two declines. */
const OTHER_OFFERS_MS = 2_000;

/** A launch that failed on an agent. It is plain JSON, so a scheduler can store it. */
export interface FailedLaunch {
  readonly agentId: string;
  /** Set if the task did not start because another program was using these host ports. */
  readonly busyPorts?: readonly number[] | undefined;
}

/** Recent failed launches, so that the next launch prefers other agents and ports. */
export interface Failures {
  /** The failed launches, oldest first, as returned by `withFailure`. */
  readonly launches: readonly FailedLaunch[];
  /**
   * When the next launch began to wait for offers. The agent that just failed is usually offered
   * first, so it is skipped briefly if one of `agents` has fewer failures.
   */
  readonly sinceMs: number;
  /** The agents that could run the task instead. */
  readonly agents: readonly Site[];
}

/**
 * Returns `launches` plus a failure on `agentId`, keeping the last 20. `message` is the message of
 * the task's last status update.
 */
export function withFailure(
  launches: readonly FailedLaunch[] = [],
  agentId: string,
  message?: string,
): readonly FailedLaunch[] {
  const busyPorts = busyPortsOf({ message });
  return [...launches, { agentId, ...(busyPorts && { busyPorts }) }].slice(-FAILURES_KEPT);
}

export function patienceEndMs({ sinceMs }: Pick<Failures, "sinceMs">): number {
  return sinceMs + OTHER_OFFERS_MS;
}

/** By agent id. An agent's first busy port does not count against it if any other port will do. */
export function failureCounts(
  launches: readonly FailedLaunch[],
  { parts }: Needs,
): ReadonlyMap<string, number> {
  const fixed = parts.flatMap(({ ports = [] }) => ports);
  const counts = new Map<string, number>();
  const excused = new Set<string>();
  for (const { agentId, busyPorts } of launches) {
    if (busyPorts?.every((port) => !fixed.includes(port)) && !excused.has(agentId))
      excused.add(agentId);
    else counts.set(agentId, (counts.get(agentId) ?? 0) + 1);
  }
  return counts;
}

export function busyPortsOn(launches: readonly FailedLaunch[], agentId: string): readonly number[] {
  return launches.flatMap((it) => (it.agentId === agentId && it.busyPorts) || []);
}
