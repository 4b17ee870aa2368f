/** Saving, pausing and deleting jobs. */

import type { Identity } from "../../../api/identity.ts";
import type { Job } from "../../../protocol/jobs/job.ts";
import { utf8Length } from "../../../protocol/wire/utf8.ts";
import { defined } from "../../../std/assert.ts";
import { isSameJson, withoutUndefined } from "../../../std/plain-json.ts";
import { err, ok } from "../../../std/result.ts";
import { authorOf } from "../../core/rights.ts";
import { nextAuthor } from "../../core/tenants.ts";
import { instancesOf, limitGraceSeconds, needsOf } from "../model/launch.ts";
import { firstDueMs, nextDueMs } from "../model/schedule.ts";
import { announce, pause, restartSilence } from "./alarms.ts";
import { recheckFrom } from "./children.ts";
import { catchUp } from "./due-times.ts";
import { forgetOldest, putRun } from "./entries.ts";
import { followersOf } from "./graph.ts";
import type { JobsKinds, JobsTurn, Save } from "./kinds.ts";
import { closeInstances } from "./progress.ts";
import { enqueue } from "./queue.ts";
import { hasBegun, type JobRow, type LiveRun, type Rules, runKey } from "./rows.ts";
import { saveProblem } from "./save-rules.ts";
import { liveTaskOf, type State } from "./state.ts";
import { addStray } from "./updates.ts";

const UNUSED = {
  counters: { successCount: 0, errorCount: 0, errorsSinceLastSuccess: 0 },
  lines: 0,
  alarms: [],
  announcedMs: {},
} as const;

export function saveJobs(
  turn: JobsTurn,
  caller: Identity,
  saves: readonly Omit<Save, "type">[],
): JobsKinds["reply"] {
  const { state } = turn;
  const problem = saveProblem(
    state,
    caller,
    saves.map(({ job }) => job),
  );
  if (problem) return err(problem);
  for (const { job, paused, counters = {} } of saves) {
    // Past due times belong to the old schedule.
    if (state.jobs.get(job.name)) catchUp(turn, job.name);
    const row = putJob(turn, caller, job);
    state.changeJob(job.name, { counters: { ...row.counters, ...counters } });
    if (paused !== undefined) setPaused(turn, caller, job.name, { paused });
  }
  const names = saves.map(({ job }) => job.name);
  recheckFrom(turn, names);
  return ok({ job: state.job(defined(names[0], "a save has a job")), runs: [] });
}

export function setPaused(
  turn: JobsTurn,
  caller: Identity,
  name: string,
  { paused }: { readonly paused: boolean },
): void {
  const job = turn.state.job(name);
  if (paused && (!job.paused || job.paused.isAfterFailures))
    pause(turn, name, { message: `Paused by ${nameOf(caller)}` });
  if (paused || !job.paused) return;
  turn.state.changeJob(name, { paused: undefined });
  restartSilence(turn, name);
  announce(turn, job, "job.resumed", `Resumed by ${nameOf(caller)}`);
}

/** Its tasks become strays, so a new job of the same name waits for their end. */
export function deleteJob(turn: JobsTurn, caller: Identity, job: JobRow): void {
  const { state } = turn;
  const { name } = job;
  recheckFrom(turn, [name]);
  for (const run of state.liveRunsOf(name)) {
    const tasks = state.partsOf(run).flatMap((part) => liveTaskOf(part) ?? []);
    if (run.progress) closeInstances(state, run);
    state.runs.delete(runKey(run));
    if (run.request !== undefined) state.requests.delete(run.request);
    for (const task of tasks)
      addStray(state, {
        name,
        dueMs: run.dueMs,
        taskId: task.taskId,
        agentId: task.site.agentId,
        isKilled: true,
      });
  }
  state.killStraysOf(name);
  for (const child of followersOf(state, job)) {
    const inherited = child.rules.parents?.flatMap((each) =>
      each === name ? (job.rules.parents ?? []) : each,
    );
    const parents = [...new Set(inherited)];
    state.definitions.put(child.name, { ...state.definitionOf(child.name), parents });
    replaceRow(state, child.name, { ...child, rules: { ...child.rules, parents } });
  }
  forgetOldest(state, name, Infinity);
  state.definitions.delete(name);
  replaceRow(state, name, undefined);
  announce(turn, job, "job.deleted", `Deleted by ${nameOf(caller)}`);
}

export function nameOf({ value }: Identity): string {
  return value ?? "an operator";
}

