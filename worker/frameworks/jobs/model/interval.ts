/**
 * ISO 8601 repeating intervals. Due time k is the start plus k periods, so a short month or a clock
 * change moves only the due time that it hits.
 */

import { DAY_MS, HOUR_MS, MINUTE_MS } from "../../../std/periods.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { daysInMonth, instantMs, offsetAtMs, parseOffsetMs, type Zone } from "./zone.ts";

/** Months and days follow the calendar; `ms` is elapsed time. */
export interface Period {
  readonly months: number;
  readonly days: number;
  readonly ms: number;
}

export interface Interval {
  /** May be infinite. */
  readonly repetitions: number;
  readonly startWallMs: number;
  readonly startMs: number;
  readonly period: Period;
  readonly zone: Zone;
}

const MEAN_MONTH_MS = (365.2425 / 12) * DAY_MS;
const PERIOD_YEARS_MAX = 10_000;
const START =
  /^(\d{4})-?(\d\d)-?(\d\d)(?:T(\d\d)(?::?(\d\d)(?::?(\d\d)(?:[.,](\d+))?)?)?(Z|[-+](?:[01]\d)(?::?[0-5]\d)?)?)?$/;
const PERIOD =
  /^P(?:(\d+)Y)?(?:(\d+)M)?(?:(\d+)W)?(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d{1,3})?)S)?)?$/;

export function parseInterval(text: string, zoneName?: string): Result<Interval, string> {
  const [, count, startText = "", periodText = ""] =
    /^R(\d{0,15})\/([^/]*)\/(P.*)$/.exec(text) ?? [];
  if (count === undefined) return err("must be R[n]/start/period, like R/2030-01-31T02:30:00Z/P1D");
  const repetitions = count === "" ? Number.POSITIVE_INFINITY : Number(count);
  const period = parsePeriod(periodText);
  if (period === undefined) return err("must end with a period like P1M, P1D, PT12H or PT90M");
  if (repetitions > 1 && meanLengthMs(period) < 1_000) {
    return err("must have a period of at least one second, unless it begins with R1");
  }
  const start = parseStart(startText, zoneName);
  if (start === undefined) return err("must have a valid start time, like 2030-01-31T02:30:00Z");
  if (start.startMs < 0) return err("must not start before 1970");
  return ok({ repetitions, period, ...start });
}

export function parsePeriod(text: string): Period | undefined {
  const match = PERIOD.exec(text);
  if (match === null) return undefined;
  const [, years = 0, months = 0, weeks = 0, days = 0, hours = 0, minutes = 0, seconds = 0] = match;
  const period = {
    months: +years * 12 + +months,
    days: +weeks * 7 + +days,
    ms: +hours * HOUR_MS + +minutes * MINUTE_MS + Math.round(+seconds * 1_000),
  };
  return meanLengthMs(period) > PERIOD_YEARS_MAX * 12 * MEAN_MONTH_MS ? undefined : period;
}

export function meanLengthMs({ months, days, ms }: Period): number {
  return months * MEAN_MONTH_MS + days * DAY_MS + ms;
}

/** `index` counts from 0. Infinite after the last repetition. */
export function nthDueMs(interval: Interval, index: number): number {
  const { repetitions, startMs, period, zone } = interval;
  if (index >= repetitions) return Number.POSITIVE_INFINITY;
  const isMoved = index > 0 && period.months + period.days > 0;
  return (isMoved ? instantMs(zone, nthWallMs(interval, index)) : startMs) + index * period.ms;
}

/** How many due times lie at or before `untilMs`. */
export function countUntil(interval: Interval, untilMs: number): number {
  const { repetitions, startMs, period } = interval;
  if (untilMs < startMs) return 0;
  const estimate = Math.floor((untilMs - startMs) / Math.max(meanLengthMs(period), 1)) + 1;
  let count = Math.min(estimate, repetitions);
  while (count > 0 && nthDueMs(interval, count - 1) > untilMs) count--;
  while (nthDueMs(interval, count) <= untilMs) count++;
  return count;
}

function nthWallMs({ startWallMs, period }: Interval, index: number): number {
  const date = new Date(startWallMs);
  const month = date.getUTCMonth() + index * period.months;
  const day = Math.min(date.getUTCDate(), daysInMonth(date.getUTCFullYear(), month));
  return date.setUTCMonth(month, day) + index * period.days * DAY_MS;
}

function parseStart(text: string, zoneName: string | undefined) {
  // Chronos also reads fields of one digit.
  const padded = text.replace(/(?<=[-+T:])\d(?!\d)/g, "0$&");
  const [, year, month, day, hour = "00", minute = "00", second = "00", part = "", offset = "Z"] =
    START.exec(padded) ?? [];
  const wall = `${year}-${month}-${day}T${hour}:${minute}:${second}.${part.padEnd(3, "0").slice(0, 3)}Z`;
  const startWallMs = Date.parse(wall);
  // `Date` takes 30 February for a day in March.
  if (new Date(startWallMs).toJSON() !== wall) return undefined;
  const offsetMs = parseOffsetMs(offset);
  const zone = zoneName ?? offsetMs;
  // In a repeated hour, an offset says which of the two times is meant.
  const isExact = offset !== "Z" && offsetAtMs(zone, startWallMs - offsetMs) === offsetMs;
  const startMs = isExact ? startWallMs - offsetMs : instantMs(zone, startWallMs);
  return { startWallMs, startMs, zone };
}
