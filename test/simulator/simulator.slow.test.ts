/** Each seed is run twice and once more with restarts. */
import { expect, test } from "vitest";
import { runsAllCases, sample } from "../support/repetitions.ts";
import { seeds } from "../support/search.ts";
import { expectInOrder } from "./expect-in-order.ts";
import { optionsOf } from "./options.ts";
import { simulate } from "./simulate.ts";

test("whatever fails, every task ends as its container did", () =>
  expectInOrder(sample(2, seeds(5)), { long: false }));

// These seeds run once, and most without the costly checks of each step.
test("whatever fails, each due time of a job has one true line", () =>
  expectInOrder(runsAllCases ? seeds(3) : [2], { long: false, builtIns: ["jobs"] }, (options) =>
    simulate(options, { checked: options.seed % 4 === 2 }),
  ));

test("another seed gives another audit", async () => {
  const digest = async (seed: number): Promise<string> => {
    const simulated = await simulate(optionsOf(seed, { long: false }), { checked: false });
    return simulated.ok ? simulated.value.digest : "failed";
  };
  expect(new Set(await Promise.all([1, 2, 3, 4].map(digest))).size).toBe(4);
});

test("some tasks run on spare CPUs", async () => {
  const lines = [];
  for (const seed of [2, 4, 6]) {
    const onTrace = (line) => lines.push(line.text());
    await simulate(optionsOf(seed, { long: false }), { checked: false, onTrace });
  }
  expect(lines.some((line) => line.includes("launches on spare CPUs"))).toBe(true);
});
