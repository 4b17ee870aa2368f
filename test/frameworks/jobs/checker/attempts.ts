/** The history's attempts are what ran on the machines: no more, no less, and one at a time. */
import type { JobAttempt } from "../../../../worker/protocol/jobs/answers.ts";
import {
  type Execution,
  type JobEvidence,
  type Line,
  lineAt,
  msOf,
  NAMING_MS,
  type Problems,
} from "./evidence.ts";
import type { Plan } from "./plans.ts";

const SHOWN_ATTEMPTS = 20;
const FREE_LOSSES = 10;

export function* executionProblems(job: JobEvidence): Problems {
  for (const [at, execution] of job.executions.entries()) {
    const { taskId, dueMs, startedMs } = execution;
    for (const earlier of job.executions.slice(0, at)) {
      const isExclusive = job.plan.overlap !== "allow" || earlier.dueMs === dueMs;
      if (earlier.taskId === taskId) yield `${taskId} ran twice`;
      if (
        isExclusive &&
        !mayOverlap(job, earlier) &&
        !mayOverlap(job, execution) &&
        startedMs < Math.min(earlier.endedMs, earlier.goneMs ?? Infinity) &&
        startedMs < (execution.goneMs ?? Infinity)
      )
        yield `${taskId} ran beside ${earlier.taskId}`;
    }
    if (startedMs < dueMs - NAMING_MS) yield `${taskId} ran before it was due`;
    const attempts = lineAt(job, dueMs)?.attempts ?? [];
    const isForgotten = dueMs <= job.deletedMs || attempts.length === SHOWN_ATTEMPTS;
    if (!isForgotten && !attempts.some(({ task_id }) => task_id === taskId))
      yield `${taskId} ran and is not in the history`;
  }
}

/** An unreachable task that a later due time replaced, or that was not seen to start. */
function mayOverlap(job: JobEvidence, { taskId, dueMs }: Execution): boolean {
  const { overlap, timeLimitSeconds } = job.plan;
  if (overlap !== "replace" && timeLimitSeconds === undefined) return false;
  const attempt = lineAt(job, dueMs)?.attempts.find(({ task_id }) => task_id === taskId);
  if (attempt === undefined) return dueMs <= job.deletedMs;
  return isAbandoned(attempt) && (overlap === "replace" || isUnconfirmed(attempt));
}

function isAbandoned({ state }: JobAttempt): boolean {
  return state === "TASK_UNKNOWN";
}

function isUnconfirmed({ message = "" }: JobAttempt): boolean {
  return message.endsWith("never reported that the task started");
}

export function* attemptProblems(
  { plan, executions, drainedAgents }: JobEvidence,
  line: Line,
): Problems {
  const { attempts, state } = line;
  for (const attempt of attempts) {
    const execution = executions.find(({ taskId }) => taskId === attempt.task_id);
    const mayAbandon = plan.overlap === "replace" || plan.timeLimitSeconds !== undefined;
    if (!(mayAbandon && isAbandoned(attempt)) && !isTruthful(attempt, execution))
      yield `misreports ${attempt.task_id}, which ran as ${JSON.stringify(execution)}`;
    if (attempt.state === "TASK_FINISHED" && attempt !== attempts.at(-1))
      yield "went on after a success";
  }
  if ((state === "succeeded") !== (attempts.at(-1)?.state === "TASK_FINISHED"))
    yield "disagrees with its last attempt";
  if (state === "skipped" && attempts.length > 0) yield "has attempts";
  const isFree = (attempt: JobAttempt): boolean =>
    isLoss(attempt) ||
    (attempt.state === "TASK_KILLED" && drainedAgents?.has(attempt.agent_id ?? "") === true);
  if (!line.isRetried && attempts.filter(isFree).length <= FREE_LOSSES)
    yield* retryProblems(plan, line, isFree);
}

function isLoss({ state }: JobAttempt): boolean {
  return ["TASK_GONE", "TASK_GONE_BY_OPERATOR", "TASK_DROPPED"].includes(state);
}

function isTruthful(attempt: JobAttempt, execution: Execution | undefined): boolean {
  const { state, exit_code: code } = attempt;
  if (execution === undefined) return state !== "TASK_FINISHED" && code === undefined;
  const { exitCode, mayBeLost, goneMs, endedMs } = execution;
  if (msOf(attempt.ended) < Math.min(endedMs, goneMs ?? Infinity)) return false;
  if (state === "TASK_FINISHED") return exitCode === 0 && code === 0;
  if (code !== undefined && exitCode !== undefined) return code === exitCode;
  return !isLoss(attempt) || mayBeLost === true || goneMs !== undefined;
}

function* retryProblems(
  { retries, backoff, timeLimitSeconds = Infinity }: Plan,
  { attempts, state }: Line,
  isFree: (attempt: JobAttempt) => boolean,
): Problems {
  let failures = 0;
  for (const [at, attempt] of attempts.entries()) {
    if (failures > retries) yield "has too many attempts";
    if (isFree(attempt)) continue;
    const seconds = Math.min(backoff.seconds * backoff.factor ** failures++, backoff.maxSeconds);
    if (msOf(attempts[at + 1]?.started) < msOf(attempt.ended) + seconds * 1_000)
      yield "did not back off";
  }
  const overdue = attempts.filter(
    (each) => isFree(each) && msOf(each.ended) - msOf(each.started) > timeLimitSeconds * 1_000,
  );
  const last = attempts.at(-1);
  if (last && isUnconfirmed(last)) return;
  if (state === "failed" && failures + overdue.length <= retries) yield "had retries left";
}
