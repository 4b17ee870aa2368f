import { expect, test } from "vitest";
import { shrink } from "../../agent/testing/faults/shrink.ts";
import { fc } from "../support/search.ts";

const all = Array.from({ length: 40 }, (_, at) => at);
const needs = (culprits: readonly number[]) => async (items: readonly number[]) =>
  culprits.every((it) => items.includes(it));

test("shrinking finds exactly the items that a failure needs, in their order", () =>
  fc.assert(
    fc.asyncProperty(fc.subarray(all, { minLength: 1, maxLength: 5 }), async (culprits) => {
      expect(await shrink(all, needs(culprits), () => true)).toEqual({
        items: culprits,
        isMinimal: true,
      });
    }),
    { numRuns: 50, seed: 1 },
  ));

test("shrinking that is stopped returns a list that still fails", async () => {
  let runs = 0;
  const shrunk = await shrink(all, needs([3, 7]), () => runs++ < 2);
  expect(shrunk).toEqual({ items: all.slice(0, 10), isMinimal: false });
});
