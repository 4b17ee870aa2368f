/** Which tasks a hold waits for, and when they end. */

import { common, subtract } from "../../resources/algebra.ts";
import { holdsResources, isEndless } from "../facts/task.ts";
import type { HoldRow } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";

/** Later than any time limit, but before `NEVER`. */
export const UNKNOWN = Number.MAX_SAFE_INTEGER;
export const NEVER = Number.POSITIVE_INFINITY;
/** Like the window of Slurm's backfill scheduler. */
const HORIZON_MS = 24 * 3_600_000;

/** Whether an end is unknown, or too far away to keep resources idle until then. */
export function isDistant(endMs: number, nowMs: number): boolean {
  return endMs > nowMs + HORIZON_MS;
}

/** When the task frees its resources. The planner learns the end of a task only from here. */
export function endMsOf({ tables }: MasterState, task: TaskRow): number {
  const { terms, preemption } = task;
  const ownMs = terms?.endsMs ?? (isEndless(tables, task) ? NEVER : UNKNOWN);
  return Math.min(ownMs, preemption?.endsMs ?? ownMs);
}

/** The tasks that have something that the hold lacks, soonest end first. Not all need to end. */
export function blockersOf(state: MasterState, hold: HoldRow): readonly TaskRow[] {
  const lacking = subtract(hold.wanted, hold.resources);
  const kinds = new Set(lacking.flatMap(({ kind, name }) => (kind === "SCALAR" ? name : [])));
  const latestMs = hold.readyMs ?? UNKNOWN;
  return state.index
    .tasksOfAgent(hold.agentId)
    .filter((task) => holdsResources(task) && endMsOf(state, task) <= latestMs)
    .filter(
      ({ resources }) =>
        resources.some(({ name }) => kinds.has(name)) || common(lacking, resources).length > 0,
    )
    .sort((a, b) => endMsOf(state, a) - endMsOf(state, b));
}
