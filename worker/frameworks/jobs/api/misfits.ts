/** Why jobs that are about to be saved could never run. Only what a save changes is checked. */

import type { Job } from "../../../protocol/jobs/job.ts";
import { SchedulerError } from "../../../sdk/error.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { needsFor, nextAuthor } from "../../core/tenants.ts";
import { FitCheck } from "../../fit/check.ts";
import { findJob } from "../core/selectors.ts";
import { needsOf } from "../model/launch.ts";
import type { JobsVisit } from "./asking.ts";

/** Each may be compared with every agent. */
const KINDS_CHECKED = 50;
const NO_AGENTS = "The cluster has no agents; runs will keep waiting.";

interface Misfits {
  /** A sentence, by job. */
  readonly misfits: ReadonlyMap<string, string>;
  readonly unchecked?: string;
}

export async function misfitsOf(visit: JobsVisit, jobs: readonly Job[]): Promise<Misfits> {
  const state = visit.state();
  const misfits = new Map<string, string>();
  const names = new Set(jobs.map(({ name }) => name));
  for (const { name, parents = [] } of jobs) {
    const before = state.parentsOf(name);
    const missing = parents.find(
      (it) => !names.has(it) && !before.includes(it) && !findJob(state, visit.caller, it).ok,
    );
    if (missing) misfits.set(name, `The parent job '${missing}' does not exist.`);
  }
  const resized = jobs.filter(
    (job) => !state.jobs.get(job.name) || !isSameJson(needsOf(job), state.needsOf(job.name)),
  );
  if (resized.length === 0) return { misfits };
  try {
    let check = await FitCheck.read(visit, "first");
    const hasAgents = check.survey.machines.length > 0;
    if (!hasAgents && check.fleetRoom.fleets.length === 0) return { misfits, unchecked: NO_AGENTS };
    const verdicts = new Map<string, string | undefined>();
    for (const job of resized) {
      const author = nextAuthor(visit.caller, state.jobs.get(job.name)?.author);
      const needs = needsFor(author, needsOf(job));
      const key = JSON.stringify(needs);
      if (!verdicts.has(key) && verdicts.size === KINDS_CHECKED)
        return {
          misfits,
          unchecked:
            `Cluster capacity was not checked for '${job.name}' and the jobs after it, because the request is too large. ` +
            `Their runs keep waiting if they do not fit.`,
        };
      if (!verdicts.has(key)) {
        if (check.isPartial && check.overCapacity(needs, 1))
          check = await FitCheck.read(visit, "all");
        verdicts.set(key, check.overQuota(needs, 1) ?? check.overCapacity(needs, 1));
      }
      const verdict = verdicts.get(key);
      if (verdict && !hasAgents)
        return { misfits, unchecked: `${NO_AGENTS} No fleet can run '${job.name}'.` };
      if (verdict) misfits.set(job.name, verdict);
    }
    return { misfits };
  } catch (error) {
    if (!SchedulerError.is(error)) throw error;
    return { misfits, unchecked: `Cluster capacity was not checked: ${error.message}` };
  }
}
