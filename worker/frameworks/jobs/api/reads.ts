/** The routes that read one job: its definition, its history and its graph. */

import { defaultRoleOf } from "../../../api/authorizer.ts";
import {
  anyText,
  DEFAULT_PAGE_SIZE,
  listOf,
  oneOf,
  pageSize,
  wholeNumber,
} from "../../../api/parameters.ts";
import {
  type HistoryPage,
  type JobGraph,
  type JobRun,
  type JobRunState,
  jobRunStates,
  type ShownJob,
} from "../../../protocol/jobs/answers.ts";
import type { WrittenFile } from "../../../protocol/short-form.ts";
import { Explainer } from "../../fit/explainer.ts";
import { granted, parametersOf, required } from "../../route.ts";
import { GRAPH_MAX, HISTORY_MAX, JOB_LIVE_MAX } from "../core/limits.ts";
import type { JobRow } from "../core/rows.ts";
import { findJob, findRun, graphOf, historyOf } from "../core/selectors.ts";
import { previewOf } from "../model/preview.ts";
import { shortFile } from "../model/short-file.ts";
import { type Asking, type JobsVisit, jobIn, jobNamed, runIn } from "./asking.ts";
import { explainJob, explainRun } from "./explain.ts";
import { stateOfRun, timeOf } from "./shapes.ts";

export async function oneJob(asking: Asking<"GET /jobs/job">): Promise<ShownJob> {
  const { env: visit } = asking;
  const job = jobIn(asking);
  const state = visit.state();
  const details = {
    definition: state.definitionOf(job.name),
    saved: timeOf(job.savedMs),
    author: job.author.value,
    preview: job.rules.schedule && previewOf(job.rules.schedule, visit.nowMs()),
    children: state.childrenOf(job.name).filter((name) => findJob(state, visit.caller, name).ok),
    last_success: timeOf(job.counters.lastSuccessMs),
    last_failure: timeOf(job.counters.lastErrorMs),
  };
  const explainer = new Explainer(visit);
  const [listed, { runs, next }] = await Promise.all([
    explainJob(explainer, job),
    historyPage(visit, explainer, job, {}),
  ]);
  return { ...listed, ...details, runs, next_runs: next };
}

export function file(asking: Asking<"GET /jobs/file">): WrittenFile {
  const { env: visit } = asking;
  const job = visit.state().definitionOf(jobIn(asking).name);
  return shortFile(job, visit.nowMs(), defaultRoleOf(visit.caller));
}

export function history(asking: Asking<"GET /jobs/history">): Promise<HistoryPage> {
  const { env: visit } = asking;
  const { name, ...filter } = parametersOf(asking, {
    name: anyText,
    state: listOf(oneOf(jobRunStates)),
    cursor: wholeNumber({ min: 0, max: Number.MAX_SAFE_INTEGER }),
    limit: pageSize,
  });
  return historyPage(visit, new Explainer(visit), jobNamed(visit, name), filter);
}

async function historyPage(
  visit: JobsVisit,
  explainer: Explainer<JobsVisit>,
  job: JobRow,
  filter: { state?: readonly JobRunState[]; cursor?: number; limit?: number },
): Promise<HistoryPage> {
  const { state, cursor, limit = DEFAULT_PAGE_SIZE } = filter;
  const range = { beforeMs: cursor, limit: state ? HISTORY_MAX + JOB_LIVE_MAX : limit + 1 };
  const rest = historyOf(visit.state(), job, range).filter(
    (run) => state?.includes(stateOfRun(run)) ?? true,
  );
  return {
    runs: await Promise.all(rest.slice(0, limit).map((run) => explainRun(explainer, run))),
    next: rest.length > limit ? String(rest[limit - 1]?.dueMs) : undefined,
  };
}

export function oneRun(asking: Asking<"GET /jobs/run">): Promise<JobRun> {
  const { job, dueMs } = runIn(asking);
  const run = granted(findRun(asking.env.state(), job, required(dueMs, "due")));
  return explainRun(new Explainer(asking.env), run);
}

export async function graph(asking: Asking<"GET /jobs/graph">): Promise<JobGraph> {
  const { env: visit } = asking;
  const named = runIn(asking);
  const state = visit.state();
  const jobs = graphOf(state, visit.caller, named.job);
  const newestOf = (job: JobRow) => historyOf(state, job, { limit: 1 })[0];
  const dueMs = named.dueMs ?? newestOf(jobs.find(newestOf) ?? named.job)?.dueMs;
  const depthOf = depthsIn(jobs);
  const explainer = new Explainer(visit);
  const nodes = await Promise.all(
    jobs.map(async ({ name, rules: { parents = [], when }, paused }) => {
      const entry = dueMs === undefined ? undefined : state.entry({ name, dueMs });
      const run = entry && (await explainRun(explainer, entry));
      return { name, parents, when, paused: paused !== undefined, depth: depthOf(name), run };
    }),
  );
  nodes.sort((a, b) => a.depth - b.depth || (a.name < b.name ? -1 : 1));
  return { due: timeOf(dueMs), nodes, truncated: jobs.length > GRAPH_MAX };
}

function depthsIn(jobs: readonly JobRow[]): (name: string) => number {
  const parents = new Map(jobs.map(({ name, rules }) => [name, rules.parents]));
  const known = new Map<string, number>();
  return function depthOf(name): number {
    if (!parents.has(name)) return -1;
    const depth = known.get(name) ?? 1 + Math.max(-1, ...(parents.get(name) ?? []).map(depthOf));
    known.set(name, depth);
    return depth;
  };
}
