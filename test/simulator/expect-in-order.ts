import { expect } from "vitest";
import { shrinks } from "../support/search.ts";
import { optionsOf, type Size } from "./options.ts";
import { failureText } from "./report.ts";
import { shrink } from "./shrink.ts";
import { simulateSeed } from "./simulate.ts";

/** Fails with the fewest kinds of faults that still break a seed. */
export async function expectInOrder(
  seeds: readonly number[],
  size: Size,
  run = simulateSeed,
): Promise<void> {
  for (const seed of seeds) {
    const simulated = await run(optionsOf(seed, size));
    if (simulated.ok) continue;
    if (!shrinks) expect.fail(failureText(simulated.failure, { ...size, without: [] }));
    const { failure, without } = await shrink(simulated.failure, { ...size, without: [] });
    expect.fail(failureText(failure, { ...size, without }));
  }
}
