/** Gives up the attempts whose agents stay unreachable, by the rules of `core/unreachable.ts`. */

import type { Placement } from "../../../sdk/placement/placer.ts";
import { unknownResultText, usableFromMs } from "../../core/unreachable.ts";
import { nextAllowedMs } from "../model/allowed-hours.ts";
import { endAttempt, timeLimitText, withAttempt } from "./attempts.ts";
import { endRun } from "./endings.ts";
import { putRun } from "./entries.ts";
import type { JobsTurn } from "./kinds.ts";
import { clearForLaunch } from "./queue.ts";
import { isAutomatic, lastAttemptOf, type RunningRun, runKey, type WaitingRun } from "./rows.ts";
import { addStray } from "./updates.ts";

/** There is room for an overdue run. Returns it as pending, if it is to start there. */
export function takeOverdue(
  turn: JobsTurn,
  run: RunningRun,
  placement: Placement,
): WaitingRun | undefined {
  const { state, nowMs } = turn;
  const extendedToMs = Math.max(
    usableFromMs(state.session.batch, [placement]),
    isAutomatic(run) ? nextAllowedMs(state.job(run.name).rules, nowMs) : nowMs,
  );
  if (extendedToMs > nowMs) {
    putRun(turn, {
      ...run,
      absence: run.absence && { ...run.absence, isOverdue: undefined, extendedToMs },
    });
    return undefined;
  }
  abandonAttempt(turn, run);
  // The wait has served as its backoff.
  const next = state.runs.get(runKey(run));
  return next?.state === "WAITING" && clearForLaunch(turn, next) ? next : undefined;
}

/**
 * Lets the job go on although the task's agent is unreachable: the wait is over, the machine has
 * enforced the time limit by now, or a later due time wins. The task is killed on its return.
 */
export function abandonAttempt(turn: JobsTurn, before: RunningRun): void {
  const { name, dueMs, stop, absence, isImported } = before;
  const { taskId, site, startedMs } = lastAttemptOf(before);
  const doubt = startedMs === undefined ? " and never reported that the task started" : "";
  const message = unknownResultText(site) + doubt;
  const run = withAttempt(before, { state: "TASK_UNKNOWN", endedMs: turn.nowMs, message });
  if (stop && stop.cause !== "TIME_LIMIT")
    endRun(turn, run, { state: "KILLED", message: `${stop.message}. ${message}` });
  else if (absence?.isOverdue) endAttempt(turn, run, "UNREACHABLE", message);
  // The job has not allowed two copies, and this one may still start, or may have finished.
  else if (startedMs === undefined || isImported) endRun(turn, run, { state: "FAILED", message });
  else endAttempt(turn, run, "TIME_LIMIT", `${timeLimitText(run)}. ${message}`);
  const { agentId } = site;
  addStray(turn.state, { name, dueMs, taskId, agentId, isKilled: true, isAbandoned: true });
}
