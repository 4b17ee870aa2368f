/**
 * Time zones. A wall time is what a clock in the zone shows, counted like milliseconds in UTC.
 * `Intl` knows the offsets but is slow, so it is asked once for each block of days.
 */

import { DAY_MS, MINUTE_MS, periodStartMs } from "../../../std/periods.ts";
import { Recent } from "../../../std/recent.ts";

/** A name of the tz database, or a fixed offset in ms. */
export type Zone = string | number;

/** Later years have five digits. Nothing is due from then on. */
export const END_OF_TIME_MS = Date.UTC(9999, 11, 30);

/** No zone has changed its clocks twice within six days since 1970. */
const BLOCK_MS = 4 * DAY_MS;

/** Some days, and the clock change in them or on the day before. */
interface Block {
  readonly endMs: number;
  /** `endMs` if there is none. */
  readonly changeMs: number;
  readonly oldOffsetMs: number;
  readonly newOffsetMs: number;
}

const formats = new Recent<string, Intl.DateTimeFormat>(32);
const blocks = new Recent<string, Block>(4_096);

export function isZoneName(name: string): boolean {
  try {
    // Only some runtimes take offsets as names.
    return /^[a-z]/i.test(name) && formatOf(name) !== undefined;
  } catch (error) {
    if (error instanceof RangeError) return false;
    throw error;
  }
}

export function blockAt(zone: Zone, timeMs: number): Block {
  if (typeof zone === "number") {
    const endMs = Number.POSITIVE_INFINITY;
    return { endMs, changeMs: endMs, oldOffsetMs: zone, newOffsetMs: zone };
  }
  const index = Math.floor(timeMs / BLOCK_MS);
  return blocks.of(`${zone} ${index}`, () => readBlock(zone, index * BLOCK_MS));
}

export function offsetAtMs(zone: Zone, timeMs: number): number {
  const { changeMs, oldOffsetMs, newOffsetMs } = blockAt(zone, timeMs);
  return timeMs < changeMs ? oldOffsetMs : newOffsetMs;
}

/** A repeated wall time is its first occurrence. A skipped one moves on by the gap's length. */
export function instantMs(zone: Zone, wallMs: number): number {
  const shows = (timeMs: number) => timeMs + offsetAtMs(zone, timeMs) === wallMs;
  const byOldMs = wallMs - offsetAtMs(zone, wallMs - DAY_MS);
  if (shows(byOldMs)) return byOldMs;
  const byNewMs = wallMs - offsetAtMs(zone, wallMs + DAY_MS);
  return shows(byNewMs) ? byNewMs : byOldMs;
}

/** `2026-02-01T05:00:00.000+01:00`, also for an offset of 0. */
export function zonedText(zone: Zone, timeMs: number): string {
  const offsetMs = offsetAtMs(zone, timeMs);
  const offset = new Date(Math.abs(offsetMs)).toISOString().slice(11, 16);
  return new Date(timeMs + offsetMs)
    .toISOString()
    .replace("Z", (offsetMs < 0 ? "-" : "+") + offset);
}

/** Reads the end of `text`: `+01`, `-0330`, `+05:45`. Anything else is 0. */
export function parseOffsetMs(text: string): number {
  const [, sign, hours = 0, minutes = 0] = /([-+])(\d\d):?(\d\d)?(:\d\d)?$/.exec(text) ?? [];
  return (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * MINUTE_MS;
}

/** `month` counts from 0, and may run over into other years. */
export function daysInMonth(year: number, month: number): number {
  return (Date.UTC(year, month + 1) - Date.UTC(year, month)) / DAY_MS;
}

function readBlock(zone: string, startMs: number): Block {
  const read = (timeMs: number) => parseOffsetMs(formatOf(zone).format(timeMs));
  const endMs = startMs + BLOCK_MS;
  let [beforeMs, changeMs] = [startMs - DAY_MS, endMs];
  const [oldOffsetMs, newOffsetMs] = [read(beforeMs), read(endMs)];
  while (oldOffsetMs !== newOffsetMs && changeMs - beforeMs > MINUTE_MS) {
    const middleMs = periodStartMs((beforeMs + changeMs) / 2, MINUTE_MS);
    if (read(middleMs) === oldOffsetMs) beforeMs = middleMs;
    else changeMs = middleMs;
  }
  return { endMs, changeMs, oldOffsetMs, newOffsetMs };
}

function formatOf(timeZone: string): Intl.DateTimeFormat {
  return formats.of(
    timeZone,
    () => new Intl.DateTimeFormat("en-US", { timeZone, timeZoneName: "longOffset" }),
  );
}
