/** Creates and replaces jobs. What Chronos' fields cannot express stays as it is stored. */

import { defaultRoleOf } from "../../../api/authorizer.ts";
import type { Job } from "../../../protocol/jobs/job.ts";
import { isObject } from "../../../protocol/wire/descriptor.ts";
import { isSameJson, withoutUndefined } from "../../../std/plain-json.ts";
import { bodyOf, refuse } from "../../route.ts";
import { checked } from "../../task/refusal.ts";
import { taskWarnings, unknownFieldWarnings, warningHeader } from "../../task/warnings.ts";
import type { JobsContext } from "../api/asking.ts";
import type { Counters, JobRow } from "../core/rows.ts";
import { findJob } from "../core/selectors.ts";
import { parseJob } from "../model/definition.ts";
import { sizeProblems } from "../model/job-rules.ts";
import { change, read, valid } from "./asking.ts";
import { hasHiddenParts } from "./container.ts";
import { wasShown } from "./schedule-text.ts";
import { type Settings, type Standing, settingsSchema, standingSchema } from "./schema.ts";
import { modelFields, remembering, settingsOf } from "./settings.ts";

type Trigger = Pick<Job, "schedule" | "parents">;
type TriggerReader = (given: Standing, row: JobRow | undefined) => Trigger;

const ONCE_NOW = "R1//PT24H";

export function saveScheduled(asking: JobsContext): Promise<Response> {
  return save(asking, (given, row) => {
    if (given.parents.length > 0) refuse(400, "Send a job with parents to /scheduler/dependency.");
    if (row && wasShown(row, given)) return { schedule: row.rules.schedule };
    const zone = given.scheduleTimeZone || undefined;
    return { schedule: { interval: given.schedule || ONCE_NOW, zone } };
  });
}

export function saveDependent(asking: JobsContext): Promise<Response> {
  return save(asking, ({ parents }, row) => {
    // The status is Chronos'.
    if (parents.length === 0 && row?.rules.parents?.length !== 0) {
      refuse(500, "The job has no parents. Send a job with a schedule to /scheduler/iso8601.");
    }
    return { parents: [...new Set(parents)] };
  });
}

async function save(asking: JobsContext, triggerOf: TriggerReader): Promise<Response> {
  const document = await bodyOf(asking);
  const [settings, standing] = [read(settingsSchema, document), read(standingSchema, document)];
  const { env: visit } = asking;
  const find = (name: string) => findJob(visit.state(), visit.caller, name);
  const found = find(settings.name);
  const row = found.ok ? found.value : undefined;
  const before = row && visit.state().definitionOf(row.name);
  if (!before && settings.uris.length > 0 && settings.fetch.length > 0) {
    refuse(400, "A new job may have either 'uris' or 'fetch', not both.");
  }
  const { schedule, parents } = triggerOf(standing, row);
  const fields = before
    ? replacing(before, settings, { parents })
    : { ...modelFields(settings, { parents }), role: defaultRoleOf(visit.caller) };
  // Here an empty start always means now, so the model must not take the stored one for it.
  const known = isSameJson(schedule, before?.schedule) ? before : undefined;
  const parsed = valid(parseJob({ ...fields, schedule, parents }, visit.nowMs(), known));
  const unknown = before && parents?.find((name) => !find(name).ok);
  if (unknown) refuse(400, `The parent job '${unknown}' does not exist.`);
  const job = remembering(parsed, settings);
  valid(checked(job, sizeProblems(job)));
  const counters = countersOf(standing);
  const response = change(asking, { type: "SAVE", job, paused: standing.disabled, counters });
  const unknownFields = unknownFieldWarnings(document, { ...settings, ...standing }, []);
  const warning = warningHeader([...unknownFields, ...taskWarnings(job)]);
  if (warning !== undefined) response.headers.set("Warning", warning);
  return response;
}

/** Changes only the fields in which `settings` differ from what the client was shown. */
function replacing(before: Job, settings: Settings, trigger: Trigger): Record<string, unknown> {
  // Reading gives both sides the same defaults, such as that for a disk of 0.
  const shown = modelFields(read(settingsSchema, settingsOf(before)), before);
  const changes = Object.fromEntries(
    Object.entries(modelFields(settings, trigger)).filter(
      ([key, value]) => !isSameJson(value, shown[key]),
    ),
  );
  if ("container" in changes && hasHiddenParts(before)) {
    refuse(
      400,
      "The container has settings that the Chronos API cannot express. Change the job with `rimrock job create`.",
    );
  }
  if (isObject(changes.env)) {
    const secrets = Object.entries(before.env).filter(([, value]) => typeof value !== "string");
    changes.env = { ...Object.fromEntries(secrets), ...changes.env };
  }
  return { ...before, ...changes };
}

function countersOf(given: Standing): Partial<Counters> {
  const { successCount, errorCount, errorsSinceLastSuccess, lastSuccess, lastError } = given;
  const msOf = (time: string) => (time === "" ? undefined : Date.parse(time));
  return {
    ...withoutUndefined({ successCount, errorCount, errorsSinceLastSuccess }),
    ...(lastSuccess !== undefined && { lastSuccessMs: msOf(lastSuccess) }),
    ...(lastError !== undefined && { lastErrorMs: msOf(lastError) }),
  };
}
