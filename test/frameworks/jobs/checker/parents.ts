/** A child runs when its parents have passed, and only then. */
import { type JobEvidence, type Line, lineAt, msOf, type Problems } from "./evidence.ts";

export function haveParentsPassed(job: JobEvidence, dueMs: number): boolean {
  return areEnough(job, (parent) => passes(parent, lineAt(parent, dueMs)));
}

export function* parentProblems(job: JobEvidence): Problems {
  if (job.parents.length === 0) return;
  if (job.plan.when === "each") {
    yield* roundProblems(job);
    return;
  }
  for (const { taskId, dueMs, startedMs } of job.executions) {
    const hadPassed = (parent: JobEvidence) => passedMs(parent, lineAt(parent, dueMs)) <= startedMs;
    if (lineAt(job, dueMs)?.cause === "parents" && !areEnough(job, hadPassed))
      yield `${taskId} ran before its parents had passed`;
  }
}

/** With `when: each`, a line uses up one pass of every parent. */
function* roundProblems({ lines, dueByHand, parents }: JobEvidence): Problems {
  if (parents.some((parent) => parent.lines.some((line) => mayHavePassedTwice(parent, line))))
    return;
  const rounds = lines.filter(({ dueMs }) => !dueByHand.has(dueMs));
  const passed = parents.map((parent) => parent.lines.filter((line) => passes(parent, line)));
  const fewest = Math.min(...passed.map(({ length }) => length));
  if (parents.length === 1 ? rounds.length !== fewest : rounds.length > fewest)
    yield `it has ${rounds.length} lines for ${fewest} passes of a parent`;
  const lastMs = rounds.at(-1)?.dueMs ?? 0;
  if (passed.every((ofParent) => ofParent.some(({ endedMs }) => endedMs > lastMs)))
    yield "every parent has passed since its last line";
}

function areEnough(
  { plan, parents }: JobEvidence,
  holds: (parent: JobEvidence) => boolean,
): boolean {
  return plan.when === "any" ? parents.some(holds) : parents.every(holds);
}

function passes({ plan }: JobEvidence, line: Line | undefined): boolean {
  return line?.state === "succeeded" || (line?.state === "failed" && plan.softError);
}

/** The history shows only the last end of a line. */
function mayHavePassedTwice({ plan }: JobEvidence, line: Line): boolean {
  return plan.softError && line.isRetried;
}

function passedMs(parent: JobEvidence, line: Line | undefined): number {
  if (line && mayHavePassedTwice(parent, line)) return msOf(line.attempts[0]?.ended);
  return line && passes(parent, line) ? line.endedMs : Infinity;
}
