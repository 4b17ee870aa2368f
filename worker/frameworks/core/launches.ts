/** What the cores share that launch each piece of work once. */

import { REQUEST_BYTES } from "../../protocol/limits.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type { Verdict } from "../../sdk/placement/reasons.ts";

/** What one step launches: each task carries its own copy of its files. */
export const STEP_BYTES = REQUEST_BYTES / 2;
/** A task's ids and resources, roughly. This also keeps a step below TASKS_PER_CALL. */
export const TASK_BYTES = 1_000;

/** A sentence, if the master's list of agents does not show why this one was declined. */
export function obstacleOf({ misfit }: Verdict): string | undefined {
  return misfit?.isOnlyInOffers ? `It has declined an agent ${misfit.phrase}.` : undefined;
}

/**
 * The master keeps a task until its end is acknowledged, and we store an update before that. So a
 * task without updates that it does not know on a connected agent was never launched.
 */
export function neverArrived({ state, reason }: mesos.TaskStatus): boolean {
  return (
    (state === "TASK_DROPPED" && reason === "REASON_INVALID_OFFERS") ||
    (state === "TASK_GONE" && reason === "REASON_RECONCILIATION")
  );
}

/**
 * When to ask about an unreachable task. The master reports no more about one that it has
 * forgotten, which takes long, nor about one that it never had, whose agent may return any minute.
 */
export function askAgainAtMs(
  nowMs: number,
  { hasArrived }: { readonly hasArrived?: boolean | undefined },
): number {
  return nowMs + (hasArrived ? 30 * 60_000 : 60_000);
}
