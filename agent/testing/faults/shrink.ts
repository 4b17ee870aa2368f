/**
 * Returns a sublist of `items` for which `fails` still holds, and from which no single item can be
 * removed. It stops early, with `isMinimal: false`, once `mayGoOn` returns false.
 *
 * `fails(items)` must hold, and `fails([])` must not.
 * Source: Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002 (ddmin).
 */
export async function shrink<T>(
  items: readonly T[],
  fails: (items: readonly T[]) => Promise<boolean>,
  mayGoOn: () => boolean,
): Promise<{ readonly items: readonly T[]; readonly isMinimal: boolean }> {
  const passed = new Set<string>();
  const pick = (indexes: readonly number[]): T[] => items.filter((_, at) => indexes.includes(at));
  let kept = items.map((_, at) => at);
  let parts = 2;
  search: while (kept.length > 1) {
    for (const candidate of candidates(kept, parts)) {
      if (passed.has(candidate.join())) continue;
      if (!mayGoOn()) return { items: pick(kept), isMinimal: false };
      if (await fails(pick(candidate))) {
        parts = candidate.length <= kept.length / 2 ? 2 : Math.min(parts - 1, candidate.length);
        parts = Math.max(parts, 2);
        kept = candidate;
        continue search;
      }
      passed.add(candidate.join());
    }
    if (parts >= kept.length) break;
    parts = Math.min(2 * parts, kept.length);
  }
  return { items: pick(kept), isMinimal: true };
}

/** Each of `count` parts, and then the list without each part. */
function candidates(list: readonly number[], count: number): number[][] {
  const edge = (part: number): number => Math.floor((part * list.length) / count);
  const parts = Array.from({ length: count }, (_, part) => list.slice(edge(part), edge(part + 1)));
  return [...parts, ...parts.map((part) => list.filter((item) => !part.includes(item)))];
}
