/** Sums over periods of one length. Its texts form a ring, so nothing is ever deleted. */
import type { ColdReader } from "../../../core/state/cold.ts";
import { forPeriods, periodStartMs, type Span } from "../../../std/periods.ts";
import type { FollowedTurn } from "../follower.ts";
import { dropSmallRoles } from "./role-levels.ts";
import { addRates, type Rates, type Tally } from "./tally.ts";

export interface TierShape {
  readonly stepMs: number;
  /** The time that one text covers. */
  readonly pageMs: number;
  readonly keptMs: number;
  /** The number of its first text in the table `series`. */
  readonly first: number;
}

export interface Page {
  readonly startMs: number;
  /** Thousandths times milliseconds, for each step. */
  readonly columns: Record<string, number[]>;
}

export class Tier {
  readonly shape: TierShape;
  readonly #cold: ColdReader;
  /** By the start of the step. */
  readonly #unsaved = new Map<number, Tally>();

  constructor(cold: ColdReader, shape: TierShape) {
    this.#cold = cold;
    this.shape = shape;
  }

  oldestMs(nowMs: number): number {
    return periodStartMs(nowMs - this.shape.keptMs, this.shape.stepMs);
  }

  accrue(rates: Rates, { fromMs, toMs }: Span, nowMs: number): void {
    const kept = { fromMs: Math.max(fromMs, this.oldestMs(nowMs)), toMs };
    forPeriods(kept, this.shape.stepMs, (startMs, lengthMs) => {
      const tally = this.#unsaved.get(startMs) ?? {};
      this.#unsaved.set(startMs, tally);
      addRates(tally, rates, lengthMs);
    });
  }

  /** Includes what is not saved yet. */
  page(startMs: number): Page {
    const { stepMs, pageMs } = this.shape;
    const steps = pageMs / stepMs;
    const saved: Page | null = JSON.parse(
      this.#cold.get("series", this.#numberOf(startMs)) ?? "null",
    );
    const columns = saved?.startMs === startMs ? saved.columns : {};
    for (let at = 0; at < steps; at++) {
      for (const [column, sum] of Object.entries(this.#unsaved.get(startMs + at * stepMs) ?? {})) {
        const sums = columns[column] ?? new Array<number>(steps).fill(0);
        sums[at] = (sums[at] ?? 0) + Math.round(sum);
        columns[column] = sums;
      }
    }
    return { startMs, columns };
  }

  save({ write, stamped }: FollowedTurn): void {
    const kept = [...this.#unsaved.keys()].filter((ms) => ms >= this.oldestMs(stamped.nowMs));
    for (const startMs of new Set(kept.map((ms) => periodStartMs(ms, this.shape.pageMs)))) {
      const page = this.page(startMs);
      dropSmallRoles(page.columns);
      write("series", this.#numberOf(startMs), JSON.stringify(page));
    }
    this.#unsaved.clear();
  }

  #numberOf(startMs: number): number {
    const { first, pageMs, keptMs } = this.shape;
    return first + ((startMs / pageMs) % (Math.ceil(keptMs / pageMs) + 1));
  }
}
