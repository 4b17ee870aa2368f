/** The routes that act on a saved job. */

import { anyText, truth } from "../../../api/parameters.ts";
import type { AffectedRuns, JobRun, ListedJob } from "../../../protocol/jobs/answers.ts";
import { defined } from "../../../std/assert.ts";
import { mayChange } from "../../core/rights.ts";
import { bodyOf, granted, parametersOf, refuse, requestKey, valid } from "../../route.ts";
import type { JobCommand } from "../core/kinds.ts";
import { HISTORY_MAX } from "../core/limits.ts";
import type { JobRow, Run } from "../core/rows.ts";
import { findJob, findRun, historyOf } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { parseInput } from "../model/input.ts";
import {
  type Asking,
  type JobsVisit,
  jobIn,
  jobNamed,
  RUN_PARAMETERS,
  runIn,
  runNamed,
} from "./asking.ts";
import { listedJob, shownRun } from "./shapes.ts";

export async function run(asking: Asking<"POST /jobs/run">): Promise<JobRun> {
  const { env: visit, req } = asking;
  const { key, ...given } = parametersOf(asking, { name: anyText, key: requestKey });
  const document = (await req.arrayBuffer()).byteLength === 0 ? {} : await bodyOf(asking);
  const { name } = jobNamed(visit, given.name);
  const input = valid(
    parseInput(visit.state().definitionOf(name), document),
    "The request to run the job",
  );
  const [started] = affectedBy(visit, { type: "RUN", name, input, key });
  asking.status(201);
  return defined(started, "RUN replies with its run");
}

export function setPaused(
  asking: Asking<"POST /jobs/pause" | "POST /jobs/resume">,
  { paused }: { readonly paused: boolean },
): ListedJob {
  const { job } = granted(asking.env.command({ type: "PAUSE", name: jobIn(asking).name, paused }));
  return listedJob(asking.env.state(), job);
}

export function kill(asking: Asking<"POST /jobs/kill">): AffectedRuns {
  const { job, dueMs } = runIn(asking);
  return { runs: affectedBy(asking.env, { type: "KILL", name: job.name, dueMs }) };
}

export function remove(asking: Asking<"POST /jobs/delete">): AffectedRuns {
  const { name } = jobIn(asking);
  const state = asking.env.state();
  const runs = state.liveRunsOf(name).map((each) => shownRun(state, each));
  granted(asking.env.command({ type: "DELETE", name }));
  return { runs };
}

export function retry(asking: Asking<"POST /jobs/retry">): AffectedRuns {
  const { env: visit } = asking;
  const { failed: onlyFailed, ...named } = parametersOf(asking, {
    ...RUN_PARAMETERS,
    failed: truth,
  });
  const { job, ...given } = runNamed(asking, named);
  const state = visit.state();
  const dueMs =
    given.dueMs ?? newestDueMs(state, job) ?? refuse(409, `The job '${job.name}' has not run yet.`);
  const origins = originsOf(state, granted(findRun(state, job, dueMs))).filter((name) => {
    const found = findJob(state, visit.caller, name);
    return found.ok && mayChange(visit.caller, found.value);
  });
  // Without any, the core says why this run cannot restart.
  const names = origins.length > 0 ? origins : [job.name];
  return {
    runs: names.flatMap((name) => affectedBy(visit, { type: "RESTART", name, dueMs, onlyFailed })),
  };
}

/** Passes over the due times that a failed run itself may have made the job skip. */
function newestDueMs(state: State, job: JobRow): number | undefined {
  return historyOf(state, job, { limit: HISTORY_MAX }).find(
    (entry) =>
      entry.state !== "SKIPPED" || (entry.reason !== "PAUSED" && entry.reason !== "OVERLAP"),
  )?.dueMs;
}

/** The jobs at which a due time went wrong: above a run that was held up, or below a success. */
function originsOf(state: State, start: Run): readonly string[] {
  const origins: string[] = [];
  const isDownward = start.state === "SUCCEEDED";
  const names = new Set([start.name]);
  for (const name of names) {
    const entry = state.entry({ name, dueMs: start.dueMs });
    if (entry?.state === "SUCCEEDED" && isDownward) {
      for (const child of state.childrenOf(name)) names.add(child);
    } else if (entry?.state === "SKIPPED" && entry.reason.startsWith("PARENT_")) {
      for (const parent of state.parentsOf(name)) names.add(parent);
    } else if (entry?.state === "SKIPPED") {
      // A paused job runs only if it is named.
      if (!state.job(name).paused) origins.push(name);
    } else if (entry?.state === "FAILED" || entry?.state === "KILLED") origins.push(name);
  }
  return origins;
}

function affectedBy(visit: JobsVisit, command: JobCommand): readonly JobRun[] {
  return granted(visit.command(command)).runs.map((each) => shownRun(visit.state(), each));
}
