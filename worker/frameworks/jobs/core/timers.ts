/** What time alone does to live runs. */

import { formatSpan } from "../../../std/readable.ts";
import { raise, runText } from "./alarms.ts";
import { concludeAttempt, endAttempt, timeLimitText } from "./attempts.ts";
import { isAway, putRun, timesOf } from "./entries.ts";
import type { JobsTurn } from "./kinds.ts";
import { STEP_ENTRIES } from "./limits.ts";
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
import { abandonAttempt } from "./unreachable.ts";

export function tendRuns(turn: JobsTurn): void {
  const { runs, timers } = turn.state;
  for (let left = STEP_ENTRIES; left > 0; left--) {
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

function tendRunning(turn: JobsTurn, before: RunningRun): void {
  const { state, nowMs } = turn;
  const times = timesOf(state.job(before.name).rules, before);
  const { long = Infinity, limit = Infinity, abandon = Infinity, replace = Infinity } = times;
  if (abandon <= nowMs) {
    abandonAttempt(turn, before);
    return;
  }
  if (replace <= nowMs && before.absence) {
    const { role } = state.job(before.name);
    putRun(turn, { ...before, role, absence: { ...before.absence, isOverdue: true } });
    state.session.revive(role);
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
