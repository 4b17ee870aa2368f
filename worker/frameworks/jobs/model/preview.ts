/** A schedule read back to the person who is about to save it. */

import cronstrue from "cronstrue";
import type { PreviewedTime, Schedule, SchedulePreview } from "../../../protocol/jobs/job.ts";
import { DAY_MS, HOUR_MS, MINUTE_MS } from "../../../std/periods.ts";
import { formatCount, formatSpan } from "../../../std/readable.ts";
import { type Cron, LAST_DAY } from "./cron.ts";
import { type Interval, meanLengthMs } from "./interval.ts";
import { firstDueMs, nextDueMs, type Timetable, timetableOf } from "./schedule.ts";
import { nextWallMs } from "./wall-times.ts";
import { daysInMonth, offsetAtMs, type Zone, zonedText } from "./zone.ts";

const TIMES_SHOWN = 5;
const FREQUENT_PER_HOUR = 60;
const COMMON_YEAR = 2001;

export function previewOf(schedule: Schedule, nowMs: number, times = TIMES_SHOWN): SchedulePreview {
  const table = timetableOf(schedule);
  const next: PreviewedTime[] = [];
  let [beforeMs, dueMs] = [nowMs, firstDueMs({ schedule }, nowMs)];
  while (dueMs !== undefined) {
    const clockChange = affected(table, dueMs) ?? changeBetween(table.zone, beforeMs, dueMs);
    const time = new Date(dueMs).toISOString();
    next.push({ time, local: localText(table.zone, dueMs), ...(clockChange && { clockChange }) });
    [beforeMs, dueMs] = [dueMs, next.length < times ? nextDueMs(schedule, dueMs) : undefined];
  }
  const perHour =
    "cron" in table
      ? table.cron.minutes.length * table.cron.seconds.length
      : Math.min(table.repetitions, Math.ceil(HOUR_MS / meanLengthMs(table.period)));
  const warnings = [
    ...zoneWarnings(table.zone),
    ...("cron" in table ? cronWarnings(table.cron) : intervalWarnings(table)),
  ];
  return {
    words: wordsOf(schedule),
    next,
    perHour,
    frequent: perHour > FREQUENT_PER_HOUR,
    warnings,
  };
}

export function wordsOf(schedule: Schedule): string {
  const table = timetableOf(schedule);
  if ("cron" in table) return `${cronWords(table.cron)} (${schedule.zone ?? "UTC"})`;
  return intervalWords(table) + (schedule.zone ? ` (${schedule.zone})` : "");
}

function cronWords({ text, matchesEitherDay, hasFixedTimes }: Cron): string {
  const words = cronstrue.toString(text, {
    use24HourTimeFormat: true,
    logicalAndDayFields: !matchesEitherDay,
  });
  return hasFixedTimes && text.endsWith(" * * *") ? `${words}, every day` : words;
}

function intervalWords({ repetitions, startMs, period, zone }: Interval): string {
  const start = localText(zone, startMs);
  if (repetitions <= 1) return repetitions === 0 ? "Never" : `Once, on ${start}`;
  const every = Object.entries({
    month: period.months,
    day: period.days,
    hour: Math.floor(period.ms / HOUR_MS),
    minute: Math.floor((period.ms % HOUR_MS) / MINUTE_MS),
    second: (period.ms % MINUTE_MS) / 1_000,
  })
    .flatMap(([unit, count]) => (count === 0 ? [] : formatCount(count, unit)))
    .join(" ");
  const times = Number.isFinite(repetitions) ? `, ${formatCount(repetitions, "time")}` : "";
  return `Every ${every.replace(/^1 (?=\w+$)/, "")} from ${start}${times}`;
}

function localText(zone: Zone, timeMs: number): string {
  const weekday = new Date(timeMs + offsetAtMs(zone, timeMs)).toUTCString().slice(0, 3);
  return `${weekday} ${zonedText(zone, timeMs).replace(/T|\.\d+/g, " ")}`;
}

/** A sentence if the wall time that was asked for is skipped or repeated. */
function affected(table: Timetable, dueMs: number): string | undefined {
  const offset = (timeMs: number) => offsetAtMs(table.zone, timeMs);
  const oldOffsetMs = offset(dueMs - DAY_MS);
  const stepMs = offset(dueMs + DAY_MS) - oldOffsetMs;
  if (offset(dueMs - stepMs) === offset(dueMs) || !isFixedTime(table, dueMs + oldOffsetMs)) {
    return undefined;
  }
  const asked = zonedText(oldOffsetMs, dueMs).slice(11, 16);
  return stepMs > 0
    ? `Daylight saving time skips ${asked} on this day, so the run starts ${formatSpan(stepMs)} later.`
    : `Daylight saving time makes ${asked} occur twice on this day; the job runs only the first time.`;
}

function isFixedTime(table: Timetable, wallMs: number): boolean {
  if ("cron" in table) return table.cron.hasFixedTimes && nextWallMs(table.cron, wallMs) === wallMs;
  return table.period.ms === 0 && (wallMs - table.startWallMs) % DAY_MS === 0;
}

function changeBetween(zone: Zone, beforeMs: number, dueMs: number): string | undefined {
  const stepMs = offsetAtMs(zone, dueMs) - offsetAtMs(zone, Math.min(beforeMs, dueMs));
  if (stepMs === 0) return undefined;
  const direction = stepMs > 0 ? "forward" : "back";
  return `The clocks go ${direction} by ${formatSpan(Math.abs(stepMs))} before this run.`;
}

function* zoneWarnings(zone: Zone): Iterable<string> {
  if (typeof zone !== "string" || !/^(?!UTC|GMT)[a-z]{3}$/i.test(zone)) return;
  const { timeZone } = new Intl.DateTimeFormat("en-US", { timeZone: zone }).resolvedOptions();
  yield `The time zone abbreviation ${zone} is interpreted as ${timeZone}. Use a name like Europe/London to avoid ambiguity.`;
}

function* cronWarnings({ text, matchesEitherDay, days, months }: Cron): Iterable<string> {
  const [first = 1] = days;
  if (matchesEitherDay) {
    yield "The job runs when either the day of the month or the day of the week matches.";
  } else if (
    first !== LAST_DAY &&
    months.some((each) => daysInMonth(COMMON_YEAR, each - 1) < first)
  ) {
    yield `The schedule skips months that have no day ${first}. Use L for the last day of the month.`;
  }
  const [hour = "", ...others] = text.split(" ").slice(0, -3).reverse();
  const isUneven = (field: string, size: number) => size % Number(field.split("*/")[1] ?? 1) > 0;
  if (isUneven(hour, 24) || others.some((field) => isUneven(field, 60))) {
    yield "The cron step (*/N) restarts at 0 every minute, hour or day, so runs are unevenly spaced. " +
      "For even spacing, use an interval like R//PT7M (every 7 minutes).";
  }
}

function* intervalWarnings({ zone, period, repetitions }: Interval): Iterable<string> {
  if (repetitions <= 1 || period.ms % DAY_MS !== 0) return;
  if (typeof zone === "number" && zone !== 0) {
    yield "A fixed UTC offset ignores daylight saving time. Specify a time zone to keep the same local time.";
  } else if (typeof zone === "string" && zone !== "UTC" && period.ms > 0) {
    yield "A period in hours ignores daylight saving time. Use a period in days, like P1D, to keep the same local time.";
  }
}
