import { expect, test } from "vitest";
import { isFullSeed } from "../../support/endless-queue.ts";
import { seeds } from "../../support/search.ts";
import { runDataModel } from "./user.ts";

test.each(seeds(10))("no record vanishes without a warning (seed %i)", async (seed) => {
  expect((await runDataModel(seed)).join()).toContain("starts with");
});

// These found their bugs without the queue.
test.each(seeds(0).filter(isFullSeed))(
  "nor does one on an empty cluster (seed %i)",
  async (seed) => {
    expect((await runDataModel(seed, (user) => user.work())).join()).toContain("starts with");
  },
);

test("a seed always gives the same trace", async () => {
  expect(await runDataModel(1)).toEqual(await runDataModel(1));
});
