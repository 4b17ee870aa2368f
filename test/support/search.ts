/**
 * Searches look at many worlds, each made from a seed. `npm test` looks at a few, the same ones at
 * every run, and those of `found-seeds.ts`; `npm run search` looks at many more, with new seeds
 * each time.
 *
 * RIMROCK_SEED: the first seed. RIMROCK_SEARCH: how many times as many seeds as in `npm test`.
 */
import fc from "fast-check";
import { expect } from "vitest";
import { startJournal } from "../search/journal.ts";
import { FOUND_SEEDS, OPEN_SEEDS, type OpenSeed } from "./found-seeds.ts";

export const firstSeed = Number(process.env.RIMROCK_SEED ?? 1);
const factor = Number(process.env.RIMROCK_SEARCH ?? 1);
const isFixed = process.env.RIMROCK_SEED === undefined;
// Set by `npm run search`, which loads this module anew for each test file.
const journal = process.env.RIMROCK_JOURNAL;
const recorded = journal ? startJournal(journal) : (seeds: number[]) => seeds;

/**
 * Whether a test may demand that its seeds reached the interesting cases. A few new seeds can miss
 * them by chance; the fixed seeds and large samples must not.
 */
export const demandsCoverage = isFixed || factor >= 10;

/** The search's deadline could cut off shrinking, and lose the failure. Its commands do shrink. */
export const shrinks = !journal;

/** `few`: how many `npm test` looks at. */
export function searched(few: number): number {
  return Math.ceil(few * factor);
}

/** For a search that makes one case of each seed. */
export function seeds(few: number): readonly number[] {
  const consecutive = Array.from({ length: searched(few) }, (_, index) => firstSeed + index);
  return recorded([...new Set([...consecutive, ...listedIn(FOUND_SEEDS).map(({ seed }) => seed)])]);
}

/** For a search that draws `count` cases from one seed. */
export function sequences(few: number): readonly { seed: number; count: number }[] {
  return [
    { seed: firstSeed, count: searched(few) },
    ...listedIn(FOUND_SEEDS).map(({ seed, factor = 1 }) => ({
      seed,
      count: Math.ceil(few * factor),
    })),
  ];
}

/** For a test that plays each of these seeds, and calls `expectStillOpen`. */
export function openSeeds(): readonly OpenSeed[] {
  return listedIn(OPEN_SEEDS);
}

export function expectStillOpen(open: OpenSeed, failures: readonly string[]): void {
  const change = failures.length === 0 ? "passes now: move it to FOUND_SEEDS" : "fails differently";
  expect(failures, `open seed ${open.seed} ${change}`).toEqual(open.failures);
}

/** Those of the running test file. A search with new seeds has no use for them. */
function listedIn<Seed>(list: Readonly<Record<string, readonly Seed[]>>): readonly Seed[] {
  if (!isFixed) return [];
  const { testPath = "" } = expect.getState();
  return Object.entries(list).find(([file]) => testPath.endsWith(`/${file}`))?.[1] ?? [];
}

// Properties are searches too.
fc.configureGlobal({ seed: firstSeed, numRuns: searched(100), endOnFailure: !shrinks });

export { fc };
