/**
 * An object's billed usage by hour and cause, which survives sleep in one stored value.
 *
 * An object gets no notice before it sleeps or is evicted, and a write after each event would
 * double the bill. So the ledger writes only when this instance's usage has grown by a step, and
 * stores that usage rounded to the end of the step. The point in each step at which it writes is
 * random, so the rounding is unbiased: an instance that uses a tenth of a step stores a whole step
 * one time in ten. The running instance's own counts are always exact.
 */

import type { Cause, Counts } from "../ports/meter.ts";
import {
  type BilledItem,
  type BilledUsage,
  billedUsage,
  listPrice,
} from "../protocol/cloudflare/billing.ts";
import { COST_HOURS_MAX } from "../protocol/records/cost.ts";

const HOUR_MS = 3_600_000;
/** Clients choose their names, so the cheapest causes of an hour are merged. */
const CAUSES_PER_HOUR = 64;

/** A step is worth 40 to 1,000 writes, so writes add at most 2.5 % to the list price. */
const STEP_DOLLARS = {
  min: listPrice({ rows_written: 40 }),
  max: listPrice({ rows_written: 1e3 }),
};
/** Between those bounds, a step is this share of what the instance has used. */
const STEP_SHARE = 1 / 8;

type Tally = Record<BilledItem, number>;
type Hours = Map<number, Map<Cause, Tally>>;

export interface StoredLedger {
  readonly sinceMs: number;
  readonly run?: number;
  /** By hours since 1970. */
  readonly hours: Hours;
}

export interface LedgerOptions {
  readonly stored: StoredLedger | undefined;
  /** Names one run of a local cluster, whose downtime must not count as a quiet time. */
  readonly run: number | undefined;
  readonly nowMs: number;
  /** Uniform in [0, 1). */
  readonly chance: number;
}

export class Ledger {
  readonly #earlier: StoredLedger;
  readonly #hours: Hours = new Map();
  readonly #chance: number;
  /** The list price of this instance's usage, and the end of the last step that it has stored. */
  #dollars = 0;
  #storedDollars = 0;
  #isNew: boolean;

  constructor({ stored, run, nowMs, chance }: LedgerOptions) {
    const earlier = stored?.run === run ? stored : undefined;
    this.#earlier = earlier ?? { sinceMs: nowMs, run, hours: new Map() };
    this.#isNew = earlier === undefined;
    this.#chance = chance;
  }

  add(cause: Cause, usage: Partial<BilledUsage>, nowMs: number): void {
    addTo(this.#hours, { hour: hourOf(nowMs), cause }, usage);
    this.#dollars += listPrice(usage);
  }

  /** Whether to store the result of `take`. A new ledger stores when it began. */
  get isDue(): boolean {
    return this.#isNew || this.#hasPassedPoint();
  }

  take(): StoredLedger {
    this.#isNew = false;
    while (this.#hasPassedPoint()) this.#storedDollars += this.#step();
    const scale = this.#dollars > 0 ? this.#storedDollars / this.#dollars : 0;
    const hours: Hours = new Map();
    for (const [place, tally] of entriesOf(this.#earlier.hours)) addTo(hours, place, tally);
    for (const [place, tally] of entriesOf(this.#hours))
      addTo(
        hours,
        place,
        billedUsage((item) => tally[item] * scale),
      );
    return { ...this.#earlier, hours };
  }

  counts(fromMs: number): Counts {
    const sums = new Map<Cause, BilledUsage>();
    for (const hours of [this.#earlier.hours, this.#hours])
      for (const [{ hour, cause }, tally] of entriesOf(hours)) {
        if (hour < hourOf(fromMs)) continue;
        const sum = billedUsage((item) => tally[item] + (sums.get(cause)?.[item] ?? 0));
        sums.set(cause, sum);
      }
    return { sinceMs: this.#earlier.sinceMs, causes: [...sums] };
  }

  #hasPassedPoint(): boolean {
    return this.#dollars > this.#storedDollars + this.#chance * this.#step();
  }

  #step(): number {
    const { min, max } = STEP_DOLLARS;
    return Math.min(Math.max(this.#storedDollars * STEP_SHARE, min), max);
  }
}

interface Place {
  readonly hour: number;
  readonly cause: Cause;
}

function hourOf(timeMs: number): number {
  return Math.floor(timeMs / HOUR_MS);
}

function* entriesOf(hours: Hours): Generator<readonly [Place, Tally]> {
  for (const [hour, causes] of hours)
    for (const [cause, tally] of causes) yield [{ hour, cause }, tally];
}

function addTo(hours: Hours, { hour, cause }: Place, usage: Partial<BilledUsage>): void {
  let causes = hours.get(hour);
  if (causes === undefined) {
    causes = new Map([["other", billedUsage(() => 0)]]);
    hours.set(hour, causes);
    for (const old of hours.keys()) if (old < hour - COST_HOURS_MAX) hours.delete(old);
  }
  let tally = causes.get(cause);
  if (tally === undefined) {
    if (causes.size >= CAUSES_PER_HOUR) {
      const [cheapest, merged] = cheapestOf(causes);
      causes.delete(cheapest);
      addTo(hours, { hour, cause: "other" }, merged);
    }
    tally = billedUsage(() => 0);
    causes.set(cause, tally);
  }
  tally.worker_requests += usage.worker_requests ?? 0;
  tally.object_requests += usage.object_requests ?? 0;
  tally.rows_written += usage.rows_written ?? 0;
  tally.awake_seconds += usage.awake_seconds ?? 0;
}

/** Of equally cheap causes, the oldest. */
function cheapestOf(causes: Map<Cause, Tally>): readonly [Cause, Tally] {
  return [...causes]
    .filter(([cause]) => cause !== "other")
    .reduce((least, each) => (listPrice(each[1]) < listPrice(least[1]) ? each : least));
}
