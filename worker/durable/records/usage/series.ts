/**
 * Keeps the cluster's resources over time. Steady levels need neither a turn nor a write: they
 * count from `untilMs` on. So a restart replaces the unsaved minutes with the levels that it loads.
 */

import type { SeriesStep } from "../../../protocol/records/series.ts";
import { DAY_MS, HOUR_MS, MINUTE_MS, type Span } from "../../../std/periods.ts";
import type { FollowedTurn, Follower, FollowerContext } from "../follower.ts";
import { Levels, movesLevels } from "./levels.ts";
import { SAVE_MS, SaveTime } from "./save-time.ts";
import { strandingsIn } from "./stranded.ts";
import type { Rates } from "./tally.ts";
import { Tier } from "./tier.ts";

const HEAD = 0;

interface Head {
  readonly beganMs: number;
  /** The tiers include the levels up to this time. */
  untilMs: number;
}

export class Series implements Follower {
  readonly tiers: { readonly [S in SeriesStep]: Tier };
  readonly levels: Levels;
  readonly head: Head;
  readonly #context: FollowerContext;
  readonly #saveTime = new SaveTime();

  constructor(context: FollowerContext) {
    const { cold } = context.state;
    const nowMs = context.ports.runtime.nowMs();
    const text = cold.get("series", HEAD);
    this.#context = context;
    this.head = text ? JSON.parse(text) : { beganMs: nowMs, untilMs: nowMs };
    this.levels = new Levels(context.state);
    this.tiers = {
      minute: new Tier(cold, {
        stepMs: MINUTE_MS,
        pageMs: HOUR_MS,
        keptMs: 25 * HOUR_MS,
        first: 100,
      }),
      hour: new Tier(cold, {
        stepMs: HOUR_MS,
        pageMs: 4 * DAY_MS,
        keptMs: 366 * DAY_MS,
        first: 200,
      }),
    };
    if (text === undefined) this.#saveTime.reset(0);
  }

  follow(turn: FollowedTurn): void {
    const { nowMs } = turn.stamped;
    const moves = turn.changes.filter(movesLevels);
    const isDue = (this.dueMs() ?? Number.POSITIVE_INFINITY) <= nowMs;
    if (moves.length === 0 && !isDue) return;
    const { untilMs } = this.head;
    this.accrue(
      nowMs > untilMs ? this.levels.rates() : [],
      { fromMs: untilMs, toMs: nowMs },
      nowMs,
    );
    this.head.untilMs = Math.max(untilMs, nowMs);
    for (const change of moves) this.levels.follow(change);
    this.levels.unavailable.follow(moves);
    for (const stranding of strandingsIn(this.#context.state, moves)) this.levels.strand(stranding);
    // Without this save, a restart would apply the new levels to the whole steady time before.
    if (isDue || nowMs - untilMs > SAVE_MS) this.#save(turn);
  }

  accrue(rates: Rates, span: Span, nowMs: number): void {
    this.#saveTime.changed(nowMs);
    if (rates.length > 0)
      for (const tier of Object.values(this.tiers)) tier.accrue(rates, span, nowMs);
  }

  dueMs(): number | undefined {
    return this.#saveTime.dueMs;
  }

  #save(turn: FollowedTurn): void {
    for (const tier of Object.values(this.tiers)) tier.save(turn);
    this.levels.roles.chooseLargest();
    turn.write("series", HEAD, JSON.stringify(this.head));
    // A restart does not find outstanding offers.
    const hasOffers = this.#context.state.tables.offer.size > 0;
    this.#saveTime.reset(hasOffers ? turn.stamped.nowMs + SAVE_MS : undefined);
  }
}
