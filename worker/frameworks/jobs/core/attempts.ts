/** What follows the end of an attempt: the end of its run, or another attempt. */

import { withFailure } from "../../../sdk/placement/failures.ts";
import { formatSpan } from "../../../std/readable.ts";
import {
  actionAfter,
  avoidsAgent,
  type Cause,
  causeOf,
  type LastStatus,
  retryDelayMs,
} from "../../core/attempts.ts";
import { endRun } from "./endings.ts";
import { putRun, putWaiting } from "./entries.ts";
import type { JobsTurn } from "./kinds.ts";
import { enqueue } from "./queue.ts";
import { type Attempt, lastAttemptOf, type RunningRun } from "./rows.ts";

const LOSSES: readonly Cause[] = ["LOST", "FALSE_START", "NOT_STARTED", "DRAINED", "TAKEN_BACK"];
/** Runs may be days apart, so it is not time that lets a job try an agent again. */
const SUCCESSES_TO_FORGET = 10;

export function withAttempt(run: RunningRun, fields: Partial<Attempt>): RunningRun {
  return { ...run, attempts: run.attempts.with(-1, { ...lastAttemptOf(run), ...fields }) };
}

/** The last attempt's task has ended. */
export function concludeAttempt(
  turn: JobsTurn,
  run: RunningRun,
  status: LastStatus = lastAttemptOf(run),
): void {
  const {
    state,
    message = state,
    statusCode = run.reportsResult ? undefined : 0,
  } = lastAttemptOf(run);
  const cause = causeOf(status);
  if (cause === "FINISHED" && statusCode === 0) {
    noteSuccess(turn, run);
    endRun(turn, run, { state: "SUCCEEDED" });
  } else if (run.stop && run.stop.cause !== "TIME_LIMIT")
    endRun(turn, run, { state: "KILLED", message: run.stop.message });
  else if (run.isImported && LOSSES.includes(cause))
    endRun(turn, run, {
      state: "FAILED",
      message: "Result unknown: the run finished after the backup that was restored had been taken",
    });
  // The limit may have passed only because the machine was gone.
  else if (cause === "TAKEN_BACK") endAttempt(turn, run, cause, message);
  else if (run.stop || cause === "TIME_LIMIT")
    endAttempt(turn, run, "TIME_LIMIT", timeLimitText(run));
  else if (cause === "FINISHED") awaitReport(turn, run, statusCode);
  // The agent's own update will say who killed it.
  else if (cause === "KILLED" && status.reason === "REASON_RECONCILIATION") putRun(turn, run);
  else endAttempt(turn, run, cause, message);
}

/** Applies the policy to an attempt that has not succeeded. */
export function endAttempt(turn: JobsTurn, run: RunningRun, cause: Cause, message: string): void {
  const job = turn.state.definitionOf(run.name);
  const { failures, losses } = run;
  const mayHaveRun = cause !== "NOT_STARTED";
  const action = actionAfter("job", cause, job, { retriesUsed: failures, losses, mayHaveRun });
  if (avoidsAgent(cause)) noteFailure(turn, run);
  if (action === "REQUEUE") enqueue(turn, { ...run, wasPreempted: true });
  else if (action === "RELOCATE") enqueue(turn, { ...run, losses: losses + 1 });
  else if (action === "RETRY") {
    const untilMs = turn.nowMs + retryDelayMs(job, failures + 1);
    putWaiting(turn, { ...run, failures: failures + 1 }, { for: "RETRY", untilMs });
  } else endRun(turn, run, { state: cause === "KILLED" ? "KILLED" : "FAILED", message });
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
  else endAttempt(turn, run, "FAILED", `The job reported status code ${statusCode}`);
}
