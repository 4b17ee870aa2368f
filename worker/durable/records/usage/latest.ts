/**
 * The agents' latest samples, summed by their second. They stand in for the minutes that agents
 * have not sent yet, so that the measured line does not fall towards the present.
 */
import { SAMPLE_DELAY_MS } from "../../../protocol/link/usage.ts";
import type { Measured } from "../../../protocol/records/series.ts";
import { periodStartMs } from "../../../std/periods.ts";
import { addRates, type Rates, ratesOf, type Tally } from "./tally.ts";

/** Rates that hold from a time until now. */
export interface Level {
  readonly fromMs: number;
  readonly rates: Rates;
}

export function isCurrent({ time }: Measured, nowMs: number): boolean {
  return Date.parse(time) >= nowMs - SAMPLE_DELAY_MS;
}

export class Latest {
  readonly #sums = new Map<number, Tally>();

  count(measured: Measured, sign: 1 | -1, nowMs: number): void {
    const { time, cpus, mem } = measured;
    const fromMs = periodStartMs(Date.parse(time), 1_000);
    const tally = this.#sums.get(fromMs) ?? {};
    addRates(tally, ratesOf("measured", { cpus, mem }), sign);
    this.#sums.set(fromMs, tally);
    this.#expire(nowMs);
  }

  levels(nowMs: number): readonly Level[] {
    this.#expire(nowMs);
    return [...this.#sums].map(([fromMs, tally]) => ({ fromMs, rates: Object.entries(tally) }));
  }

  #expire(nowMs: number): void {
    for (const fromMs of this.#sums.keys())
      if (fromMs < nowMs - SAMPLE_DELAY_MS) this.#sums.delete(fromMs);
  }
}
