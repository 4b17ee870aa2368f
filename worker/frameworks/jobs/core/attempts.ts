/** What follows the end of an attempt: the end of its run, or another attempt. */

import { busyPortsOf } from "../../../protocol/busy-ports.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { withFailure } from "../../../sdk/placement/failures.ts";
import { formatSpan } from "../../../std/readable.ts";
import { retryDelayMs } from "../model/launch.ts";
import { endRun } from "./endings.ts";
import type { JobsTurn } from "./kinds.ts";
import { LOSSES_MAX } from "./limits.ts";
import { putRun, putWaiting } from "./lines.ts";
import { enqueue } from "./queue.ts";
import { type Attempt, awaitsReason, lastAttemptOf, type RunningRun } from "./rows.ts";

const LOSSES: readonly mesos.TaskState[] = ["TASK_GONE", "TASK_GONE_BY_OPERATOR", "TASK_DROPPED"];
/** Runs may be days apart, so it is not time that lets a job try an agent again. */
const SUCCESSES_TO_FORGET = 10;

export function withAttempt(run: RunningRun, fields: Partial<Attempt>): RunningRun {
  return { ...run, attempts: run.attempts.with(-1, { ...lastAttemptOf(run), ...fields }) };
}

interface Cause {
  readonly reason?: mesos.TaskStatus["reason"];
  readonly isPreempted?: boolean;
}

/** The last attempt's task has ended. */
export function concludeAttempt(
  turn: JobsTurn,
  run: RunningRun,
  { reason, isPreempted }: Cause = {},
): void {
  const {
    state,
    message = state,
    statusCode = run.reportsResult ? undefined : 0,
  } = lastAttemptOf(run);
  const isLost =
    LOSSES.includes(state) ||
    reason === "REASON_AGENT_DRAINING" ||
    (state === "TASK_FAILED" && busyPortsOf({ message }) !== undefined);
  if (state === "TASK_FINISHED" && statusCode === 0) {
    noteSuccess(turn, run);
    endRun(turn, run, { state: "SUCCEEDED" });
  } else if (run.stop && run.stop.cause !== "TIME_LIMIT")
    endRun(turn, run, { state: "KILLED", message: run.stop.message });
  else if (isPreempted && !run.stop && state !== "TASK_FINISHED") {
    if (turn.state.definitionOf(run.name).requeue === false)
      endRun(turn, run, { state: "FAILED", message });
    else enqueue(turn, { ...run, wasPreempted: true });
  } else if (reason === "REASON_RECONCILIATION" && awaitsReason(run)) putRun(turn, run);
  else if (run.isImported && isLost)
    endRun(turn, run, {
      state: "FAILED",
      message: "Result unknown: the run finished after the backup that was restored had been taken",
    });
  else if (run.stop || reason === "REASON_MAX_COMPLETION_TIME_REACHED")
    failAttempt(turn, run, timeLimitText(run));
  else if (state === "TASK_FINISHED") awaitReport(turn, run, statusCode);
  else if (isLost && run.losses < LOSSES_MAX) {
    if (state === "TASK_FAILED" || state === "TASK_DROPPED") noteFailure(turn, run);
    enqueue(turn, { ...run, losses: run.losses + 1 });
  } else if (state === "TASK_KILLED" && !isLost) endRun(turn, run, { state: "KILLED", message });
  else failAttempt(turn, run, message);
}

export function failAttempt(turn: JobsTurn, run: RunningRun, message: string): void {
  const job = turn.state.definitionOf(run.name);
  const failures = run.failures + 1;
  noteFailure(turn, run);
  if (failures > job.retries) endRun(turn, run, { state: "FAILED", message });
  else
    putWaiting(
      turn,
      { ...run, failures },
      { for: "RETRY", untilMs: turn.nowMs + retryDelayMs(job, failures) },
    );
}

/** The job's next attempts, also those of later runs, try other agents first. */
function noteFailure({ state }: JobsTurn, run: RunningRun): void {
  const { site, message } = lastAttemptOf(run);
  const launches = withFailure(state.job(run.name).failedOn?.launches, site.agentId, message);
  state.changeJob(run.name, { failedOn: { launches, successes: 0 } });
}

function noteSuccess({ state }: JobsTurn, run: RunningRun): void {
  const { failedOn } = state.job(run.name);
  if (failedOn === undefined) return;
  const { agentId } = lastAttemptOf(run).site;
  const launches = failedOn.launches.filter((it) => it.agentId !== agentId || it.busyPorts);
  const successes = failedOn.successes + 1;
  const isOver = launches.length === 0 || successes >= SUCCESSES_TO_FORGET;
  state.changeJob(run.name, { failedOn: isOver ? undefined : { launches, successes } });
}

export function timeLimitText({ timeLimitMs = 0 }: RunningRun): string {
  return `Exceeded the time limit of ${formatSpan(timeLimitMs)}`;
}

function awaitReport(turn: JobsTurn, run: RunningRun, statusCode: number | undefined): void {
  if (statusCode === undefined) putRun(turn, run);
  else failAttempt(turn, run, `The job reported status code ${statusCode}`);
}
