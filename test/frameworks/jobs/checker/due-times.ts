/** Every due time has exactly one line, and every line has a due time. */
import { type JobEvidence, msOf, type Problems, periodsOf } from "./evidence.ts";
import { dueTimesOf } from "./plans.ts";

export function dueTimes(job: JobEvidence, how: "surely" | "maybe"): ReadonlySet<number> {
  const scheduled = periodsOf(job.beats).flatMap((period) =>
    period.value ? [...dueTimesOf(period.value, period[how])] : [],
  );
  const inherited =
    job.plan.when === "each"
      ? []
      : job.parents.flatMap(({ lines }) =>
          // Children get no lines for a span, except for the due time that began it.
          lines.flatMap(({ span, dueMs }) => (span && how === "surely" ? [] : dueMs)),
        );
  return new Set([...scheduled, ...inherited, ...job.dueByHand]);
}

export function* dueTimeProblems(job: JobEvidence): Problems {
  const possible = dueTimes(job, "maybe");
  const namesItsOwn = job.parents.length > 0 && job.plan.when === "each";
  const covered = new Set<number>();
  for (const { dueMs, span } of job.lines) {
    const { count = 1, last } = span ?? {};
    const stepMs = count > 1 ? (msOf(last) - dueMs) / (count - 1) : 0;
    for (let at = 0; at < count; at++) {
      const ms = dueMs + at * stepMs;
      if (covered.has(ms)) yield `${ms} has two lines`;
      if (!possible.has(ms) && !namesItsOwn) yield `${ms} has a line and was never due`;
      covered.add(ms);
    }
  }
  for (const ms of dueTimes(job, "surely")) if (!covered.has(ms)) yield `${ms} has no line`;
}
