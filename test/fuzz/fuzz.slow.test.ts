import { expect, test } from "vitest";
import { sample } from "../support/repetitions.ts";
import { demandsCoverage, firstSeed, sequences } from "../support/search.ts";
import { report } from "./report.ts";
import { fuzz } from "./run.ts";

test.each(sample(1, sequences(1_000)))(
  "whatever is sent, nothing breaks and nothing refused changes anything (seed $seed)",
  async ({ seed, count }) => {
    const fuzzed = await fuzz({ seed, count });
    console.log(report(fuzzed));
    if (fuzzed.failure !== undefined) expect.fail(fuzzed.failure);
    if (!demandsCoverage) return;
    // A fuzzer whose every call is refused at the door says nothing.
    const answered = (status: number): number => fuzzed.statuses.get(status) ?? 0;
    expect(answered(202)).toBeGreaterThan(count / 20);
    expect(answered(200)).toBeGreaterThan(count / 20);
    expect(answered(400)).toBeGreaterThan(count / 20);
  },
);

test("a seed gives the same requests and the same answers every time", async () => {
  const digest = async (of: number): Promise<number> => {
    const { digest, failure } = await fuzz({ seed: of, count: 50 });
    expect(failure).toBe(undefined);
    return digest;
  };
  expect(await digest(firstSeed)).toBe(await digest(firstSeed));
  expect(await digest(firstSeed + 1)).not.toBe(await digest(firstSeed));
});
