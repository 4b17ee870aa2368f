/** Which rows of a list the window shows. All rows have one height, so this is a division. */
import { type RefObject, useLayoutEffect, useState } from "hono/jsx/dom";

/** The range moves in steps, small enough that one fits into a frame. */
const STEP = 2;

export function useVisibleRows(
  body: RefObject<HTMLElement | null>,
  count: number,
): readonly [first: number, end: number] {
  const [range, setRange] = useState<readonly [number, number]>([0, 32]);
  useLayoutEffect(() => {
    const measure = (): void => {
      const box = body.current?.getBoundingClientRect();
      if (!box?.height) return;
      const stepAt = (y: number): number =>
        Math.floor(((y - box.top) * count) / box.height / STEP) * STEP;
      const first = Math.max(0, Math.min(stepAt(0), count) - 2 * STEP);
      const end = first + Math.ceil((innerHeight * count) / box.height) + 5 * STEP;
      setRange((old) => (old[0] === first && old[1] === end ? old : [first, end]));
    };
    const stop = new AbortController();
    for (const type of ["scroll", "resize"])
      addEventListener(type, measure, { signal: stop.signal });
    measure();
    return () => stop.abort();
  }, [count]);
  return [Math.min(range[0], count), Math.min(range[1], count)];
}

/** Brings a row into the window, clear of the column heads. */
export function revealRow(
  body: HTMLElement,
  { index, count }: { index: number; count: number },
): void {
  const { top, height } = body.getBoundingClientRect();
  const row = height / count;
  const y = top + index * row;
  scrollBy(0, Math.min(0, y - row) + Math.max(0, y + 2 * row - innerHeight));
}
