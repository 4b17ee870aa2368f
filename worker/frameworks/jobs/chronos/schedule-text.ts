/** A schedule as Chronos shows it: the repetitions that are left, from the next due time. */

import { DAY_MS } from "../../../std/periods.ts";
import type { JobRow } from "../core/rows.ts";
import { countUntil, parseInterval } from "../model/interval.ts";
import { lastDueMs, nextDueMs, scheduleText, timetableOf } from "../model/schedule.ts";
import { END_OF_TIME_MS, type Zone, zonedText } from "../model/zone.ts";
import type { Standing } from "./schema.ts";

/** Clients cannot read a cron expression, so it shows as the interval of its next two times. */
export function shownSchedule(row: JobRow, dueMs = row.nextDueMs): string {
  const { schedule } = row.rules;
  const never = `R0/${startText(0, row.createdMs)}/PT24H`;
  if (schedule === undefined) return never;
  const table = timetableOf(schedule);
  if ("cron" in table) {
    if (dueMs === undefined) return never;
    const gapMs = (nextDueMs(schedule, dueMs) ?? dueMs + DAY_MS) - dueMs;
    const period = gapMs % DAY_MS === 0 ? `P${gapMs / DAY_MS}D` : `PT${gapMs / 1_000}S`;
    return `R/${startText(table.zone, dueMs)}/${period}`;
  }
  const left = dueMs === undefined ? 0 : table.repetitions - countUntil(table, dueMs - 1);
  const startMs = dueMs ?? lastDueMs(schedule, END_OF_TIME_MS) ?? table.startMs;
  const period = scheduleText(schedule).split("/").at(-1);
  return `R${Number.isFinite(left) ? left : ""}/${startText(table.zone, startMs)}/${period}`;
}

/**
 * Whether a client sends back what it was shown, now or earlier. The stored start must then stay:
 * from a shown 28 February, a job of the 31st would never return to its day.
 */
export function wasShown(row: JobRow, { schedule: text, scheduleTimeZone }: Standing): boolean {
  const { schedule, parents } = row.rules;
  if (parents || scheduleTimeZone !== (schedule?.zone ?? "")) return false;
  if (text === shownSchedule(row)) return true;
  const given = parseInterval(text);
  if (!given.ok || schedule === undefined) return false;
  const { startMs } = given.value;
  const hasPassed = startMs < (row.nextDueMs ?? END_OF_TIME_MS);
  return hasPassed && text === shownSchedule(row, nextDueMs(schedule, startMs - 1));
}

/** Whether it had due times, and all have passed. */
export function isUsedUp({ rules: { schedule }, nextDueMs: dueMs }: JobRow): boolean {
  return dueMs === undefined && schedule !== undefined && nextDueMs(schedule, -1) !== undefined;
}

function startText(zone: Zone, timeMs: number): string {
  return zonedText(zone, timeMs).replace("+00:00", "Z");
}
