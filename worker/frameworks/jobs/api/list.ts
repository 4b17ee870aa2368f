/** The list of jobs. It reads them in batches, so that due times do not wait for a long search. */

import { anyText, DEFAULT_PAGE_SIZE, listOf, oneOf, wholeNumber } from "../../../api/parameters.ts";
import {
  type JobFilter,
  type JobPage,
  type JobState,
  jobStateFilters,
} from "../../../protocol/jobs/answers.ts";
import { maySee } from "../../core/rights.ts";
import { Explainer } from "../../fit/explainer.ts";
import { parametersOf } from "../../route.ts";
import { refersToSecret, secretNamesOf } from "../../task/secrets.ts";
import { isTroubled, type JobRow } from "../core/rows.ts";
import type { Asking, JobsVisit } from "./asking.ts";
import { explainJob } from "./explain.ts";
import { stateOf } from "./shapes.ts";

/** Also the most jobs that are counted. */
const BATCH = 2_000;
/** Of the definitions that a page reads. */
const PAGE_BYTES = 4 * 1024 * 1024;

const PARAMETERS = {
  state: listOf(oneOf(jobStateFilters)),
  text: anyText,
  role: anyText,
  secret: anyText,
  cursor: anyText,
  limit: wholeNumber({ min: 0, max: 1_000 }),
};

export async function list(asking: Asking<"GET /jobs">): Promise<JobPage> {
  const { env: visit } = asking;
  const filter = parametersOf(asking, PARAMETERS);
  const { cursor = "", role, secret } = filter;
  const total = wantsTroubled(filter)
    ? namesOf(visit, { state: filter.state }).length
    : visit.state().jobCount;
  const isCounted = total < BATCH;
  let batch = readBatch(visit, { ...filter, cursor: isCounted ? undefined : filter.cursor });
  // A cursor is a name, so a page can end only at a job that the caller sees.
  while (batch.jobs.length === 0 && batch.next !== undefined) {
    await visit.giveWay();
    batch = readBatch(visit, { ...filter, cursor: batch.next });
  }
  const states: { [S in JobState]?: number } = {};
  const matches: JobRow[] = [];
  for (const job of batch.jobs) {
    if (secret !== undefined && !usesSecret(visit, job, secret)) continue;
    if (role !== undefined && !`${job.role}/`.startsWith(`${role}/`)) continue;
    const state = stateOf(visit.state(), job);
    states[state] = (states[state] ?? 0) + 1;
    if (filter.state?.some((it) => (it === "troubled" ? isTroubled(job) : it === state)) ?? true)
      matches.push(job);
  }
  const rest = matches.filter(({ name }) => name > cursor);
  const page = firstPage(rest, filter.limit ?? DEFAULT_PAGE_SIZE);
  const explainer = new Explainer(visit);
  const listed = async (job: JobRow) => ({
    ...(secret && { secrets: secretNamesOf(visit.state().definitionOf(job.name)) }),
    ...(await explainJob(explainer, job)),
  });
  return {
    jobs: await Promise.all(page.map(listed)),
    next: page.length < rest.length ? page.at(-1)?.name : batch.next && batch.jobs.at(-1)?.name,
    ...(isCounted && { count: matches.length, states: wantsTroubled(filter) ? undefined : states }),
  };
}

/** Reads the definition only if the job has any secret. */
function usesSecret(visit: JobsVisit, { name, needs }: JobRow, secret: string): boolean {
  if (!needs.abilities?.includes("secrets")) return false;
  return refersToSecret(visit.state().definitionOf(name), secret);
}

function wantsTroubled({ state }: JobFilter): boolean {
  return state?.join() === "troubled";
}

function namesOf(visit: JobsVisit, filter: JobFilter): readonly string[] {
  const { jobs } = visit.state();
  const range = { after: filter.cursor, limit: BATCH };
  return wantsTroubled(filter) ? jobs.troubled(range) : jobs.names(range);
}

/** Reads only the rows whose names match. */
function readBatch(visit: JobsVisit, filter: JobFilter) {
  const state = visit.state();
  const words = [...new Set(filter.text?.toLowerCase().split(/\s+/))];
  const names = namesOf(visit, filter);
  const jobs = names
    .filter((name) => words.every((word) => name.toLowerCase().includes(word)))
    .map((name) => state.job(name))
    .filter((job) => maySee(visit.caller, job));
  return { jobs, next: names[BATCH - 1] };
}

function firstPage(jobs: readonly JobRow[], limit: number): readonly JobRow[] {
  let bytes = 0;
  return jobs.slice(0, limit).filter((job) => {
    bytes += job.bytes;
    return bytes <= PAGE_BYTES;
  });
}
