/** The due times of an accepted schedule. They depend on nothing but the schedule. */

import type { Job, Schedule } from "../../../protocol/jobs/job.ts";
import { assert } from "../../../std/assert.ts";
import { MINUTE_MS } from "../../../std/periods.ts";
import { Recent } from "../../../std/recent.ts";
import { ok, type Result } from "../../../std/result.ts";
import { parseCron } from "./cron.ts";
import { countCron, lastCronMs, nextCronMs, type ZonedCron } from "./cron-times.ts";
import { countUntil, type Interval, nthDueMs, parseInterval } from "./interval.ts";
import { END_OF_TIME_MS } from "./zone.ts";

export type Timetable = ZonedCron | Interval;

/** A start that a client computed as "now" has passed by the time that it is saved. */
const START_GRACE_MS = MINUTE_MS;

const timetables = new Recent<string, Result<Timetable, string>>(512);

/** The first due time after `afterMs`. */
export function nextDueMs(schedule: Schedule, afterMs: number): number | undefined {
  const table = timetableOf(schedule);
  const dueMs =
    "cron" in table ? nextCronMs(table, afterMs) : nthDueMs(table, countUntil(table, afterMs));
  return dueMs < END_OF_TIME_MS ? dueMs : undefined;
}

/** The last due time at or before `untilMs`. */
export function lastDueMs(schedule: Schedule, untilMs: number): number | undefined {
  const table = timetableOf(schedule);
  if ("cron" in table) return lastCronMs(table, untilMs);
  const count = countUntil(table, untilMs);
  return count === 0 ? undefined : nthDueMs(table, count - 1);
}

/** Counts the due times after `afterMs`, up to and including `untilMs`, without visiting them. */
export function countDue(schedule: Schedule, afterMs: number, untilMs: number): number {
  const table = timetableOf(schedule);
  if ("cron" in table) return countCron(table, afterMs, untilMs);
  return Math.max(0, countUntil(table, untilMs) - countUntil(table, afterMs));
}

/**
 * The first due time of a schedule that was saved at `savedMs`. It is in the past for an interval
 * that has just started, and for one from Chronos' API that started at any earlier time.
 */
export function firstDueMs(
  { schedule, chronos }: Pick<Job, "schedule" | "chronos">,
  savedMs: number,
): number | undefined {
  if (schedule === undefined) return undefined;
  const table = timetableOf(schedule);
  const catchesUp = "startMs" in table && (chronos || savedMs - table.startMs <= START_GRACE_MS);
  return (catchesUp ? lastDueMs(schedule, savedMs) : undefined) ?? nextDueMs(schedule, savedMs);
}

export function scheduleText(schedule: Schedule): string {
  return "cron" in schedule ? schedule.cron : schedule.interval;
}

export function timetableOf(schedule: Schedule): Timetable {
  const table = readTimetable(schedule);
  assert(table.ok, "an accepted schedule can be read");
  return table.value;
}

/** The zone must exist. */
export function readTimetable(schedule: Schedule): Result<Timetable, string> {
  const { zone } = schedule;
  return timetables.of(`${"cron" in schedule} ${zone} ${scheduleText(schedule)}`, () => {
    if ("interval" in schedule) return parseInterval(schedule.interval, zone);
    const cron = parseCron(schedule.cron);
    return cron.ok ? ok({ cron: cron.value, zone: zone ?? 0 }) : cron;
  });
}
