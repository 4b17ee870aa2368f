/** Each seed is run twice and once more with restarts. */
import { expect, test } from "vitest";
import { seeds } from "../support/search.ts";
import { optionsOf, type Size } from "./options.ts";
import { failureText } from "./report.ts";
import { shrink } from "./shrink.ts";
import { simulate, simulateSeed } from "./simulate.ts";

async function expectInOrder(few: number, size: Size, run = simulateSeed): Promise<void> {
  for (const seed of seeds(few)) {
    const simulated = await run(optionsOf(seed, size));
    if (simulated.ok) continue;
    const { failure, without } = await shrink(simulated.failure, { ...size, without: [] });
    expect.fail(failureText(failure, { ...size, without }));
  }
}

test("whatever fails, every task ends as its container did", () =>
  expectInOrder(5, { long: false }));

test("whatever fails, services and runs keep their promises", () =>
  expectInOrder(2, { long: false, builtIns: ["services", "runs"] }));

// These seeds run once, and most without the costly checks of each step.
test("whatever fails, each due time of a job has one true line", () =>
  expectInOrder(3, { long: false, builtIns: ["jobs"] }, (options) =>
    simulate(options, { checked: options.seed % 4 === 2 }),
  ));

test("another seed gives another audit", async () => {
  const digest = async (seed: number): Promise<string> => {
    const simulated = await simulate(optionsOf(seed, { long: false }), { checked: false });
    return simulated.ok ? simulated.value.digest : "failed";
  };
  expect(new Set(await Promise.all([1, 2, 3, 4].map(digest))).size).toBe(4);
});
