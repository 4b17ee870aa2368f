import { expect, test } from "vitest";
import { runsAllCases, sample } from "../../../support/repetitions.ts";
import { seeds } from "../../../support/search.ts";
import { runComposeModel } from "./user.ts";

// The last two rename a folder that has another volume mounted inside it.
test.each(sample(2, [...seeds(10), 5068, 5124]))(
  "a Compose project keeps its data (seed %i)",
  async (seed) => {
    expect((await runComposeModel(seed)).join()).toMatch(/starts with \d+ records/);
  },
);

// These found their bugs without the shapes.
test.each(sample(1, seeds(0)))("so does one of the usual shape (seed %i)", async (seed) => {
  const trace = await runComposeModel(seed, (user) => user.work({ hasShapes: false }));
  expect(trace.join()).toMatch(/starts with \d+ records/);
});

if (runsAllCases)
  test("a seed always gives the same trace", async () => {
    expect(await runComposeModel(1)).toEqual(await runComposeModel(1));
  });
