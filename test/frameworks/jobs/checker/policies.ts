/** A line that was skipped or killed gives a true reason, and a line that ran was allowed to. */
import {
  isWithin,
  type JobEvidence,
  type Line,
  msOf,
  NAMING_MS,
  othersAt,
  type Problems,
  periodsOf,
  wasOpenIn,
} from "./evidence.ts";
import { haveParentsPassed } from "./parents.ts";

/** With `missed: none`. */
const MISSED_AFTER_MS = 60_000;
/** From a decision to its effect on a machine, without faults. */
const PROMPT_MS = 3_000;

const REASONS: readonly (readonly [RegExp, (job: JobEvidence, line: Line) => boolean])[] = [
  [
    /^Paused by/,
    ({ pauses }, line) =>
      periodsOf(pauses).some(({ value, maybe }) => value && wasOpenIn(line, maybe)),
  ],
  [/^Paused after/, ({ plan, counts }) => counts.failed >= (plan.pauseAfterFailures ?? Infinity)],
  [/^Killed by/, ({ kills }, line) => kills.some((asked) => wasOpenIn(line, asked))],
  [
    /had not finished yet$/,
    (job, line) =>
      job.plan.overlap === "skip" &&
      (othersAt(job, line, line.endedMs).length > 0 ||
        tasksWithoutRun(job).some(({ dueMs }) =>
          line.why?.includes(new Date(dueMs).toISOString()),
        )),
  ],
  [
    /queue was full$/,
    (job, line) =>
      job.plan.overlap === "queue" &&
      othersAt(job, line, line.endedMs).length + Math.min(tasksWithoutRun(job).length, 1) >
        job.plan.queueLimit,
  ],
  [/replaced this run($|\. Result unknown)/, ({ plan }) => plan.overlap === "replace"],
  [
    /before the next scheduled time$/,
    ({ plan, lines }, { dueMs, endedMs }) =>
      plan.missed !== "all" &&
      lines.some((next) => dueMs < next.dueMs && next.dueMs <= endedMs + NAMING_MS),
  ],
  [
    /allowed hours$/,
    ({ plan: { closed } }, line) => closed !== undefined && wasOpenIn(line, closed),
  ],
  [
    /^Could not start within/,
    ({ plan: { missed, startDeadlineSeconds = Infinity } }, { dueMs, endedMs }) =>
      endedMs + NAMING_MS - dueMs >=
      Math.min(startDeadlineSeconds * 1_000, missed === "none" ? MISSED_AFTER_MS : Infinity),
  ],
  [/^Missed during an outage/, (_, { span }) => span !== undefined],
  [/^Parent job/, (job, { dueMs }) => !haveParentsPassed(job, dueMs)],
];

/** A task of a deleted job of this name counts as an earlier run until its end is reported. */
function tasksWithoutRun({ executions, deletedMs }: JobEvidence) {
  return executions.filter(({ dueMs }) => dueMs <= deletedMs);
}

export function* policyProblems(job: JobEvidence, line: Line): Problems {
  const { state, cause, dueMs, why = "" } = line;
  if (state === "skipped" || state === "killed") {
    const [, isTrue] = REASONS.find(([words]) => words.test(why)) ?? [];
    if (!isTrue?.(job, line)) yield "has no true reason";
  }
  if (state === "skipped" && cause === "hand") yield "was asked for by hand";
  if (state === "skipped" || cause !== "schedule") return;
  if (periodsOf(job.pauses).some(({ value, surely }) => value && isWithin(dueMs, surely)))
    yield "was due during a pause";
}

/** Any fault can delay a launch or a kill, so these hold only without faults. */
export function* timingProblems(job: JobEvidence, line: Line): Problems {
  const {
    closed,
    overlap,
    missed,
    startDeadlineSeconds = Infinity,
    timeLimitSeconds = Infinity,
  } = job.plan;
  for (const { started, ended } of line.attempts) {
    if (msOf(ended) - msOf(started) > timeLimitSeconds * 1_000 + PROMPT_MS)
      yield "outlasted its time limit";
    if (
      closed &&
      line.cause !== "hand" &&
      isWithin(msOf(started), { fromMs: closed.fromMs + PROMPT_MS, toMs: closed.toMs - 1 })
    )
      yield "started outside its allowed hours";
  }
  if (line.cause !== "schedule") return;
  const waitedMs = Math.min(msOf(line.started), line.endedMs) - line.dueMs;
  if (waitedMs > startDeadlineSeconds * 1_000 + PROMPT_MS) yield "outlasted its deadline";
  const queues = overlap === "queue" || (missed === "all" && overlap !== "allow");
  const isOvertaken = job.lines.some((other) => other.isRetried && other.endedMs >= line.dueMs);
  const mayWait =
    isOvertaken ||
    (closed && wasOpenIn(line, closed)) ||
    (queues && othersAt(job, line, line.dueMs).length > 0);
  if (waitedMs > 2 * PROMPT_MS && !mayWait) yield "waited without a reason";
}
