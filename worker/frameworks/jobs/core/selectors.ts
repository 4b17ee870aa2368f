/** Jobs as a caller may see them. A selector that takes a JobRow trusts that the caller sees it. */

import type { Identity } from "../../../api/identity.ts";
import { QUOTED_LENGTH } from "../../../protocol/limits.ts";
import { unreachable } from "../../../std/assert.ts";
import { cutText } from "../../../std/cut-text.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { maySee } from "../../core/rights.ts";
import { parentOf, relativesOf } from "./graph.ts";
import type { JobRefusal } from "./kinds.ts";
import { durationMsOf, type JobRow, type Run, runKey, type WaitingRun } from "./rows.ts";
import { liveTaskOf, type State } from "./state.ts";

const STATISTICS_LINES = 100;

export function findJob(state: State, caller: Identity, name: string): Result<JobRow, JobRefusal> {
  const job = state.jobs.get(name);
  if (job !== undefined && maySee(caller, job)) return ok(job);
  return err({ status: 404, message: `There is no job '${cutText(name, QUOTED_LENGTH)}'.` });
}

export function findRun(state: State, { name }: JobRow, dueMs: number): Result<Run, JobRefusal> {
  const run = state.line({ name, dueMs });
  return run
    ? ok(run)
    : err({ status: 404, message: `The job '${name}' has no run that was due at that time.` });
}

/** By name. It reads `limit` rows, so a page may be short or empty and still have a `next`. */
export function listJobs(
  state: State,
  caller: Identity,
  range: { readonly prefix?: string; readonly after?: string | undefined; readonly limit: number },
): { readonly jobs: readonly JobRow[]; readonly next: string | undefined } {
  const rows = state.jobs.page(range);
  return { jobs: rows.filter((job) => maySee(caller, job)), next: rows[range.limit - 1]?.name };
}

/** Newest first, with the runs that wait or run. */
export function historyOf(
  state: State,
  { name }: JobRow,
  { beforeMs, limit }: { readonly beforeMs?: number | undefined; readonly limit: number },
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

/** Of the successes among the latest lines, shortest first. */
export function durationsMsOf(state: State, job: JobRow): readonly number[] {
  return historyOf(state, job, { limit: STATISTICS_LINES })
    .flatMap((run) => (run.state === "SUCCEEDED" ? (durationMsOf(run) ?? []) : []))
    .sort((a, b) => a - b);
}

/** A sentence, if a child lacks the parents that could start it. */
export function whyAsleep(state: State, job: JobRow): string | undefined {
  const { parents, when } = job.rules;
  if (parents === undefined) return undefined;
  if (parents.length === 0) return "Its last parent was deleted, so it runs only by hand.";
  const missing = parents.filter((name) => !parentOf(state, job, name));
  if (missing.length < (when === "any" ? parents.length : 1)) return undefined;
  return `It sleeps until these parents exist: ${missing.join(", ")}.`;
}

/** For an OFFER, the agents say more. */
export function whyWaiting(state: State, { name, wait, obstacle }: WaitingRun): string {
  switch (wait.for) {
    case "PARENTS": {
      const open = state.parentsOf(name).filter((parent) => !wait.passed.includes(parent));
      return `It waits for ${open.join(", ") || "its parents"}.`;
    }
    case "EARLIER_RUN":
      return whyBehind(state, name);
    case "HOURS":
      return `Its allowed hours begin at ${new Date(wait.untilMs).toISOString()}.`;
    case "RETRY":
      return `Its next attempt is at ${new Date(wait.untilMs).toISOString()}.`;
    case "IMPORT":
      return "A backup was just imported. It waits for the agents to report their tasks.";
    case "OFFER":
      return obstacle ?? "It waits for an agent with room.";
    default:
      return unreachable(wait);
  }
}

function whyBehind(state: State, name: string): string {
  const [stray] = state.straysOf(name);
  if (stray) return `It waits for the end of the task ${stray.taskId}.`;
  const earlier = state.liveRunsOf(name).find(liveTaskOf);
  const task = liveTaskOf(earlier);
  if (task?.state === "TASK_UNREACHABLE" && earlier?.state === "RUNNING" && earlier.timeLimitMs)
    return `An earlier run is on ${task.site.hostname}, which is unreachable. It waits until that run's time limit has passed.`;
  if (task?.state === "TASK_UNREACHABLE")
    return `An earlier run is on ${task.site.hostname}, which is unreachable. It waits until that agent returns or is marked gone.`;
  if (task?.state === "TASK_UNKNOWN")
    return `An earlier run was on ${task.site.hostname}, which the master has forgotten. Kill that run to go on.`;
  return "It waits for an earlier run.";
}
