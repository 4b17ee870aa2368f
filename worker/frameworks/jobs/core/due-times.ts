/** Gives each due time its entry, in the transaction that moves the job's `nextDueMs` past it. */

import type { Schedule } from "../../../protocol/jobs/job.ts";
import { least } from "../../../std/least.ts";
import { countDue, lastDueMs, nextDueMs } from "../model/schedule.ts";
import { checkSilence, raise } from "./alarms.ts";
import { recheckFrom } from "./children.ts";
import { skip } from "./endings.ts";
import { factsOf, newRun, putEnded } from "./entries.ts";
import { BEFORE_IMPORT } from "./import.ts";
import type { JobsTurn } from "./kinds.ts";
import {
  CATCH_UP_MAX,
  CHILD_ENTRIES_MAX,
  CROWDED_WAIT_MS,
  JOB_LIVE_MAX,
  LIVE_MAX,
  STEP_ENTRIES,
} from "./limits.ts";
import { admit, NOTHING_COULD_RUN } from "./queue.ts";
import { type JobRow, runKey } from "./rows.ts";
import type { State } from "./state.ts";

/** A due time that is noticed later than this has passed during an outage. */
const ON_TIME_MS = 5_000;

/** While memory is crowded, the due times of a principal without room wait on disk. */
export function nextWakeMs(state: State): number | undefined {
  const { jobs, passedOver } = state;
  if (jobs.nextWakeMs === undefined || !isCrowded(state)) return jobs.nextWakeMs;
  const unseenMs = hasTeams(state) ? jobs.agenda(1, passedOver)[0]?.atMs : undefined;
  return least([jobs.nextWakeMs + CROWDED_WAIT_MS, unseenMs]);
}

export function wakeJobs(turn: JobsTurn): void {
  const { state, nowMs } = turn;
  if (!isCrowded(state)) state.passedOver = undefined;
  if ((state.jobs.nextWakeMs ?? Infinity) > nowMs) return;
  let left = STEP_ENTRIES;
  const wake = (name: string): void => {
    left -= catchUp(turn, name);
    checkSilence(turn, name);
  };
  for (const { atMs, name } of state.jobs.agenda(STEP_ENTRIES)) {
    if (left <= 0 || atMs + (isCrowded(state) ? CROWDED_WAIT_MS : 0) > nowMs) break;
    wake(name);
  }
  if (!isCrowded(state) || !hasTeams(state)) return;
  for (const entry of state.jobs.agenda(STEP_ENTRIES, state.passedOver)) {
    if (left <= 0 || entry.atMs > nowMs) return;
    const runs = state.usage.holdings.tally("jobRuns");
    if (runs.refusal(state.job(entry.name).owner, 1, "scheduledRuns")) state.passedOver = entry;
    else wake(entry.name);
  }
}

function isCrowded({ runs }: State): boolean {
  return runs.size >= LIVE_MAX;
}

function hasTeams({ usage }: State): boolean {
  return usage.holdings.tally("jobs").holderCount > 1;
}

/** Handles the job's due times up to now. Returns how many it has handled one by one. */
export function catchUp(turn: JobsTurn, name: string): number {
  const { state, nowMs } = turn;
  const job = state.job(name);
  const { nextDueMs: firstMs = Infinity, paused } = job;
  const { schedule, missed } = job.rules;
  if (schedule === undefined || firstMs > nowMs) return 0;
  const limit = catchUpLimit(state, job);
  const times = latestDueTimes(schedule, { firstMs, nowMs, limit });
  const [oldestMs = firstMs] = times;
  if (oldestMs > firstMs) skipStretch(turn, job, schedule, { firstMs, untilMs: oldestMs - 1 });
  const isOutage = times.length > 1 || nowMs > firstMs + ON_TIME_MS || !state.session.frameworkId;
  const importedMs = state.imported?.atMs ?? -Infinity;
  for (const dueMs of times) {
    // An entry from before the job had this schedule may have the same name.
    if (state.entry({ name, dueMs }) || extendPause(turn, job, schedule, dueMs)) continue;
    const run = newRun(state, { name, dueMs, trigger: "SCHEDULE", readyMs: dueMs });
    if (paused) skip(turn, run, "PAUSED", paused.message);
    else if (dueMs <= importedMs && job.savedMs < importedMs)
      skip(turn, run, "MISSED", BEFORE_IMPORT);
    else if (missed !== "all" && dueMs !== times.at(-1))
      skip(turn, run, "MISSED", NOTHING_COULD_RUN);
    else admit(turn, run, isOutage ? "MISSED" : "ON_TIME");
  }
  state.changeJob(name, { lastDueMs: times.at(-1), nextDueMs: nextDueMs(schedule, nowMs) });
  return times.length;
}

