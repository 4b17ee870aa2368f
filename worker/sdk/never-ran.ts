/** The one rule for whether a task may be launched again without the risk of running twice. */

import type * as mesos from "../protocol/v1/mesos.ts";

export interface LaunchHistory {
  /** True if anything that the scheduler knew before this update suggests that the task started. */
  readonly mayHaveRun: boolean;
  /**
   * Whether every dropped launch counts, or only one that the master or a draining agent dropped.
   * Other agents may drop the next one too, so count those only with a small limit on launches.
   */
  readonly countsEveryDrop: boolean;
}

/**
 * Whether the update shows that the task never started. TASK_UNKNOWN and TASK_UNREACHABLE never
 * show that: they describe an agent that the master cannot ask.
 */
export function neverRan(
  { state, reason, source }: Pick<mesos.TaskStatus, "state" | "reason" | "source">,
  { mayHaveRun, countsEveryDrop }: LaunchHistory,
): boolean {
  if (mayHaveRun) return false;
  // The master keeps a task until its end is acknowledged. So a task without updates that it does
  // not know on a connected agent was never launched.
  if (state === "TASK_GONE") return reason === "REASON_RECONCILIATION";
  if (state !== "TASK_DROPPED" && state !== "TASK_LOST") return false;
  if (reason === "REASON_INVALID_OFFERS") return true;
  // Such an agent gets no more offers, so the next launch goes elsewhere.
  const isOutOfService =
    reason === "REASON_AGENT_DRAINING" || reason === "REASON_AGENT_DISCONNECTED";
  if (state === "TASK_DROPPED" && isOutOfService) return true;
  // An agent that has not received a framework's first launch does not know its capabilities, and
  // reports TASK_LOST. From the master, TASK_LOST may stand for a task that ran.
  const isDropped =
    state === "TASK_DROPPED" || (source === "SOURCE_AGENT" && reason === "REASON_RECONCILIATION");
  return isDropped && countsEveryDrop;
}
