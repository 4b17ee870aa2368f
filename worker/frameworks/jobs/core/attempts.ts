/** What follows the end of an attempt: the end of its run, or another attempt. */

import type * as mesos from "../../../protocol/v1/mesos.ts";
import { formatSpan } from "../../../std/readable.ts";
import { retryDelayMs } from "../model/launch.ts";
import { endRun } from "./endings.ts";
import type { JobsTurn } from "./kinds.ts";
import { LOSSES_MAX } from "./limits.ts";
import { putRun, putWaiting } from "./lines.ts";
import { enqueue } from "./queue.ts";
import { type Attempt, awaitsReason, lastAttemptOf, type RunningRun } from "./rows.ts";

const LOSSES: readonly mesos.TaskState[] = ["TASK_GONE", "TASK_GONE_BY_OPERATOR", "TASK_DROPPED"];

export function withAttempt(run: RunningRun, fields: Partial<Attempt>): RunningRun {
  return { ...run, attempts: run.attempts.with(-1, { ...lastAttemptOf(run), ...fields }) };
}

/** The last attempt's task has ended for `reason`. */
export function concludeAttempt(
  turn: JobsTurn,
  run: RunningRun,
  reason?: mesos.TaskStatus["reason"],
): void {
  const {
    state,
    message = state,
    statusCode = run.reportsResult ? undefined : 0,
  } = lastAttemptOf(run);
  const isLost = LOSSES.includes(state) || reason === "REASON_AGENT_DRAINING";
  if (state === "TASK_FINISHED" && statusCode === 0) endRun(turn, run, { state: "SUCCEEDED" });
  else if (run.stop && run.stop.cause !== "TIME_LIMIT")
    endRun(turn, run, { state: "KILLED", message: run.stop.message });
  else if (reason === "REASON_RECONCILIATION" && awaitsReason(run)) putRun(turn, run);
  else if (run.isImported && isLost)
    endRun(turn, run, {
      state: "FAILED",
      message: "Its result is unknown: it ended after the export of a backup",
    });
  else if (run.stop || reason === "REASON_MAX_COMPLETION_TIME_REACHED")
    failAttempt(turn, run, timeLimitText(run));
  else if (state === "TASK_FINISHED") awaitReport(turn, run, statusCode);
  else if (isLost && run.losses < LOSSES_MAX) enqueue(turn, { ...run, losses: run.losses + 1 });
  else if (state === "TASK_KILLED" && !isLost) endRun(turn, run, { state: "KILLED", message });
  else failAttempt(turn, run, message);
}

export function failAttempt(turn: JobsTurn, run: RunningRun, message: string): void {
  const job = turn.state.definitionOf(run.name);
  const failures = run.failures + 1;
  if (failures > job.retries) endRun(turn, run, { state: "FAILED", message });
  else
    putWaiting(
      turn,
      { ...run, failures },
      { for: "RETRY", untilMs: turn.nowMs + retryDelayMs(job, failures) },
    );
}

export function timeLimitText({ timeLimitMs = 0 }: RunningRun): string {
  return `It exceeded its time limit of ${formatSpan(timeLimitMs)}`;
}

function awaitReport(turn: JobsTurn, run: RunningRun, statusCode: number | undefined): void {
  if (statusCode === undefined) putRun(turn, run);
  else failAttempt(turn, run, `It reported the status ${statusCode}`);
}
