/**
 * The due times of a cron expression in a zone. A fixed time that a clock change skips is due later
 * by the length of the gap, and one that it repeats is due the first time. Other expressions are
 * due whenever the clock shows a match.
 */

import { DAY_MS } from "../../../std/periods.ts";
import type { Cron } from "./cron.ts";
import { countWallTimes, LONGEST_GAP_MS, nextWallMs } from "./wall-times.ts";
import { blockAt, END_OF_TIME_MS, type Zone } from "./zone.ts";

export interface ZonedCron {
  readonly cron: Cron;
  readonly zone: Zone;
}

/** Until `endMs`, a time is due if it matches with one of these offsets. */
interface Stretch {
  readonly endMs: number;
  readonly offsetsMs: readonly number[];
}

/** Infinite if there is none. */
export function nextCronMs(zoned: ZonedCron, afterMs: number): number {
  const limitMs = Math.min(afterMs + LONGEST_GAP_MS, END_OF_TIME_MS);
  for (let fromMs = Math.floor(afterMs) + 1; fromMs < limitMs;) {
    const { endMs, offsetsMs } = stretchAt(zoned, fromMs);
    const dueMs = Math.min(...offsetsMs.map((ms) => nextWallMs(zoned.cron, fromMs + ms) - ms));
    if (dueMs < endMs || endMs >= limitMs) return dueMs;
    // Every offset is less than a day, so this jump passes no due time.
    fromMs = Math.max(endMs, nextWallMs(zoned.cron, endMs - DAY_MS) - DAY_MS);
  }
  return Number.POSITIVE_INFINITY;
}

export function lastCronMs(zoned: ZonedCron, untilMs: number): number | undefined {
  let backMs = 1_000;
  while (nextCronMs(zoned, untilMs - backMs) > untilMs) {
    if (backMs > LONGEST_GAP_MS) return undefined;
    backMs *= 16;
  }
  // The answer stays between these two.
  let [dueMs, highMs] = [nextCronMs(zoned, untilMs - backMs), untilMs];
  while (nextCronMs(zoned, dueMs) <= untilMs) {
    const middleMs = Math.floor((dueMs + highMs) / 2);
    const laterMs = nextCronMs(zoned, middleMs);
    if (laterMs <= untilMs) dueMs = laterMs;
    else highMs = middleMs;
  }
  return dueMs;
}

export function countCron(zoned: ZonedCron, afterMs: number, untilMs: number): number {
  let count = 0;
  for (let fromMs = Math.floor(afterMs) + 1; fromMs <= untilMs;) {
    const { endMs, offsetsMs } = stretchAt(zoned, fromMs);
    const toMs = Math.min(endMs, Math.floor(untilMs) + 1);
    const [offsetMs, otherMs] = offsetsMs;
    if (otherMs !== undefined) {
      // A moved time may fall on a regular one, and the two are one due time.
      for (let ms = nextCronMs(zoned, fromMs - 1); ms < toMs; ms = nextCronMs(zoned, ms)) count++;
    } else if (offsetMs !== undefined) {
      count += countWallTimes(zoned.cron, fromMs + offsetMs, toMs + offsetMs);
    }
    fromMs = toMs;
  }
  return count;
}

function stretchAt({ cron, zone }: ZonedCron, timeMs: number): Stretch {
  const { endMs, changeMs, oldOffsetMs, newOffsetMs } = blockAt(zone, timeMs);
  if (timeMs < changeMs) return { endMs: changeMs, offsetsMs: [oldOffsetMs] };
  const settledMs = changeMs + Math.abs(newOffsetMs - oldOffsetMs);
  if (timeMs >= settledMs || !cron.hasFixedTimes) return { endMs, offsetsMs: [newOffsetMs] };
  const offsetsMs = newOffsetMs > oldOffsetMs ? [oldOffsetMs, newOffsetMs] : [];
  return { endMs: settledMs, offsetsMs };
}
