/** A part of a sorted list, without sorting the rest: a partial quicksort that can be paused. */
import { defined } from "./assert.ts";

const SORTED_AT_ONCE = 32;
const COMPARED_AT_ONCE = 256;
/** Spreads the pivots, so that lists of sorted runs split as well as random ones. */
const GOLDEN_RATIO = 0.618_033_988_75;

/** Equals `values.toSorted(compare).slice(from, to)`. Yields where the caller may pause. */
export function* sortedSlice<T>(
  values: readonly T[],
  compare: (a: T, b: T) => number,
  { from, to }: { readonly from: number; readonly to: number },
): Generator<undefined, T[]> {
  const { length } = values;
  if (from >= Math.min(to, length)) return [];
  if (length <= SORTED_AT_ONCE) return values.toSorted(compare).slice(from, to);
  const pivot = defined(
    values[Math.floor(((length * GOLDEN_RATIO) % 1) * length)],
    "the pivot is in the list",
  );
  const parts: Parts<T> = { below: [], equal: [], above: [] };
  for (let at = 0; at < length; at += COMPARED_AT_ONCE) {
    partition(values.slice(at, at + COMPARED_AT_ONCE), (value) => compare(value, pivot), parts);
    yield;
  }
  const { below, equal, above } = parts;
  const after = (count: number) => ({
    from: Math.max(from - count, 0),
    to: Math.max(to - count, 0),
  });
  const middle = after(below.length);
  return (yield* sortedSlice(below, compare, after(0))).concat(
    equal.slice(middle.from, middle.to),
    yield* sortedSlice(above, compare, after(length - above.length)),
  );
}

type Parts<T> = Readonly<Record<"below" | "equal" | "above", T[]>>;

function partition<T>(values: readonly T[], sideOf: (value: T) => number, parts: Parts<T>): void {
  for (const value of values) {
    const side = sideOf(value);
    if (side === 0) parts.equal.push(value);
    else (side < 0 ? parts.below : parts.above).push(value);
  }
}
