/**
 * Searches look at many worlds, each made from a seed. `npm test` looks at a few, the same ones at
 * every run; `npm run search` looks at many more, with new seeds each time.
 *
 * RIMROCK_SEED: the first seed. RIMROCK_SEARCH: how many times as many seeds as in `npm test`.
 */
import fc from "fast-check";

export const firstSeed = Number(process.env.RIMROCK_SEED ?? 1);
const factor = Number(process.env.RIMROCK_SEARCH ?? 1);

/**
 * Whether a test may demand that its seeds reached the interesting cases. A few new seeds can miss
 * them by chance; the fixed seeds and large samples must not.
 */
export const demandsCoverage = process.env.RIMROCK_SEED === undefined || factor >= 10;

/** `few`: how many `npm test` looks at. */
export function searched(few: number): number {
  return Math.ceil(few * factor);
}

export function seeds(few: number): readonly number[] {
  return Array.from({ length: searched(few) }, (_, index) => firstSeed + index);
}

// Properties are searches too.
fc.configureGlobal({ seed: firstSeed, numRuns: searched(100) });

export { fc };
