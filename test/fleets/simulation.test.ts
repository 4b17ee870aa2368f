import { expect, test } from "vitest";
import { sample } from "../support/repetitions.ts";
import { seeds } from "../support/search.ts";
import { simulateFleets } from "./simulation.ts";

test.each(sample(1, seeds(2)))(
  "no machine leaks and all work ends, whatever fails: seed %i",
  async (seed) => expect(await simulateFleets(seed)).toEqual([]),
  120_000,
);
