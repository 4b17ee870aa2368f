/** The job and the due time that a request names. */

import type { Context } from "hono";
import { anyText, moment, type ParameterValues } from "../../../api/parameters.ts";
import type { Routed } from "../../../api/router.ts";
import type { JobRoutes } from "../../../protocol/http/workloads.ts";
import { QUOTED_LENGTH } from "../../../protocol/limits.ts";
import { nearest } from "../../../std/nearest.ts";
import type { Visit } from "../../built-in.ts";
import { parametersOf, refuse, required } from "../../route.ts";
import type { JobsKinds } from "../core/kinds.ts";
import type { JobRow } from "../core/rows.ts";
import { findJob, listJobs } from "../core/selectors.ts";

export type JobsVisit = Visit<JobsKinds>;
export type JobsContext = Context<{ Bindings: JobsVisit }>;
export type Asking<R extends keyof JobRoutes> = Routed<JobsContext, R>;

const NAMES_COMPARED = 200;

export function jobNamed(visit: JobsVisit, parameter: string | undefined): JobRow {
  const name = required(parameter, "name");
  const found = findJob(visit.state(), visit.caller, name);
  if (found.ok) return found.value;
  const { jobs } = listJobs(visit.state(), visit.caller, { limit: NAMES_COMPARED });
  const meant = nearest(
    name.slice(0, QUOTED_LENGTH),
    jobs.map((job) => job.name),
  );
  return refuse(404, found.error.message + (meant ? ` Did you mean '${meant}'?` : ""));
}

export function jobIn(
  asking: Asking<`GET /jobs/${"job" | "file"}` | `POST /jobs/${"pause" | "resume" | "delete"}`>,
): JobRow {
  return jobNamed(asking.env, parametersOf(asking, { name: anyText }).name);
}

export const RUN_PARAMETERS = {
  name: anyText,
  due: {
    ...moment,
    wanted: "a scheduled time from the job's history, like 2026-03-01T08:30:00.000Z",
  },
};

interface NamedRun {
  readonly job: JobRow;
  readonly dueMs: number | undefined;
}

export function runIn(
  asking: Asking<`GET /jobs/${"graph" | "run"}` | "POST /jobs/kill">,
): NamedRun {
  return runNamed(asking, parametersOf(asking, RUN_PARAMETERS));
}

export function runNamed(
  asking: JobsContext,
  given: ParameterValues<typeof RUN_PARAMETERS>,
): NamedRun {
  // A script with an unset variable would otherwise kill every run.
  if (asking.req.query("due") === "") refuse(400, "The parameter 'due' is empty.");
  return { job: jobNamed(asking.env, given.name), dueMs: given.due };
}
