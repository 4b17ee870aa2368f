/** Which tasks a hold waits for, and when they end. */

import { common, subtract } from "../../resources/algebra.ts";
import { withoutSpare } from "../../resources/spare.ts";
import { withEarlyRoom } from "../facts/claim.ts";
import { holdsResources, isEndless, keptFor } from "../facts/task.ts";
import type { HoldRow } from "../state/claim-rows.ts";
import type { ExecutorRow, TaskRow } from "../state/rows.ts";
import { isSpareWork } from "../state/spare-rows.ts";
import type { MasterState } from "../state/state.ts";

/** Later than any time limit, but before `NEVER`. */
export const UNKNOWN = Number.MAX_SAFE_INTEGER;
export const NEVER = Number.POSITIVE_INFINITY;
/** A time in the past. 0 would mean that the resources are free. */
export const OVERDUE = 1;
const DAY_MS = 24 * 3_600_000;
/** Longer than the time limits that computing centers commonly allow. */
const HORIZON_MS = 14 * DAY_MS;

/** Whether an end is unknown, or too far away to keep resources idle until then. */
export function isDistant(endMs: number, nowMs: number): boolean {
  return endMs > nowMs + HORIZON_MS;
}

/** When the task frees its resources. The planner learns the end of a task only from here. */
export function endMsOf(state: MasterState, task: TaskRow): number {
  // It is overdue from its launch: `evictFor` ends it as soon as that helps.
  if (isSpareWork(task)) return task.launchedMs || OVERDUE;
  const { terms, preemption } = task;
  const { finishing } = state.claims;
  const stays =
    isEndless(state.tables, task) && !(finishing.size > 0 && finishing.has(kinOf(task)));
  const ownMs = terms?.endsMs ?? (stays ? NEVER : UNKNOWN);
  return Math.min(ownMs, preemption?.endsMs ?? ownMs);
}

/**
 * Some services are workers that exit when they are done, and are started again. Unless claims wait
 * for their other instances, such a service takes back every gap, whatever its share.
 */
export function noteFinished(state: MasterState, task: TaskRow, nowMs: number): void {
  const untilMs = nowMs + 2 * (nowMs - (task.launchedMs ?? 0));
  if (!isEndless(state.tables, task) || untilMs > nowMs + DAY_MS) return;
  if (keptFor(state.tables, task) !== undefined) return;
  const { finishing } = state.claims;
  finishing.set(kinOf(task), Math.max(untilMs, finishing.get(kinOf(task)) ?? 0));
}

/** The instances of a service that has stopped finishing are endless again. */
export function forgetFinished({ claims, tables }: MasterState, nowMs: number): void {
  const known = claims.finishing.size;
  for (const [kin, untilMs] of claims.finishing) {
    if (untilMs <= nowMs) claims.finishing.delete(kin);
    else claims.queueChanged(untilMs);
  }
  if (claims.finishing.size < known)
    for (const { agentId } of tables.hold.values()) claims.roomChanged(agentId);
}

/** Whether the role has a service whose instances exit when they are done. */
export function hasFinishing({ claims }: MasterState, role: string): boolean {
  return [...claims.finishing.keys()].some((kin) => kin.startsWith(`${role} `));
}

/** The instances of one service have the same name. A role contains no space. */
function kinOf({ role, frameworkId, name }: TaskRow): string {
  return `${role} ${frameworkId}/${name}`;
}

/** The tasks that have something that the hold lacks, soonest end first. Not all need to end. */
export function blockersOf(state: MasterState, hold: HoldRow): readonly TaskRow[] {
  const lacking = subtract(hold.wanted, withEarlyRoom(hold).resources);
  const kinds = new Set(lacking.flatMap(({ kind, name }) => (kind === "SCALAR" ? name : [])));
  const latestMs = hold.readyMs ?? UNKNOWN;
  return state.index
    .tasksOfAgent(hold.agentId)
    .filter((task) => holdsResources(task) && endMsOf(state, task) <= latestMs)
    .filter(
      ({ resources }) =>
        withoutSpare(resources).some(({ name }) => kinds.has(name)) ||
        common(lacking, resources).length > 0,
    )
    .sort((a, b) => endMsOf(state, a) - endMsOf(state, b));
}

export function lastEndOf(victims: readonly (TaskRow | ExecutorRow)[]): number {
  return victims.reduce((ms, { preemption }) => Math.max(ms, preemption?.endsMs ?? 0), 0);
}
