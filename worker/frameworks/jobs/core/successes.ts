/** Which instances of a run have succeeded, so that a retry can leave them out. */

import type { Job } from "../../../protocol/jobs/job.ts";
import { textHash } from "../../../std/text-hash.ts";

/** Each gap is an instance that has failed or still runs. The list is part of the run's row. */
const RANGES_MAX = 2_000;

export interface Successes {
  /** Of the job's instances and their parameters. With others, the numbers mean something else. */
  readonly digest: number;
  /** Inclusive, and not adjacent. */
  readonly ranges: readonly (readonly [number, number])[];
  /** Some successes did not fit into the list. */
  readonly isIncomplete?: true;
}

export function instancesDigest({ each, instances }: Job): number {
  return textHash(JSON.stringify(each ?? instances ?? 1));
}

export function withSuccess(successes: Successes, instance: number): Successes {
  const { ranges } = successes;
  const below = ranges.find(([, last]) => last === instance - 1);
  const above = ranges.find(([first]) => first === instance + 1);
  const others = ranges.filter((range) => range !== below && range !== above);
  if (others.length >= RANGES_MAX) return { ...successes, isIncomplete: true };
  return { ...successes, ranges: [...others, [below?.[0] ?? instance, above?.[1] ?? instance]] };
}

/** The last number of the successes that directly follow `instance`, or else `instance`. */
export function pastSuccesses(successes: Successes | undefined, instance: number): number {
  const next = instance + 1;
  return successes?.ranges.find(([first, last]) => first <= next && next <= last)?.[1] ?? instance;
}

export function successesAbove(successes: Successes | undefined, instance: number): number {
  const counts = successes?.ranges.map(([first, last]) => last - Math.max(first - 1, instance));
  return counts?.reduce((sum, count) => sum + Math.max(0, count), 0) ?? 0;
}
