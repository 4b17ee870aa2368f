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
  for (const [at, { taskId, dueMs, startedMs }] of job.executions.entries()) {
    for (const earlier of job.executions.slice(0, at)) {
      const isExclusive = job.plan.overlap !== "allow" || earlier.dueMs === dueMs;
      if (earlier.taskId === taskId) yield `${taskId} ran twice`;
      if (
        isExclusive &&
        startedMs < Math.min(earlier.endedMs, earlier.goneMs ?? Infinity) &&
        startedMs < (job.executions[at]?.goneMs ?? Infinity)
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

export function* attemptProblems({ plan, executions }: JobEvidence, line: Line): Problems {
  const { attempts, state } = line;
  for (const attempt of attempts) {
    const execution = executions.find(({ taskId }) => taskId === attempt.task_id);
    if (!isTruthful(attempt, execution))
      yield `misreports ${attempt.task_id}, which ran as ${JSON.stringify(execution)}`;
    if (attempt.state === "TASK_FINISHED" && attempt !== attempts.at(-1))
      yield "went on after a success";
  }
  if ((state === "succeeded") !== (attempts.at(-1)?.state === "TASK_FINISHED"))
    yield "disagrees with its last attempt";
  if (state === "skipped" && attempts.length > 0) yield "has attempts";
  if (!line.isRetried && attempts.filter(isLoss).length <= FREE_LOSSES)
    yield* retryProblems(plan, line);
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
): Problems {
  let failures = 0;
  for (const [at, attempt] of attempts.entries()) {
    if (failures > retries) yield "has too many attempts";
    if (isLoss(attempt)) continue;
    const seconds = Math.min(backoff.seconds * backoff.factor ** failures++, backoff.maxSeconds);
    if (msOf(attempts[at + 1]?.started) < msOf(attempt.ended) + seconds * 1_000)
      yield "did not back off";
  }
  const overdue = attempts.filter(
    (each) => isLoss(each) && msOf(each.ended) - msOf(each.started) > timeLimitSeconds * 1_000,
  );
  if (state === "failed" && failures + overdue.length <= retries) yield "had retries left";
}
