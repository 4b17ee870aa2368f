import { expect, test } from "vitest";
import { expectStillOpen, openSeeds, seeds } from "../../support/search.ts";
import { generate, THEMES } from "./generate.ts";
import { judge } from "./judge.ts";
import { play } from "./play.ts";

test.each(seeds(2))("a random mix of features keeps its promises (seed %i)", async (seed) => {
  const failures = judge(await play(generate(seed)));
  expect(failures, `npm run mixed -- --shrink ${seed}`).toEqual([]);
});

for (const [theme, features] of Object.entries(THEMES))
  test.each(seeds(1))(`the theme '${theme}' keeps its promises (seed %i)`, async (seed) => {
    const failures = judge(await play(generate(seed, features)));
    expect(failures, `npm run mixed -- --features ${theme} --shrink ${seed}`).toEqual([]);
  });

test("no claim keeps preempting for quota that another claim's hold has", async () => {
  expect(judge(await play(generate(38)))).toEqual([]);
});

test.each(openSeeds())("open seed $seed still fails", async (open) => {
  expectStillOpen(open, judge(await play(generate(open.seed))));
});
