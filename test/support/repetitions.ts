/**
 * Lets a costly file keep one path of its feature in `npm test` and the first tier, and leave more
 * releases, proxies, seeds and faults to the second. That tier runs each file that imports this
 * module again, with RIMROCK_CASES=all. A search runs all cases too.
 */

const { RIMROCK_CASES, RIMROCK_SEED } = process.env;
if (RIMROCK_CASES && RIMROCK_CASES !== "all")
  throw new Error(`RIMROCK_CASES must be 'all' or unset, not '${RIMROCK_CASES}'`);

/** Guards the definition of a whole test. No other test may depend on that one. */
export const runsAllCases = RIMROCK_CASES === "all" || RIMROCK_SEED !== undefined;

/** Unless all cases run, returns `count` evenly spaced ones, from the first to the last. */
export function sample<Case>(count: number, cases: readonly Case[]): readonly Case[] {
  if (runsAllCases || cases.length <= count) return cases;
  const step = (cases.length - 1) / Math.max(count - 1, 1);
  return Array.from({ length: count }, (_, at) => cases[Math.round(at * step)]);
}
