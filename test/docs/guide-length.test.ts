/** A guide shows one task by its usual path. Exceptions belong in the reference. */
import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";

const MAX_WORDS = 1_300;
const MAX_TOTAL_WORDS = 32_000;

const guides = readdirSync("docs/guides");

/** As `wc -w` counts them, so with code. */
function wordsIn(guide: string): number {
  return readFileSync(`docs/guides/${guide}`, "utf8").match(/\S+/g)?.length ?? 0;
}

test.for(guides)(`%s has at most ${MAX_WORDS} words`, (guide) => {
  expect(wordsIn(guide)).toBeLessThanOrEqual(MAX_WORDS);
});

test(`all guides together have at most ${MAX_TOTAL_WORDS} words`, () => {
  const total = guides.reduce((sum, guide) => sum + wordsIn(guide), 0);
  expect(total).toBeLessThanOrEqual(MAX_TOTAL_WORDS);
});
