/** The jobs' part of a Prometheus scrape. */

import { EXPOSITION_TYPE, Exposition, gauge } from "../../../api/metrics/exposition.ts";
import { maySee } from "../../core/rights.ts";
import { parametersOf } from "../../route.ts";
import { isTroubled } from "../core/rows.ts";
import type { Asking } from "./asking.ts";

/** Each job is read from disk. */
const JOBS_MAX = 1_000;

const omitted = gauge("jobs_omitted", "Jobs omitted from this scrape because of the series limit.");
const lastSuccess = gauge(
  "job_last_success_timestamp_seconds",
  "When a run of the job last succeeded. Absent before the first success.",
);
const failures = gauge("job_consecutive_failures", "Runs that failed since the last success.");
const troubled = gauge(
  "job_troubled",
  "1 if the job is failing or has an active alert, unless it was paused manually.",
);

export function metrics(asking: Asking<"GET /jobs/metrics">): Response {
  parametersOf(asking, {});
  const { env: visit } = asking;
  const state = visit.state();
  const range = { limit: JOBS_MAX };
  // Alerts depend on the troubled jobs, so those are never the ones left out.
  const names = [...new Set([...state.jobs.troubled(range), ...state.jobs.names(range)])];
  const read = names.slice(0, JOBS_MAX).map((name) => state.job(name));
  const into = new Exposition();
  for (const job of read.filter((each) => maySee(visit.caller, each))) {
    // Prometheus sets the label `job` itself.
    const labels = { job_name: job.name, role: job.role };
    const { lastSuccessMs, errorsSinceLastSuccess } = job.counters;
    if (lastSuccessMs !== undefined) into.add(lastSuccess, lastSuccessMs / 1_000, labels);
    into.add(failures, errorsSinceLastSuccess, labels);
    into.add(troubled, Number(isTroubled(job)), labels);
  }
  into.add(omitted, state.jobCount - read.length);
  return new Response(into.text(), { headers: { "Content-Type": EXPOSITION_TYPE } });
}
