/** What time alone does to live runs. */

import { formatSpan } from "../../../std/readable.ts";
import { raise, runText } from "./alarms.ts";
import { concludeAttempt, endAttempt, timeLimitText, withAttempt } from "./attempts.ts";
import { endRun } from "./endings.ts";
import type { JobsTurn } from "./kinds.ts";
import { STEP_LINES } from "./limits.ts";
import { isAway, putRun, timesOf } from "./lines.ts";
import { enqueue, skipIfOverdue } from "./queue.ts";
import {
  awaitsReason,
  type LiveRun,
  lastAttemptOf,
  type RunningRun,
  type WaitingRun,
} from "./rows.ts";
import { whyWaiting } from "./selectors.ts";
import { liveTaskOf } from "./state.ts";
import { addStray } from "./updates.ts";

export function tendRuns(turn: JobsTurn): void {
  const { runs, timers } = turn.state;
  for (let left = STEP_LINES; left > 0; left--) {
    const run = runs.get(timers.takeDue(turn.nowMs) ?? "");
    if (run === undefined) return;
    if (run.state === "RUNNING" && awaitsReason(run)) concludeAttempt(turn, run);
    else if (run.state === "RUNNING") tendRunning(turn, notedIfLate(turn, run));
    else if (!skipIfOverdue(turn, run)) tendWaiting(turn, notedIfLate(turn, run));
  }
}

export function notedIfLate<R extends LiveRun>(turn: JobsTurn, run: R): R {
  const { state, nowMs } = turn;
  const { late = Infinity } = timesOf(state.job(run.name).rules, run);
  if (late > nowMs) return run;
  // One look at the reason serves a whole backlog.
  const { alarms, troubledMs } = state.job(run.name);
  if (alarms.includes("late") && troubledMs === nowMs) return { ...run, isLate: true };
  const why =
    run.state === "WAITING" ? whyWaiting(state, run) : "The run's task has not started yet.";
  raise(
    turn,
    run.name,
    "late",
    `${runText(run)} is ${formatSpan(nowMs - run.expectedMs)} late. ${why}`,
  );
  return { ...run, isLate: true };
}

function tendWaiting(turn: JobsTurn, run: WaitingRun): void {
  if ("untilMs" in run.wait && run.wait.untilMs <= turn.nowMs) enqueue(turn, run);
  else putRun(turn, run);
}

/**
 * Lets the job go on although the task's agent is unreachable: the machine has enforced the time
 * limit by now, or a later due time wins. The task is killed if the agent returns.
 */
function abandonAttempt(turn: JobsTurn, before: RunningRun): void {
  const { name, dueMs, stop } = before;
  const { taskId, site, startedMs } = lastAttemptOf(before);
  const message =
    startedMs === undefined
      ? `Result unknown: agent ${site.hostname} is unreachable and never reported that the task started`
      : `Result unknown: agent ${site.hostname} is unreachable`;
  const run = withAttempt(before, { state: "TASK_UNKNOWN", endedMs: turn.nowMs, message });
  if (stop && stop.cause !== "TIME_LIMIT")
    endRun(turn, run, { state: "KILLED", message: `${stop.message}. ${message}` });
  // A launch that is not known to have started may still start, so it is not repeated.
  else if (startedMs === undefined) endRun(turn, run, { state: "FAILED", message });
  else endAttempt(turn, run, "TIME_LIMIT", `${timeLimitText(run)}. ${message}`);
  const { agentId } = site;
  addStray(turn.state, { name, dueMs, taskId, agentId, isKilled: true, isAbandoned: true });
}

function tendRunning(turn: JobsTurn, before: RunningRun): void {
  const { state, nowMs } = turn;
  const times = timesOf(state.job(before.name).rules, before);
  const { long = Infinity, limit = Infinity, abandon = Infinity } = times;
  if (abandon <= nowMs) {
    abandonAttempt(turn, before);
    return;
  }
  const { taskId, site, launchedMs, startedMs = launchedMs } = lastAttemptOf(before);
  const run = long <= nowMs ? { ...before, isLong: true } : before;
  if (long <= nowMs) {
    const span = formatSpan(nowMs - startedMs);
    raise(
      turn,
      run.name,
      "long",
      `${runText(run)} has been running on ${site.hostname} for ${span}`,
    );
  }
  if (isAway(run)) state.session.ledger.ask(taskId);
  const message = timeLimitText(run);
  if (limit > nowMs) putRun(turn, run);
  else if (liveTaskOf(run)) putRun(turn, { ...run, stop: { cause: "TIME_LIMIT", message } });
  else endAttempt(turn, run, "TIME_LIMIT", message);
}
