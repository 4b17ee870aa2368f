import { expect, test } from "vitest";
import { NumberMap } from "../../worker/std/number-map.ts";
import { fc, searched } from "../support/search.ts";

test("numbers by numbers are what a map has, in whichever form they are kept", () => {
  const step = fc.tuple(
    fc.oneof(fc.nat(300), fc.nat(3_000)),
    fc.constantFrom(0, 0, 1, 7, 255, 256, 65_535, 65_536),
  );
  // Long enough to fill it until it changes its form, and to empty it again.
  const steps = fc.array(step, { minLength: 0, maxLength: 600 });
  fc.assert(
    fc.property(steps, fc.nat(400), (changes, filled) => {
      const map = new NumberMap();
      const expected = new Map<number, number>();
      const set = (key: number, value: number): void => {
        map.set(key, value);
        if (value === 0) expected.delete(key);
        else expected.set(key, value);
      };
      for (let key = 0; key < filled; key++) set(key, 3);
      for (const [key, value] of changes) set(key, value);
      const keys = Array.from({ length: 3_002 }, (_, key) => key);
      expect(keys.map((key) => map.get(key))).toEqual(keys.map((key) => expected.get(key) ?? 0));
      expect(map.size).toBe(expected.size);
      for (let key = 0; key <= 3_001; key++) set(key, 0);
      expect([map.size, map.get(5)]).toEqual([0, 0]);
    }),
    { numRuns: searched(30) },
  );
});