function catchUpLimit(state: State, { name, rules, paused }: JobRow): number {
  if (rules.missed === "all" && !paused) return JOB_LIVE_MAX;
  return Math.min(CATCH_UP_MAX, CHILD_ENTRIES_MAX / state.childrenOf(name).length);
}

/** Oldest first. `firstMs` counts even if new rules of its time zone have moved it. */
function latestDueTimes(
  schedule: Schedule,
  { firstMs, nowMs, limit }: Record<"firstMs" | "nowMs" | "limit", number>,
): readonly number[] {
  const times: number[] = [];
  for (let untilMs = nowMs; untilMs >= firstMs && times.length < limit;) {
    const dueMs = Math.max(lastDueMs(schedule, untilMs) ?? firstMs, firstMs);
    times.push(dueMs);
    untilMs = dueMs - 1;
  }
  return times.reverse();
}

function skipStretch(
  turn: JobsTurn,
  { name, paused, rules }: JobRow,
  schedule: Schedule,
  { firstMs, untilMs }: Record<"firstMs" | "untilMs", number>,
): void {
  const { state, nowMs } = turn;
  const dueMs = state.entry({ name, dueMs: firstMs }) ? nextDueMs(schedule, firstMs) : firstMs;
  if (dueMs === undefined || dueMs > untilMs) return;
  const count = 1 + countDue(schedule, dueMs, untilMs);
  const message =
    paused?.message ??
    "Missed during an outage, and not run later because more runs were missed than a job may catch up";
  putEnded(state, {
    ...factsOf(newRun(state, { name, dueMs, trigger: "SCHEDULE", readyMs: dueMs })),
    state: "SKIPPED",
    reason: paused ? "PAUSED" : "MISSED",
    message,
    endedMs: nowMs,
    stretch: { count, lastDueMs: lastDueMs(schedule, untilMs) ?? dueMs },
  });
  if (!paused && rules.alarms.lateSeconds > 0) raise(turn, name, "missed", message);
  recheckFrom(turn, [name]);
}

/** The due times of a long pause share an entry, or they would push all runs out of the history. */
function extendPause(
  turn: JobsTurn,
  { name, paused, savedMs }: JobRow,
  schedule: Schedule,
  dueMs: number,
): boolean {
  if (paused === undefined) return false;
  const { history } = turn.state;
  const sinceMs = Math.max(paused.sinceMs, savedMs);
  const [[, last] = []] = history.entries({ prefix: `${name} `, order: "DESCENDING", limit: 1 });
  if (last?.state !== "SKIPPED" || last.reason !== "PAUSED" || last.dueMs <= sinceMs) return false;
  if (nextDueMs(schedule, last.stretch?.lastDueMs ?? last.dueMs) !== dueMs) return false;
  if (!last.stretch && countDue(schedule, sinceMs, dueMs) <= CATCH_UP_MAX) return false;
  const stretch = { count: (last.stretch?.count ?? 1) + 1, lastDueMs: dueMs };
  history.put(runKey(last), { ...last, stretch, endedMs: turn.nowMs });
  recheckFrom(turn, [name]);
  return true;
}
