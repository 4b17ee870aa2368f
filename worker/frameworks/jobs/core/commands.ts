/** What callers do to jobs and runs, and who may. */

import type { Identity } from "../../../api/identity.ts";
import { unreachable } from "../../../std/assert.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import type { Caller } from "../../core/contract.ts";
import { mayChange } from "../../core/rights.ts";
import { parseTaskId } from "../model/launch.ts";
import { concludeAttempt, withAttempt } from "./attempts.ts";
import { reopenDescendants } from "./children.ts";
import { catchUp } from "./due-times.ts";
import { endRun, stopRun } from "./endings.ts";
import { inventDueMs, newRun, putRun, reopen } from "./entries.ts";
import type { JobCommand, JobRefusal, JobsKinds, JobsTurn, TaskCommand } from "./kinds.ts";
import { enqueue, whyFull } from "./queue.ts";
import { isLive, type JobRow, lastAttemptOf, type Run, type WaitingRun } from "./rows.ts";
import { deleteJob, nameOf, saveJobs, setPaused } from "./save.ts";
import { changeRefusal, claimsRefusal } from "./save-rules.ts";
import { findJob, findRun } from "./selectors.ts";
import { liveTaskOf } from "./state.ts";
import { instancesDigest } from "./successes.ts";

type Touched = Result<readonly Run[], JobRefusal>;

const NO_TASK = { status: 404, message: "No active run has a task with that ID." } as const;

/** The reply's rows may change further in this step. */
export function obey(
  turn: JobsTurn,
  caller: Caller,
  command: JobsKinds["command"],
): JobsKinds["reply"] {
  if (command.type === "SAVE") return saveJobs(turn, caller, [command]);
  if (command.type === "SAVE_ALL") return saveJobs(turn, caller, command.saves);
  const name = "taskId" in command ? parseTaskId(command.taskId)?.name : command.name;
  const found = name === undefined ? err(NO_TASK) : findJob(turn.state, caller, name);
  if (!found.ok) return found;
  const job = found.value;
  if (!mayChange(caller, job)) return err({ status: 403, message: changeRefusal(job.name) });
  catchUp(turn, job.name);
  const touched = change(turn, caller, turn.state.job(job.name), command);
  return touched.ok ? ok({ job, runs: touched.value }) : touched;
}

function change(
  turn: JobsTurn,
  caller: Caller,
  job: JobRow,
  command: JobCommand | TaskCommand,
): Touched {
  switch (command.type) {
    case "DELETE":
      deleteJob(turn, caller, job);
      return ok([]);
    case "PAUSE":
      setPaused(turn, caller, job.name, command);
      return ok([]);
    case "RUN":
      return runNow(turn, caller, job, command);
    case "KILL":
      return kill(turn, caller, job, command.dueMs);
    case "RESTART":
      return restart(turn, caller, job, command);
    case "MARK_SUCCESS":
      return markSuccess(turn, caller, job, command.dueMs);
    case "PROGRESS":
    case "REPORT":
      return hearTask(turn, job, command);
    default:
      return unreachable(command);
  }
}

function runNow(
  turn: JobsTurn,
  caller: Caller,
  job: JobRow,
  { name, input, key }: Extract<JobCommand, { readonly type: "RUN" }>,
): Touched {
  const { state, nowMs } = turn;
  // Arguments can make a program do anything, with the author's user and secrets.
  const forbidden = input?.arguments?.length && claimsRefusal(caller, state.definitionOf(name));
  if (forbidden) return err({ status: 403, message: forbidden });
  const request = key === undefined ? undefined : JSON.stringify([name, caller.value, key]);
  const earlierMs = request === undefined ? undefined : state.requests.get(request);
  const earlier = earlierMs === undefined ? undefined : state.entry({ name, dueMs: earlierMs });
  if (earlier) {
    if (isSameJson(earlier.input ?? {}, input ?? {})) return ok([earlier]);
    return conflict(
      "This idempotency key was already used for a run with different parameters or arguments; use a new key",
    );
  }
  const full = whyFull(state, { name, trigger: "HAND", input });
  if (full !== undefined) return conflict(full);
  const dueMs = inventDueMs(turn, job);
  const run = newRun(state, {
    name,
    dueMs,
    trigger: "HAND",
    by: caller.value,
    input,
    request,
    readyMs: nowMs,
  });
  if (request !== undefined) state.requests.put(request, dueMs);
  enqueue(turn, { ...run, traceparent: caller.traceparent });
  return ok([run]);
}

