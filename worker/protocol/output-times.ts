/**
 * When a task's output was written. Tasks write straight to their log files, so the agent samples
 * each file, and keeps the samples beside it: one line `SIZE MILLISECONDS` for each.
 */

/** The log had `size` bytes after its write at `timeMs`. */
export interface OutputMark {
  readonly size: number;
  readonly timeMs: number;
}

/** The agent thins out a larger file, so that a client can read it with one request. */
export const OUTPUT_TIMES_BYTES = 60_000;

/** `…/stdout` gives `…/.stdout.times`. */
export function timesPathOf(logPath: string): string {
  return logPath.replace(/[^/]+$/, ".$&.times");
}

export function marksText(marks: readonly OutputMark[]): string {
  return marks.map(({ size, timeMs }) => `${size} ${timeMs}\n`).join("");
}

/** The task can write to the file, so this skips invalid lines. The returned sizes ascend. */
export function parseMarks(text: string): readonly OutputMark[] {
  const marks: OutputMark[] = [];
  for (const [, size, timeMs] of text.matchAll(/^(\d{1,15}) (\d{1,14})\n/gm)) {
    if (Number(size) > (marks.at(-1)?.size ?? 0))
      marks.push({ size: Number(size), timeMs: Number(timeMs) });
  }
  return marks;
}
