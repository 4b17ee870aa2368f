/** Each seed is run twice and once more with restarts. */
import { expect, test } from "vitest";
import { seeds } from "../support/search.ts";
import { optionsOf } from "./options.ts";
import { failureText } from "./report.ts";
import { shrink } from "./shrink.ts";
import { simulate, simulateSeed } from "./simulate.ts";

test("whatever fails, every task ends as its container did", async () => {
  for (const seed of seeds(5)) {
    const simulated = await simulateSeed(optionsOf(seed, { long: false }));
    if (simulated.ok) continue;
    const { failure, without } = await shrink(simulated.failure, { long: false, without: [] });
    expect.fail(failureText(failure, { long: false, without }));
  }
});

test("another seed gives another audit", async () => {
  const digest = async (seed: number): Promise<string> => {
    const simulated = await simulate(optionsOf(seed, { long: false }), { checked: false });
    return simulated.ok ? simulated.value.digest : "failed";
  };
  expect(new Set(await Promise.all([1, 2, 3, 4].map(digest))).size).toBe(4);
});
