import { expect, test } from "vitest";
import { compareNaturally } from "../../worker/std/natural-order.ts";
import { prng } from "../../worker/std/prng.ts";
import { sortedSlice } from "../../worker/std/sorted-slice.ts";

test("a sorted slice equals that part of the sorted list, ties included (seed 1)", () => {
  const random = prng(1);
  const compare = (a: number, b: number) => Math.floor(a / 10) - Math.floor(b / 10);
  for (let round = 0; round < 100; round++) {
    const values = Array.from({ length: random.below(700) }, () => random.below(1 + round * 20));
    const [from, to] = [random.below(400), random.below(800)];
    const steps = sortedSlice(values, compare, { from, to });
    let step = steps.next();
    while (!step.done) step = steps.next();
    expect(step.value).toEqual(values.toSorted(compare).slice(from, to));
  }
});

test("the natural order holds between any two texts", () => {
  const texts = [
    "",
    "9",
    "a",
    "a-",
    "a1",
    "a1-2",
    "a1-10",
    "a1b",
    "a2",
    "a01",
    "a10",
    "a19",
    "a100",
    "ab",
  ];
  const signs = (compare: (a: string, b: string) => number) =>
    texts.map((a) => texts.map((b) => Math.sign(compare(a, b))));
  expect(signs(compareNaturally)).toEqual(signs((a, b) => texts.indexOf(a) - texts.indexOf(b)));
});
