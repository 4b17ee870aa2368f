/** The samples with a few values replaced: by odd ones, by any JSON, or by another sample's. */

import { fc } from "../../support/search.ts";
import { SAMPLES } from "./samples.ts";

const TEXTS = [
  "",
  ".",
  "..",
  "/",
  "a",
  "a:b",
  "a b",
  "é",
  "\ud800",
  "stdout",
  "__proto__",
  "MESOS",
  "DOCKER",
  "host",
  "a".repeat(170),
];
const NUMBERS = [0, -0, 1, -1, 0.1, 0.0015, 80, 65_535, 65_536, 2 ** 31 - 1, 1e300, Number.NaN];

interface Slot {
  readonly holder: object;
  readonly key: string;
  readonly value: unknown;
}

function slotsOf(holder: unknown): Slot[] {
  if (typeof holder !== "object" || holder === null) return [];
  return Object.entries(holder).flatMap(([key, value]) => [
    { holder, key, value },
    ...slotsOf(value),
  ]);
}

const mutation = fc.record({
  at: fc.noBias(fc.nat()),
  how: fc.constantFrom("odd", "odd", "absent", "any", "grafted"),
  text: fc.constantFrom(...TEXTS),
  number: fc.constantFrom(...NUMBERS),
  any: fc.jsonValue({ maxDepth: 1 }),
  graft: fc.constantFrom(...SAMPLES.flatMap((sample) => Object.entries(sample))),
});

export const mutants = fc
  .tuple(fc.constantFrom(...SAMPLES), fc.array(mutation, { minLength: 1, maxLength: 3 }))
  .map(([sample, mutations]) => {
    const file = structuredClone(sample);
    for (const { at, how, text, number, any, graft } of mutations) {
      const slots = slotsOf(file);
      const { holder = file, key = "id", value } = slots[at % slots.length] ?? {};
      const values = { odd: typeof value === "number" ? number : text, absent: null, any };
      if (how === "grafted") Reflect.set(file, graft[0], structuredClone(graft[1]));
      else Reflect.set(holder, key, structuredClone(values[how]));
    }
    return file;
  });
