/** The wall times that a cron expression matches. Knows no zones: each day has 24 hours. */

import { DAY_MS, HOUR_MS, MINUTE_MS, periodStartMs } from "../../../std/periods.ts";
import { type Cron, LAST_DAY, LAST_WEEK, nthWeekday } from "./cron.ts";
import { daysInMonth } from "./zone.ts";

/** The rarest day is 29 February on one weekday, with 40 years between two around 2100. */
export const LONGEST_GAP_MS = 41 * 365 * DAY_MS;

/** The first at or after `fromMs`. Infinite if the expression matches no day. */
export function nextWallMs(cron: Cron, fromMs: number): number {
  const todayMs = periodStartMs(fromMs, DAY_MS);
  const passed = countBefore(cron, fromMs - todayMs);
  if (passed < countPerDay(cron) && matchesDay(cron, todayMs)) {
    return todayMs + timeOfDayMs(cron, passed);
  }
  for (let dayMs = todayMs + DAY_MS; dayMs < fromMs + LONGEST_GAP_MS; ) {
    if (matchesDay(cron, dayMs)) return dayMs + timeOfDayMs(cron, 0);
    const date = new Date(dayMs);
    const month = date.getUTCMonth() + 1;
    dayMs = cron.months.includes(month) ? dayMs + DAY_MS : date.setUTCMonth(month, 1);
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
  const [month, day, weekday] = [date.getUTCMonth(), date.getUTCDate(), date.getUTCDay()];
  if (!cron.months.includes(month + 1)) return false;
  const daysLeft = () => daysInMonth(date.getUTCFullYear(), month) - day;
  const byDay = cron.days.includes(day) || (cron.days.includes(LAST_DAY) && daysLeft() === 0);
  const byWeekday =
    cron.weekdays.includes(weekday) ||
    cron.weekdays.includes(nthWeekday(weekday, Math.ceil(day / 7))) ||
    (cron.weekdays.includes(nthWeekday(weekday, LAST_WEEK)) && daysLeft() < 7);
  return cron.matchesEitherDay ? byDay || byWeekday : byDay && byWeekday;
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