function putJob(turn: JobsTurn, caller: Identity, job: Job): JobRow {
  const { state, nowMs } = turn;
  const { name, role, user } = job;
  const before = state.jobs.get(name);
  const author = nextAuthor(authorOf(caller), before?.author);
  if (before && isSameJson([before.author, state.definitionOf(name)], [author, job])) return before;
  const row: JobRow = {
    ...(before ?? { ...UNUSED, name, owner: caller.value, createdMs: nowMs }),
    role,
    user,
    author,
    rules: rulesOf(job),
    needs: needsOf(job),
    bytes: utf8Length(JSON.stringify(job)),
    savedMs: nowMs,
    nextDueMs: nextAfterSave(job, before, nowMs),
  };
  state.definitions.put(name, job);
  replaceRow(state, name, row);
  if (before?.rules.alarms.silentSeconds !== job.alarms.silentSeconds) restartSilence(turn, name);
  for (const run of state.liveRunsOf(name)) followSave(turn, run);
  announce(turn, row, "job.saved", `${before ? "Changed" : "Created"} by ${nameOf(caller)}`);
  if (row.alarms.length > 0) state.untended.add(name);
  return row;
}

/** What has not been launched yet uses the new definition. */
function followSave(turn: JobsTurn, run: LiveRun): void {
  const { state } = turn;
  if (run.progress && hasBegun(run)) {
    putRun(turn, { ...run, role: state.job(run.name).role });
    for (const instance of state.instancesOf(run)) followSave(turn, instance);
    state.untended.add(run.name);
  } else if (run.progress) {
    closeInstances(state, run);
    enqueue(turn, { ...run, progress: undefined });
  } else if (run.state === "RUNNING")
    putRun(turn, { ...run, absence: run.absence && { ...run.absence, isOverdue: undefined } });
  else if (run.wait.for === "RETRY") putRun(turn, run);
  else if (run.wait.for !== "PARENTS") enqueue(turn, run);
}

function nextAfterSave(job: Job, before: JobRow | undefined, nowMs: number): number | undefined {
  if (job.schedule === undefined) return undefined;
  if (isSameJson(job.schedule, before?.rules.schedule)) return before?.nextDueMs;
  // Only a new job from Chronos' API makes up for a start in the past.
  const firstMs = firstDueMs(before ? { schedule: job.schedule } : job, nowMs);
  const lastMs = before?.lastDueMs ?? -Infinity;
  return firstMs === undefined || firstMs > lastMs ? firstMs : nextDueMs(job.schedule, lastMs);
}

/** Also keeps the edges and the counts of roles. */
function replaceRow(state: State, name: string, row: JobRow | undefined): void {
  const before = state.jobs.get(name);
  const parents = row?.rules.parents ?? [];
  for (const old of state.parentsOf(name))
    if (!parents.includes(old)) state.edges.delete(`${old} ${name}`);
  for (const parent of parents) state.edges.put(`${parent} ${name}`, 0);
  state.usage.replaceJob(before, row);
  if (row) countRole(state, row.role, 1);
  if (before) countRole(state, before.role, -1);
  state.jobs.set(
    name,
    row && { ...row, passed: row.passed?.filter((each) => parents.includes(each)) },
  );
}

function countRole({ roles, tables }: State, role: string, by: 1 | -1): void {
  const row = roles.get(role) ?? { seq: tables.newSeq(), role, jobs: 0 };
  if (row.jobs + by === 0) roles.delete(role);
  else roles.put({ ...row, jobs: row.jobs + by });
}

function rulesOf(job: Job): Rules {
  const { schedule, parents, when, missed, overlap, queueLimit, startDeadlineSeconds } = job;
  const { allowedHours, alarms, pauseAfterFailures, highPriority, softError } = job;
  const { priority, parallel, maxFailedInstances, unreachableSeconds, timeLimitSeconds } = job;
  const limitSeconds = job.chronos?.executor
    ? undefined
    : timeLimitSeconds && timeLimitSeconds + limitGraceSeconds(job);
  return {
    schedule,
    parents,
    when,
    missed,
    overlap,
    queueLimit,
    startDeadlineSeconds,
    allowedHours,
    alarms,
    pauseAfterFailures,
    highPriority,
    ...withoutUndefined({ priority, parallel, limitSeconds, instances: instancesOf(job) }),
    ...withoutUndefined({ maxFailedInstances, unreachableSeconds }),
    softError,
  };
}