function kill(turn: JobsTurn, caller: Identity, job: JobRow, dueMs: number | undefined): Touched {
  const { state } = turn;
  const one = dueMs === undefined ? undefined : findRun(state, job, dueMs);
  if (one && !one.ok) return one;
  const runs: readonly Run[] = one ? [one.value] : state.liveRunsOf(job.name);
  for (const run of runs.filter(isLive))
    stopRun(turn, run, { cause: "PERSON", message: `Killed by ${nameOf(caller)}` });
  if (!one) state.killStraysOf(job.name);
  return ok(runs);
}

function restart(
  turn: JobsTurn,
  caller: Caller,
  job: JobRow,
  { dueMs, onlyFailed }: Extract<JobCommand, { readonly type: "RESTART" }>,
): Touched {
  const entry = turn.state.entry({ name: job.name, dueMs });
  const { input } = entry ?? {};
  const unknown = onlyFailed && entry && whyFailuresUnknown(turn, entry);
  if (unknown)
    return conflict(
      `Cannot retry only the failed instances of '${job.name}': ${unknown}. Retry all of them, without --failed`,
    );
  const full = whyFull(turn.state, { name: job.name, trigger: "RESTART", input });
  const run = full === undefined ? reopenFailed(turn, job, dueMs) : conflict(full);
  if (!run.ok) return run;
  const { value: by, traceparent } = caller;
  enqueue(turn, {
    ...run.value,
    trigger: "RESTART",
    by,
    traceparent,
    successes: onlyFailed ? entry?.successes : undefined,
  });
  return ok([run.value]);
}

function whyFailuresUnknown(
  { state }: JobsTurn,
  { name, progress, successes }: Run,
): string | undefined {
  if (successes === undefined)
    return progress?.succeeded ? "an earlier release ran it, and did not record them" : undefined;
  if (successes.isIncomplete) return "too many of them failed to record their numbers";
  const isSame = successes.digest === instancesDigest(state.definitionOf(name));
  return isSame ? undefined : "the job's 'instances' or 'each' has changed since that run";
}

function markSuccess(
  turn: JobsTurn,
  caller: Identity,
  job: JobRow,
  dueMs: number | undefined,
): Touched {
  const facts = { name: job.name, trigger: "MARK", by: caller.value, readyMs: turn.nowMs } as const;
  const run =
    dueMs === undefined
      ? ok(newRun(turn.state, { ...facts, dueMs: inventDueMs(turn, job) }))
      : reopenFailed(turn, job, dueMs);
  if (!run.ok) return run;
  endRun(
    turn,
    { ...run.value, ...facts },
    { state: "SUCCEEDED", message: `Marked as succeeded by ${nameOf(caller)}` },
  );
  return ok([run.value]);
}

function reopenFailed(turn: JobsTurn, job: JobRow, dueMs: number): Result<WaitingRun, JobRefusal> {
  const found = findRun(turn.state, job, dueMs);
  if (!found.ok) return found;
  const entry = found.value;
  if (isLive(entry)) return conflict("Cannot retry a run that has not finished");
  if (entry.state === "SUCCEEDED")
    return conflict(
      `Cannot retry a run that succeeded; start a new run with 'rimrock job run ${job.name}'`,
    );
  if (entry.stretch)
    return conflict(
      `Cannot retry a history entry that covers several scheduled times; start a new run with 'rimrock job run ${job.name}'`,
    );
  reopenDescendants(turn, entry);
  return ok(reopen(turn, entry));
}

function hearTask(turn: JobsTurn, { name }: JobRow, command: TaskCommand): Touched {
  const { state } = turn;
  const before = state
    .liveRunsOf(name)
    .find(({ attempts }) => attempts.at(-1)?.taskId === command.taskId);
  if (before?.state !== "RUNNING") return err(NO_TASK);
  const { elements = 0 } = lastAttemptOf(before);
  if (command.type === "PROGRESS") {
    if (!state.definitionOf(name).chronos?.dataProcessingJobType)
      return err({
        status: 400,
        message: `The job '${name}' cannot report progress, because its Chronos field dataProcessingJobType is not true.`,
      });
    putRun(turn, withAttempt(before, { elements: elements + command.count }));
    return ok([before]);
  }
  if (!before.reportsResult)
    return err({
      status: 400,
      message: `The job '${name}' is not asynchronous, so it cannot report a result.`,
    });
  const run = withAttempt(before, { statusCode: command.statusCode });
  if (liveTaskOf(run)) putRun(turn, run);
  else concludeAttempt(turn, run);
  return ok([run]);
}

function conflict(sentence: string): Result<never, JobRefusal> {
  return err({ status: 409, message: `${sentence}.` });
}
