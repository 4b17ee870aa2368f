/** Who may save which jobs, and what a set of jobs must not become. */

import type { Identity } from "../../../api/identity.ts";
import { Holdings } from "../../../api/totals.ts";
import type { Job } from "../../../protocol/jobs/job.ts";
import { utf8Length } from "../../../protocol/wire/utf8.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { formatCount } from "../../../std/readable.ts";
import { mayChange, maySee, saveRefusal } from "../../core/rights.ts";
import { isolationRefusal, nextAuthor } from "../../core/tenants.ts";
import { confinableOf } from "../../task/container-info.ts";
import { needsOf, secretsOf } from "../model/launch.ts";
import { cycleAbove, type Edges, relativesOf } from "./graph.ts";
import type { JobRefusal } from "./kinds.ts";
import { GRAPH_MAX } from "./limits.ts";
import type { State } from "./state.ts";
import { needsSize } from "./usage.ts";

/** Why these jobs cannot be saved together. */
export function saveProblem(
  state: State,
  caller: Identity,
  jobs: readonly Job[],
): JobRefusal | undefined {
  if (jobs.length === 0) return { status: 400, message: "There is no job to save." };
  const names = new Set<string>();
  for (const job of jobs) {
    if (names.has(job.name))
      return { status: 400, message: `The job '${job.name}' is defined twice.` };
    names.add(job.name);
    const message =
      claimsRefusal(nextAuthor(caller, state.jobs.get(job.name)?.author), job) ??
      namesRefusal(state, caller, job);
    if (message !== undefined) return { status: 403, message };
  }
  const full = overShares(state, caller, jobs);
  return full === undefined
    ? graphProblem(state, caller, jobs)
    : { status: 409, message: `${full}.` };
}

/** A job counts for the principal that created it, whoever changes it. */
function overShares(state: State, caller: Identity, jobs: readonly Job[]): string | undefined {
  const growth = new Holdings();
  for (const job of jobs) {
    const before = state.jobs.get(job.name);
    const jobBytes = utf8Length(JSON.stringify(job)) - (before?.bytes ?? 0);
    const live = state.liveCountOf(job.name);
    const jobRunBytes = live && live * (needsSize(needsOf(job)) - needsSize(before?.needs));
    growth.add(
      before ? before.owner : caller.value,
      { jobs: before ? 0 : 1, jobBytes, jobRunBytes },
      1,
    );
  }
  const { holdings, roles } = state.usage;
  return (
    holdings.refusalOf(growth) ??
    roles.refusal(
      caller.value,
      jobs.map(({ role }) => role),
    )
  );
}

export function claimsRefusal(caller: Identity, job: Job): string | undefined {
  const refusal = isolationRefusal(caller, () => [confinableOf(job)]);
  return (
    saveRefusal(caller, { role: job.role, users: [job.user], secrets: secretsOf(job) }) ??
    (refusal && `${job.name}: ${refusal}`)
  );
}

export function changeRefusal(name: string): string {
  return `Not authorized to change the job '${name}'.`;
}

function namesRefusal(state: State, caller: Identity, { name, parents }: Job): string | undefined {
  const before = state.jobs.get(name);
  if (before && !mayChange(caller, before)) return changeRefusal(name);
  const hidden = parents?.find((parent) => isHidden(state, caller, parent));
  return hidden && `Not authorized to use the job '${hidden}' as a parent.`;
}

function isHidden(state: State, caller: Identity, name: string): boolean {
  const job = state.jobs.get(name);
  return job !== undefined && !maySee(caller, job);
}

function graphProblem(
  state: State,
  caller: Identity,
  jobs: readonly Job[],
): JobRefusal | undefined {
  const edges = edgesAfter(state, jobs);
  const rewired = jobs
    .filter(({ name, parents }) => parents && !isSameJson(parents, state.parentsOf(name)))
    .map(({ name }) => name);
  const counted = new Set<string>();
  for (const name of rewired) {
    const relatives = counted.has(name) ? [] : relativesOf(edges, [name]);
    if (relatives.length > GRAPH_MAX)
      return {
        status: 409,
        message: `The dependency graph of '${name}' would have more than ${formatCount(GRAPH_MAX, "job")}.`,
      };
    for (const relative of relatives) counted.add(relative);
  }
  const cycle = cycleAbove(edges, rewired)?.map((name) =>
    isHidden(state, caller, name) ? "…" : name,
  );
  return cycle && { status: 400, message: `The parent jobs form a cycle: ${cycle.join(" → ")}.` };
}

function edgesAfter(state: State, jobs: readonly Job[]): Edges {
  const parents = new Map(jobs.map((job) => [job.name, job.parents ?? []]));
  const children = new Map<string, Set<string>>();
  for (const [child, names] of parents) {
    for (const name of names)
      children.set(name, (children.get(name) ?? new Set<string>()).add(child));
  }
  return {
    parentsOf: (name) => parents.get(name) ?? state.parentsOf(name),
    childrenOf: (name) => [
      ...state.childrenOf(name).filter((child) => !parents.has(child)),
      ...(children.get(name) ?? []),
    ],
  };
}
