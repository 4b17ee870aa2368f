/** A job as Chronos answers it. */

import { isRunning, type JobRow } from "../core/rows.ts";
import type { State } from "../core/state.ts";
import { isUsedUp, shownSchedule } from "./schedule-text.ts";
import { filesOf, settingsOf } from "./settings.ts";

export function shownJob(state: State, row: JobRow) {
  const { successCount, errorCount, errorsSinceLastSuccess } = row.counters;
  const { parents, schedule } = row.rules;
  return {
    ...settingsOf(state.definitionOf(row.name)),
    successCount,
    errorCount,
    errorsSinceLastSuccess,
    lastSuccess: timeText(row.counters.lastSuccessMs),
    lastError: timeText(row.counters.lastErrorMs),
    disabled: isDisabled(state, row),
    // Clients tell the two kinds of jobs apart by the field that is there.
    ...(parents
      ? { parents }
      : { schedule: shownSchedule(row), scheduleTimeZone: schedule?.zone ?? "" }),
  };
}

export function listedJob(state: State, row: JobRow) {
  const job = shownJob(state, row);
  const fetch = filesOf(job);
  return { ...job, fetch, uris: fetch.map(({ uri }) => uri) };
}

export function summaryOf(state: State, row: JobRow) {
  const { parents } = row.rules;
  return {
    name: row.name,
    status: statusOf(row),
    state: activityOf(state, row),
    schedule: parents ? "" : shownSchedule(row),
    parents: parents ?? [],
    disabled: isDisabled(state, row),
  };
}

export function statusOf({ counters }: JobRow): string {
  const { lastSuccessMs = -1, lastErrorMs = -1, errorsSinceLastSuccess } = counters;
  if (lastSuccessMs < 0 && lastErrorMs < 0) return "fresh";
  return (lastErrorMs - lastSuccessMs || errorsSinceLastSuccess) > 0 ? "failure" : "success";
}

export function activityOf(state: State, { name }: JobRow): string {
  const runs = state.liveRunsOf(name);
  const running = runs.filter(isRunning).length;
  if (running > 0) return `${running} running`;
  const isQueued = runs.some((run) => run.state === "WAITING" && run.wait.for !== "PARENTS");
  return isQueued ? "queued" : "idle";
}

/** Chronos disables a job after its last repetition, and clients wait for that. */
function isDisabled(state: State, row: JobRow): boolean {
  return row.paused !== undefined || (isUsedUp(row) && state.liveCountOf(row.name) === 0);
}

function timeText(timeMs: number | undefined): string {
  return timeMs === undefined ? "" : new Date(timeMs).toISOString();
}
