import { expect, test } from "vitest";
import { runsAllCases, sample } from "../../support/repetitions.ts";
import { seeds } from "../../support/search.ts";
import { runDataModel } from "./user.ts";

test.each(sample(2, seeds(10)))("no record vanishes without a warning (seed %i)", async (seed) => {
  expect((await runDataModel(seed)).join()).toContain("starts with");
});

// These found their bugs without the queue and the renames.
test.each(sample(1, seeds(0)))("nor does one on an empty cluster (seed %i)", async (seed) => {
  const trace = await runDataModel(seed, (user) => user.work({ hasRenames: false }));
  expect(trace.join()).toContain("starts with");
});

if (runsAllCases)
  test("a seed always gives the same trace", async () => {
    expect(await runDataModel(1)).toEqual(await runDataModel(1));
  });
