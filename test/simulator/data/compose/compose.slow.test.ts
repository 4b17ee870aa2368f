import { expect, test } from "vitest";
import { seeds } from "../../../support/search.ts";
import { runComposeModel } from "./user.ts";

test.each(seeds(10))("a Compose project keeps its data (seed %i)", async (seed) => {
  expect((await runComposeModel(seed)).join()).toMatch(/starts with \d+ records/);
});

test("a seed always gives the same trace", async () => {
  expect(await runComposeModel(1)).toEqual(await runComposeModel(1));
});
