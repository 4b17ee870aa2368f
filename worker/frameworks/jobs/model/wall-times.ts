/** The wall times that a cron expression matches. Knows no zones: each day has 24 hours. */

import { DAY_MS, HOUR_MS, MINUTE_MS, periodStartMs } from "../../../std/periods.ts";
import { type Cron, LAST_DAY, LAST_WEEK, nthWeekday } from "./cron.ts";
import { daysInMonth } from "./zone.ts";

/** The rarest day is 29 February on one weekday, with 40 years between two around 2100. */
const LONGEST_GAP_YEARS = 41;
export const LONGEST_GAP_MS = LONGEST_GAP_YEARS * 365 * DAY_MS;

/** A month's matches depend only on its length and its first weekday, so there are 28 kinds. */
const kindsOfMonths = new WeakMap<Cron, Map<number, number>>();

/** The first at or after `fromMs`. Infinite if the expression matches no day. */
export function nextWallMs(cron: Cron, fromMs: number): number {
  const todayMs = periodStartMs(fromMs, DAY_MS);
  const passed = countBefore(cron, fromMs - todayMs);
  if (passed < countPerDay(cron) && matchesDay(cron, todayMs)) {
    return todayMs + timeOfDayMs(cron, passed);
  }
  const date = new Date(todayMs + DAY_MS);
  const firstMonth = date.getUTCFullYear() * 12 + date.getUTCMonth();
  for (let at = firstMonth; at <= firstMonth + 12 * LONGEST_GAP_YEARS; at++) {
    if (!cron.months.includes((at % 12) + 1)) continue;
    const [year, month] = [Math.floor(at / 12), at % 12];
    const days = daysOfMonth(cron, year, month);
    const left = at === firstMonth ? days & (-1 << (date.getUTCDate() - 1)) : days;
    const day = 32 - Math.clz32(left & -left);
    if (left !== 0) return Date.UTC(year, month, day) + timeOfDayMs(cron, 0);
  }
  return Number.POSITIVE_INFINITY;
}

/** `toMs` is exclusive. Takes one step for each day. */
export function countWallTimes(cron: Cron, fromMs: number, toMs: number): number {
  let count = 0;
  for (let dayMs = periodStartMs(fromMs, DAY_MS); dayMs < toMs; dayMs += DAY_MS) {
    if (!matchesDay(cron, dayMs)) continue;
    count += countBefore(cron, toMs - dayMs) - countBefore(cron, fromMs - dayMs);
  }
  return count;
}

function matchesDay(cron: Cron, wallMs: number): boolean {
  const date = new Date(wallMs);
  if (!cron.months.includes(date.getUTCMonth() + 1)) return false;
  const days = daysOfMonth(cron, date.getUTCFullYear(), date.getUTCMonth());
  return (days & (1 << (date.getUTCDate() - 1))) !== 0;
}

/** The matching days as bits, with the first day as the lowest. `month` counts from 0. */
function daysOfMonth(cron: Cron, year: number, month: number): number {
  const length = daysInMonth(year, month);
  // The first day of 1970 was a Thursday.
  const firstWeekday = (((Date.UTC(year, month) / DAY_MS + 4) % 7) + 7) % 7;
  const kinds = kindsOfMonths.get(cron) ?? new Map<number, number>();
  let days = kinds.get(length * 7 + firstWeekday);
  if (days !== undefined) return days;
  days = 0;
  for (let day = 1; day <= length; day++) {
    const weekday = (firstWeekday + day - 1) % 7;
    const byDay = cron.days.includes(day) || (cron.days.includes(LAST_DAY) && day === length);
    const byWeekday =
      cron.weekdays.includes(weekday) ||
      cron.weekdays.includes(nthWeekday(weekday, Math.ceil(day / 7))) ||
      (cron.weekdays.includes(nthWeekday(weekday, LAST_WEEK)) && length - day < 7);
    if (cron.matchesEitherDay ? byDay || byWeekday : byDay && byWeekday) days |= 1 << (day - 1);
  }
  kindsOfMonths.set(cron, kinds.set(length * 7 + firstWeekday, days));
  return days;
}

function countPerDay({ hours, minutes, seconds }: Cron): number {
  return hours.length * minutes.length * seconds.length;
}

/** A day's times are numbered from 0, like a number whose digits are hour, minute and second. */
function timeOfDayMs({ hours, minutes, seconds }: Cron, index: number): number {
  const digit = (values: readonly number[], weight: number) =>
    values[Math.floor(index / weight) % values.length] ?? 0;
  return (
    digit(hours, minutes.length * seconds.length) * HOUR_MS +
    digit(minutes, seconds.length) * MINUTE_MS +
    digit(seconds, 1) * 1_000
  );
}

/** How many of a day's times lie before `sinceMidnightMs`. */
function countBefore(cron: Cron, sinceMidnightMs: number): number {
  let [low, high] = [0, countPerDay(cron)];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (timeOfDayMs(cron, middle) < sinceMidnightMs) low = middle + 1;
    else high = middle;
  }
  return low;
}
