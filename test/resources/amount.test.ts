import { expect, test } from "vitest";
import { parseAmount } from "../../worker/resources/amount.ts";

test.each([
  ["cpus", "0.5", 0.5],
  ["mem", "64", 64],
  ["mem", "1.5GB", 1_536],
  ["disk", "1T", 1_048_576],
  ["licences", "3", 3],
  ["cpu-of-mine", "1", 1],
])("%s may be given as %s", (kind, text, value) => {
  expect(parseAmount(kind, text)).toEqual({ ok: true, value });
});

test.each([
  ["cpu", "1", "did you mean cpus?"],
  ["CPUs", "1", "did you mean cpus?"],
  ["memory", "1GB", "did you mean mem?"],
  ["gpu", "1", "did you mean gpus?"],
  ["cpus", "1GB", "write a number"],
  ["mem", "lots", "like 512MB"],
  ["licences", "1GB", "write a number"],
  ["mem", "Infinity", "write a number of MB"],
])("%s may not be given as %s", (kind, text, why) => {
  expect(parseAmount(kind, text)).toMatchObject({ ok: false, error: expect.stringContaining(why) });
});
