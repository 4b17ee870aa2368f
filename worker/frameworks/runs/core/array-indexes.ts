/** Which instances of two runs correspond: those with the same number, or the same Slurm index. */

import { SLURM_ARRAY_LABEL } from "../../../protocol/runs/runs.ts";
import type { RunRow } from "./rows.ts";

type Shape = Pick<RunRow, "instances" | "gang" | "labels">;

/** Consecutive indexes, of which the first belongs to the instance `number`. */
interface Range {
  readonly index: number;
  readonly number: number;
  readonly count: number;
}

export function hasIndexes({ instances, gang, labels }: Shape): boolean {
  return !gang && (instances > 1 || labels?.[SLURM_ARRAY_LABEL] !== undefined);
}

/** Returns a function from an instance of `own` to the corresponding one of `other`, if any. */
export function counterparts(own: Shape, other: Shape): (number: number) => number | undefined {
  const [ours, theirs] = [rangesOf(own), rangesOf(other)];
  return (number) => {
    const from = ours.findLast((it) => it.number <= number);
    const index = from ? from.index + number - from.number : Number.NaN;
    const to = theirs.find((it) => it.index <= index && index < it.index + it.count);
    return to && to.number + index - to.index;
  };
}

/** The label is like `0-9,12%4`. Any client can set it, so one that does not fit is ignored. */
function rangesOf(run: Shape): readonly Range[] {
  if (!hasIndexes(run)) return [];
  const [indexes = ""] = run.labels?.[SLURM_ARRAY_LABEL]?.split("%") ?? [];
  let next = 1;
  const ranges = indexes.split(",").map((part) => {
    const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(part) ?? [];
    const range = { index: Number(first), number: next, count: Number(last) - Number(first) + 1 };
    next += range.count;
    return range;
  });
  const fits = next - 1 === run.instances && ranges.every(({ count }) => count > 0);
  return fits ? ranges : [{ index: 1, number: 1, count: run.instances }];
}
