/** Saves jobs, all of a request or none, and shows beforehand when they would run. */

import { defaultRoleOf } from "../../../api/authorizer.ts";
import { truth } from "../../../api/parameters.ts";
import type { SavedJob, SavedJobs } from "../../../protocol/jobs/answers.ts";
import type { Job, SchedulePreview } from "../../../protocol/jobs/job.ts";
import { ID_BYTES } from "../../../protocol/limits.ts";
import { isObject } from "../../../protocol/wire/descriptor.ts";
import { definitionChanges, PLAN_DIFFS } from "../../../sdk/definition-changes.ts";
import { cutText } from "../../../std/cut-text.ts";
import { KnownSecrets } from "../../fit/secrets.ts";
import { bodyOf, granted, parametersOf, refuse, valid } from "../../route.ts";
import { secretNamesOf } from "../../task/secrets.ts";
import { taskWarnings } from "../../task/warnings.ts";
import { saveProblem } from "../core/save-rules.ts";
import { findJob } from "../core/selectors.ts";
import { parseJob, parseSchedule } from "../model/definition.ts";
import { previewOf } from "../model/preview.ts";
import type { Asking, JobsVisit } from "./asking.ts";
import { misfitsOf } from "./misfits.ts";
import { whenInWords } from "./shapes.ts";

export const SAVED_MAX = 1_000;
const PREVIEWS_AT_ONCE = 50;
/** Later jobs of a request show only their next time. Each time costs lookups in its zone. */
export const FULL_PREVIEWS = 100;

export async function preview(asking: Asking<"POST /jobs/preview">): Promise<SchedulePreview> {
  parametersOf(asking, {});
  const document = await bodyOf(asking);
  const nowMs = asking.env.nowMs();
  return previewOf(valid(parseSchedule(document, nowMs), "The schedule"), nowMs);
}

export async function save(asking: Asking<"POST /jobs">): Promise<SavedJobs> {
  const { env: visit } = asking;
  const how = parametersOf(asking, { plan: truth, anyway: truth, paused: truth });
  const documents = [await bodyOf(asking)].flat();
  if (documents.length === 0 || documents.length > SAVED_MAX)
    refuse(422, `Send one job, or a list of 1 to ${SAVED_MAX} jobs.`);
  const sent = readJobs(visit, documents);
  const [{ misfits, unchecked }, secrets] = await Promise.all([
    misfitsOf(visit, sent),
    KnownSecrets.read(visit, sent.flatMap(secretNamesOf)),
  ]);
  // The stored jobs and the time have moved on while the master answered.
  const jobs = readJobs(visit, documents);
  const shown = jobs.map((job) => {
    const saved = savedJob(visit, job, how);
    const missing = saved.action === "none" ? undefined : secrets.missing(secretNamesOf(job));
    return { ...saved, misfit: misfits.get(job.name), warnings: warningsOf(job, saved, missing) };
  });
  if (how.plan) return { jobs: await withPreviews(visit, shown, jobs), unchecked };
  const unfit = shown.find(({ misfit }) => misfit);
  if (unfit && !how.anyway)
    refuse(
      422,
      `The job '${unfit.name}' cannot run. ${unfit.misfit} To save the job anyway, use --anyway (API: anyway=true).`,
    );
  // An unchanged job is saved too: its runs use the rights of its latest author.
  const saves = jobs.map((job, at) => ({
    job,
    paused: shown[at]?.action === "create" ? how.paused : undefined,
  }));
  granted(visit.command({ type: "SAVE_ALL", saves }));
  return { jobs: await withPreviews(visit, shown, jobs), unchecked };
}

function readJobs(visit: JobsVisit, documents: readonly unknown[]): readonly Job[] {
  const role = defaultRoleOf(visit.caller);
  const jobs = documents.map((document, at) => {
    if (!isObject(document)) refuse(422, `Definition ${at + 1} is not an object.`);
    const name = typeof document.name === "string" ? cutText(document.name, ID_BYTES) : "";
    const job = parseJob({ role, ...document }, visit.nowMs(), storedJob(visit, name));
    return valid(job, name ? `The job '${name}'` : `Definition ${at + 1}`);
  });
  const problem = saveProblem(visit.state(), visit.caller, jobs);
  return problem ? refuse(problem.status, problem.message) : jobs;
}

/** A missing secret is not an error: it may be set before the first run. */
function warningsOf(
  job: Job,
  { action }: SavedJob,
  missing: string | undefined,
): SavedJob["warnings"] {
  const warnings = [...(missing ? [`No run can start. ${missing}`] : []), ...taskWarnings(job)];
  if (action === "create" && mayWaitForever(job))
    warnings.push(
      "If its machine dies during a run, the job waits for that machine. Set unreachableSeconds (--unreachable) to start elsewhere.",
    );
  return warnings.length > 0 ? warnings : undefined;
}

function mayWaitForever({ schedule, overlap, unreachableSeconds, timeLimitSeconds }: Job): boolean {
  const limit = unreachableSeconds ?? timeLimitSeconds;
  return (
    schedule !== undefined && limit === undefined && (overlap === "skip" || overlap === "queue")
  );
}

function storedJob(visit: JobsVisit, name: string): Job | undefined {
  const state = visit.state();
  return findJob(state, visit.caller, name).ok ? state.definitionOf(name) : undefined;
}

function savedJob(visit: JobsVisit, job: Job, { paused = false }): SavedJob {
  const { name } = job;
  const words = whenInWords(job);
  const before = storedJob(visit, name);
  if (before === undefined) return { name, action: "create", fields: [], paused, words };
  const fields = [...definitionChanges(before, job, PLAN_DIFFS)];
  const action = fields.length > 0 ? "update" : "none";
  return { name, action, fields, paused: visit.state().job(name).paused !== undefined, words };
}

async function withPreviews(
  visit: JobsVisit,
  shown: readonly SavedJob[],
  jobs: readonly Job[],
): Promise<readonly SavedJob[]> {
  const nowMs = visit.nowMs();
  const previews: (SchedulePreview | undefined)[] = [];
  for (const { schedule } of jobs) {
    const times = previews.length < FULL_PREVIEWS ? undefined : 1;
    previews.push(schedule && previewOf(schedule, nowMs, times));
    if (previews.length % PREVIEWS_AT_ONCE === 0) await visit.giveWay();
  }
  return shown.map((job, at) => ({ ...job, preview: previews[at] }));
}
