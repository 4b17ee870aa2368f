/** How long the test files took in an earlier run of CI. */
import recorded from "./durations.json" with { type: "json" };
import type { FileResult } from "./results.ts";

/** The order of shorter files is irrelevant, unless they are slow tests. */
const LISTED_SECONDS_MIN = 5;

type Duration = Pick<FileResult, "seconds" | "cpuSeconds">;

export const DURATIONS: ReadonlyMap<string, Duration> = new Map(
  Object.entries(recorded).map(([file, [seconds, cpuSeconds]]) => [file, { seconds, cpuSeconds }]),
);

export const isSlow = (file: string): boolean => file.endsWith(".slow.test.ts");

/** A new slow file may be the longest of all, and is the likeliest to fail. */
export function longestFirst(a: string, b: string): number {
  const secondsOf = (file: string): number =>
    DURATIONS.get(file)?.seconds ?? (isSlow(file) ? Number.MAX_SAFE_INTEGER : 0);
  return secondsOf(b) - secondsOf(a);
}

export function total(durations: readonly (Duration | undefined)[], unit: keyof Duration): number {
  return durations.reduce((sum, duration) => sum + (duration?.[unit] ?? 0), 0);
}

/** The new text of `durations.json`. Those of `files` that have no result keep their entry. */
export function formatDurations(files: readonly string[], results: readonly FileResult[]): string {
  const lines = files.toSorted().flatMap((file) => {
    const duration = results.find((result) => result.file === file) ?? DURATIONS.get(file);
    if (duration === undefined || (duration.seconds < LISTED_SECONDS_MIN && !isSlow(file)))
      return [];
    return `  "${file}": [${duration.seconds}, ${duration.cpuSeconds}]`;
  });
  return `{\n${lines.join(",\n")}\n}\n`;
}
