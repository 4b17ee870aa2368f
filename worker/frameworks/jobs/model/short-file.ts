/** A stored job as a file that people would write, and that is saved without a change. */

import type { Job } from "../../../protocol/jobs/job.ts";
import { isObject } from "../../../protocol/wire/descriptor.ts";
import { TO_TEXT, toShortFields } from "../../task/short-form.ts";
import { type Document, shorten } from "../../task/shorten.ts";
import { parseJob } from "./definition.ts";

/** A job without a role gets that of whoever saves it, such as `defaultRole`. */
export function shortFile(job: Job, nowMs: number, defaultRole: string): Document {
  const read = (file: Document): unknown => {
    const roles = [...new Set(["*", defaultRole])];
    const results = roles.map((role) => parseJob({ role, ...file }, nowMs, job));
    return results.every(({ ok }) => ok) ? results : undefined;
  };
  const toText = [...TO_TEXT, withScheduleText];
  return shorten({ ...job }, { kind: "job", read, toShort: toShortFields(job), toText });
}

function withScheduleText(file: Document): Document {
  const { schedule } = file;
  return isObject(schedule) ? { ...file, schedule: schedule.cron ?? schedule.interval } : file;
}
