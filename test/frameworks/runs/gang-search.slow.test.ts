import { expect, test } from "vitest";
import { seeds } from "../../support/search.ts";
import { raceTwoGangs } from "./two-gangs.ts";

test.each(seeds(8))(
  "two gangs in two roles both finish while machines become free one at a time (seed %i)",
  async (seed) => {
    expect(await raceTwoGangs(seed)).toEqual({ states: ["FINISHED", "FINISHED"], overlaps: [] });
  },
);
