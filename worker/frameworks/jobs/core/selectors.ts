/** Jobs as a caller may see them. A selector that takes a JobRow trusts that the caller sees it. */

import type { Identity } from "../../../api/identity.ts";
import { QUOTED_LENGTH } from "../../../protocol/limits.ts";
import { unreachable } from "../../../std/assert.ts";
import { cutText } from "../../../std/cut-text.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { maySee } from "../../core/rights.ts";
import { parentOf, relativesOf } from "./graph.ts";
import type { JobRefusal } from "./kinds.ts";
import { unreachableOfJob } from "./outlook.ts";
import { progressText } from "./progress.ts";
import { durationMsOf, type JobRow, type Run, runKey, type WaitingRun } from "./rows.ts";
import type { State } from "./state.ts";

const STATISTICS_ENTRIES = 100;

export function findJob(state: State, caller: Identity, name: string): Result<JobRow, JobRefusal> {
  const job = state.jobs.get(name);
  if (job !== undefined && maySee(caller, job)) return ok(job);
  return err({ status: 404, message: `There is no job '${cutText(name, QUOTED_LENGTH)}'.` });
}

export function findRun(state: State, { name }: JobRow, dueMs: number): Result<Run, JobRefusal> {
  const run = state.entry({ name, dueMs });
  return run
    ? ok(run)
    : err({
        status: 404,
        message: `The job '${name}' has no run at that scheduled time. See: rimrock job history ${name}`,
      });
}

/** By name. It reads `limit` rows, so a page may be short or empty and still have a `next`. */
export function listJobs(
  state: State,
  caller: Identity,
  range: { readonly prefix?: string; readonly after?: string; readonly limit: number },
): { readonly jobs: readonly JobRow[]; readonly next: string | undefined } {
  const rows = state.jobs.page(range);
  return { jobs: rows.filter((job) => maySee(caller, job)), next: rows[range.limit - 1]?.name };
}

/** Newest first, with the runs that wait or run. */
export function historyOf(
  state: State,
  { name }: JobRow,
  { beforeMs, limit }: { readonly beforeMs?: number; readonly limit: number },
): readonly Run[] {
  const after = beforeMs === undefined ? undefined : runKey({ name, dueMs: beforeMs });
  const ended = state.history.entries({ prefix: `${name} `, after, order: "DESCENDING", limit });
  const live = state.liveRunsOf(name).filter(({ dueMs }) => dueMs < (beforeMs ?? Infinity));
  return [...live, ...ended.map(([, run]) => run)]
    .sort((a, b) => b.dueMs - a.dueMs)
    .slice(0, limit);
}

/** The job and all that are connected to it. */
export function graphOf(state: State, caller: Identity, { name }: JobRow): readonly JobRow[] {
  return relativesOf(state, [name])
    .flatMap((each) => state.jobs.get(each) ?? [])
    .filter((job) => maySee(caller, job));
}

/** Of the successes among the latest entries, shortest first. */
export function durationsMsOf(state: State, job: JobRow): readonly number[] {
  return historyOf(state, job, { limit: STATISTICS_ENTRIES })
    .flatMap((run) => (run.state === "SUCCEEDED" ? (durationMsOf(run) ?? []) : []))
    .sort((a, b) => a - b);
}

/** A sentence, if a child lacks the parents that could start it. */
export function whyAsleep(state: State, job: JobRow): string | undefined {
  const { parents, when } = job.rules;
  if (parents === undefined) return undefined;
  if (parents.length === 0)
    return "The job's last parent job was deleted, so the job only runs when started manually.";
  const missing = parents.filter((name) => !parentOf(state, job, name));
  if (missing.length < (when === "any" ? parents.length : 1)) return undefined;
  return `The job does not run until these parent jobs exist: ${missing.join(", ")}.`;
}

/** For an OFFER, the agents say more. */
export function whyWaiting(state: State, run: WaitingRun): string {
  const { name, wait, obstacle } = run;
  switch (wait.for) {
    case "PARENTS": {
      const open = state.parentsOf(name).filter((parent) => !wait.passed.includes(parent));
      return `Waiting for parent jobs${open.length > 0 ? `: ${open.join(", ")}` : ""}.`;
    }
    case "EARLIER_RUN":
      return whyBehind(state, name);
    case "INSTANCES":
      return progressText(state, run);
    case "HOURS":
      return `Waiting for the job's allowed hours, which begin at ${new Date(wait.untilMs).toISOString()}.`;
    case "RETRY":
      return `Waiting to retry at ${new Date(wait.untilMs).toISOString()}.`;
    case "IMPORT":
      return "A backup was just restored. Waiting for the agents to report their tasks.";
    case "OFFER":
      return obstacle ?? "Waiting for an agent with enough free resources.";
    default:
      return unreachable(wait);
  }
}

function whyBehind(state: State, name: string): string {
  const [stray] = state.straysOf(name);
  if (stray) return `Waiting for task ${stray.taskId} of an earlier run to exit.`;
  const unreachable = unreachableOfJob(state, name);
  return `Waiting for an earlier run of this job to finish.${unreachable ? ` ${unreachable.message}` : ""}`;
}
