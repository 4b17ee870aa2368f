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

/** One file of a rotated log, with the text of its samples. */
export interface SampledFile {
  readonly size: number;
  readonly mtimeNs: bigint;
  readonly times: string;
}

/** The marks of `files` (oldest first) as one log. The last mark is the log as it is now. */
export function joinMarks(files: readonly SampledFile[]): readonly OutputMark[] {
  let end = 0;
  return files.flatMap(({ size, mtimeNs, times }) => {
    const base = end;
    end += size;
    const earlier = parseMarks(times).filter((mark) => mark.size < size);
    const all = size === 0 ? [] : [...earlier, { size, timeMs: Number(mtimeNs / 1_000_000n) }];
    return all.map((mark) => ({ ...mark, size: base + mark.size }));
  });
}

/** Where reading starts: on the last older byte, which shows whether a line begins after it. */
export function offsetSince(marks: readonly OutputMark[], sinceMs = 0): number {
  return (marks.findLast(({ timeMs }) => timeMs < sinceMs)?.size ?? 1) - 1;
}
