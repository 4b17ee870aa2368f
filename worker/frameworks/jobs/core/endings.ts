/** How runs stop and end, and what an end means for the job and its children. */

import { missingSecretOf } from "../../../protocol/known-messages.ts";
import { formatCount } from "../../../std/readable.ts";
import { isCovered, pause, raise, recover, runText } from "./alarms.ts";
import { informChildren } from "./children.ts";
import { factsOf, putEnded, putRun } from "./entries.ts";
import type { JobsTurn } from "./kinds.ts";
import { closeInstances, endInstance, endingOf, wholeOf } from "./progress.ts";
import type { EndedRun, Ending, LiveRun, RunFacts, SkipReason, Stop } from "./rows.ts";
import { liveTaskOf } from "./state.ts";

export const ALARMING: readonly SkipReason[] = ["MISSED", "OVERLAP", "DEADLINE", "PARENT_FAILED"];

export function skip(turn: JobsTurn, run: RunFacts, reason: SkipReason, message: string): void {
  endRun(turn, run, { state: "SKIPPED", reason, message });
}

/** A run with a task ends when the task does. A person gives up a forgotten task at once. */
export function stopRun(turn: JobsTurn, run: LiveRun, stop: Stop): void {
  const { progress } = run;
  if (progress) {
    if (progress.stop?.cause !== "PERSON")
      putRun(turn, { ...run, progress: { ...progress, stop } });
    for (const instance of turn.state.instancesOf(run)) stopRun(turn, instance, stop);
    const after = wholeOf(turn.state, run);
    if (turn.state.instancesOf(run).length === 0) endRun(turn, after.run, endingOf(after.progress));
    return;
  }
  const task = liveTaskOf(run);
  const isGivenUp = task?.state === "TASK_UNKNOWN" && stop.cause === "PERSON";
  if (run.state === "WAITING" || !task || isGivenUp)
    endRun(turn, run, { state: "KILLED", message: stop.message });
  else if (run.stop?.cause !== "PERSON") putRun(turn, { ...run, stop });
  if (isGivenUp) turn.state.keepForgotten(run, task.taskId);
}

export function endRun(turn: JobsTurn, run: RunFacts, ending: Ending): void {
  const { state, nowMs } = turn;
  if (run.instance !== undefined) {
    endInstance(turn, run, ending);
    return;
  }
  if (run.progress) closeInstances(state, run);
  const entry: EndedRun = { endedMs: nowMs, ...factsOf(run), ...ending };
  putEnded(state, entry);
  const { name, rules } = state.job(run.name);
  if (entry.state === "SUCCEEDED") countSuccess(turn, entry);
  if (entry.state === "FAILED") countFailure(turn, entry);
  if (entry.state === "SKIPPED" && ALARMING.includes(entry.reason) && rules.alarms.lateSeconds > 0)
    raise(turn, name, "missed", `${runText(entry)} was skipped: ${entry.message}`);
  state.untended.add(name);
  informChildren(turn, entry);
}

function countSuccess(turn: JobsTurn, entry: EndedRun): void {
  const { name, counters } = turn.state.job(entry.name);
  const successCount = counters.successCount + 1;
  turn.state.changeJob(name, {
    counters: {
      ...counters,
      successCount,
      errorsSinceLastSuccess: 0,
      lastSuccessMs: entry.endedMs,
    },
  });
  recover(turn, entry);
}

function countFailure(turn: JobsTurn, entry: EndedRun): void {
  const { name, counters, rules, paused } = turn.state.job(entry.name);
  const errorCount = counters.errorCount + 1;
  const inRow = counters.errorsSinceLastSuccess + 1;
  turn.state.changeJob(name, {
    counters: {
      ...counters,
      errorCount,
      errorsSinceLastSuccess: inRow,
      lastErrorMs: entry.endedMs,
    },
  });
  const pauses = !paused && inRow >= (rules.pauseAfterFailures ?? Infinity);
  const isAlarming = inRow >= (rules.alarms.failures || Infinity);
  const secret = missingSecretOf(entry.message)?.name;
  // Setting the secret does not resume a paused job, so that job needs its own alert.
  if (isAlarming && (pauses || !secret || !isCovered(turn, turn.state.job(name), secret))) {
    const count = inRow > 1 ? ` (${inRow} in a row)` : "";
    const others = secret ? ". This alert also covers other jobs that lack the secret" : "";
    raise(turn, name, "failing", `${runText(entry)} failed${count}: ${entry.message}${others}`);
  }
  // An open alert about another failure is not repeated at once, and must cover no job until it is.
  const { announcedMs, missingSecret } = turn.state.job(name);
  const isNamed = announcedMs.failing === turn.nowMs || missingSecret === secret;
  turn.state.changeJob(name, { missingSecret: isNamed ? secret : undefined });
  if (!pauses) return;
  pause(turn, name, {
    message: `Paused after ${formatCount(inRow, "failed run")}`,
    isAfterFailures: true,
  });
}
