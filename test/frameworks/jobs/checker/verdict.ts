/** Checks the evidence against docs/guides/jobs.md. It imports nothing of the core. */
import { attemptProblems, executionProblems } from "./attempts.ts";
import { dueTimeProblems, dueTimes } from "./due-times.ts";
import type { JobEvidence, Problems } from "./evidence.ts";
import { parentProblems } from "./parents.ts";
import { policyProblems, timingProblems } from "./policies.ts";

export interface Verdict {
  readonly dueTimes: number;
  readonly problems: readonly string[];
}

interface Conditions {
  readonly hadFaults: boolean;
}

export function verdictOf(jobs: readonly JobEvidence[], conditions: Conditions): Verdict {
  return {
    dueTimes: jobs.reduce((sum, job) => sum + dueTimes(job, "surely").size, 0),
    problems: jobs.flatMap((job) =>
      Array.from(
        jobProblems(job, conditions),
        (problem) => `${job.plan.name}: ${problem}\n${JSON.stringify(job.plan)}`,
      ),
    ),
  };
}

function* jobProblems(job: JobEvidence, { hadFaults }: Conditions): Problems {
  yield* dueTimeProblems(job);
  yield* executionProblems(job);
  yield* parentProblems(job);
  yield* counterProblems(job);
  const rules = [attemptProblems, policyProblems, ...(hadFaults ? [] : [timingProblems])];
  for (const line of job.lines) {
    for (const problem of rules.flatMap((rule) => [...rule(job, line)]))
      yield `a ${line.state} run ${problem}: ${JSON.stringify(line)}`;
  }
}

function* counterProblems({ lines, counts }: JobEvidence): Problems {
  for (const state of ["succeeded", "failed"] as const) {
    const shown = lines.filter((line) => line.state === state).length;
    const mayHideSome = state === "failed" && lines.some(({ isRetried }) => isRetried);
    if (mayHideSome ? counts[state] < shown : counts[state] !== shown)
      yield `it counts ${counts[state]} runs as ${state} and shows ${shown}`;
  }
}
