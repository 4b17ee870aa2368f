/** Reads a job's definition. Unknown fields are refused. */

import type { Job, Schedule } from "../../../protocol/jobs/job.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { err, type Result } from "../../../std/result.ts";
import { longForm, refusalAsWritten } from "../../task/long-form.ts";
import { checked, type Refusal } from "../../task/refusal.ts";
import { fields, parse } from "../../task/schema.ts";
import { withoutHeader } from "../../task/short-fields.ts";
import { jobProblems, scheduleProblems } from "./job-rules.ts";
import { JOB_DEFAULTS, jobSchema, scheduleSchema } from "./job-schema.ts";
import { nextDueMs } from "./schedule.ts";
import { zonedText } from "./zone.ts";

/** `before` is the stored job of that name. */
export function parseJob(document: unknown, nowMs: number, before?: Job): Result<Job, Refusal> {
  const plain = withoutHeader(document, "job");
  const long = plain.ok ? longForm(plain.value, "job") : plain;
  const job = long.ok ? parseLongForm(long.value, nowMs, before) : long;
  return job.ok ? job : err(refusalAsWritten(document, job.error));
}

function parseLongForm(document: unknown, nowMs: number, before?: Job): Result<Job, Refusal> {
  const parsed = parse(jobSchema, document, "RIMROCK");
  if (!parsed.ok) return parsed;
  const { name, schedule, ...rest } = parsed.value;
  const job: Job = {
    name,
    ...JOB_DEFAULTS,
    ...rest,
    ...(schedule && { schedule: anchored(schedule, nowMs, before?.schedule) }),
  };
  // What Chronos' API was sent describes the job only until the job is changed here.
  const isUnchanged =
    before?.chronos &&
    isSameJson(job, { ...before, chronos: { ...before.chronos, sent: undefined } });
  return checked(isUnchanged ? before : job, jobProblems(job, nowMs, before));
}

export function parseSchedule(document: unknown, nowMs: number): Result<Schedule, Refusal> {
  const parsed = parse(fields({ schedule: scheduleSchema }), { schedule: document }, "RIMROCK");
  if (!parsed.ok) return parsed;
  const schedule = anchored(parsed.value.schedule, nowMs);
  return checked(schedule, scheduleProblems({ schedule }, nowMs));
}

/** Fills in an empty start. Saving the same file again does not restart a running interval. */
function anchored(schedule: Schedule, nowMs: number, before?: Schedule): Schedule {
  if ("cron" in schedule) return schedule;
  if (before !== undefined && "interval" in before && nextDueMs(before, nowMs) !== undefined) {
    const interval = before.interval.replace(/\/.*\//, "//");
    if (isSameJson(schedule, { ...before, interval })) return before;
  }
  const start = () => `/${zonedText(schedule.zone ?? 0, nowMs)}/`;
  return { ...schedule, interval: schedule.interval.replace("//", start) };
}
