/** A job may start whenever the clock of its zone shows one of its allowed hours. */

import type { Job } from "../../../protocol/jobs/job.ts";
import { assert } from "../../../std/assert.ts";
import { DAY_MS } from "../../../std/periods.ts";
import { timetableOf } from "./schedule.ts";
import { nextWallMs } from "./wall-times.ts";
import { blockAt, offsetAtMs } from "./zone.ts";

/** The first time at or after `atMs` at which a run may start. */
export function nextAllowedMs(
  { allowedHours, schedule }: Pick<Job, "allowedHours" | "schedule">,
  atMs: number,
): number {
  if (allowedHours === undefined) return atMs;
  const zone = allowedHours.zone ?? (schedule ? timetableOf(schedule).zone : 0);
  const days = timetableOf({ cron: midnightsOf(allowedHours.days) });
  assert("cron" in days, "allowed days are a cron expression");
  const [opensMs, toMs] = [sinceMidnightMs(allowedHours.from), sinceMidnightMs(allowedHours.to)];
  const closesMs = toMs > opensMs ? toMs : toMs + DAY_MS;
  for (let fromMs = atMs; ;) {
    const offsetMs = offsetAtMs(zone, fromMs);
    const dayMs = nextWallMs(days.cron, fromMs + offsetMs - closesMs + 1);
    const allowedMs = Math.max(fromMs, dayMs + opensMs - offsetMs);
    const { changeMs, endMs } = blockAt(zone, fromMs);
    fromMs = fromMs < changeMs ? changeMs : endMs;
    // The offset holds only up to there.
    if (allowedMs < fromMs) return allowedMs;
  }
}

export function midnightsOf(weekdays = "*"): string {
  return `0 0 0 * * ${weekdays}`;
}

function sinceMidnightMs(time: string): number {
  return Date.parse(`1970-01-01T${time}Z`);
}
