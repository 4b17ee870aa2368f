/**
 * What the agent reports to the master: status updates, exits of executors and their messages.
 *
 * 1. Updates of one run are reported in the order they were made.
 * 2. One report is in flight at a time; everything that comes meanwhile goes into the next one.
 * 3. An update is repeated (10 s, doubling, at most 10 min) until its uuid is acknowledged, and at
 *    once after a registration or RESUME_UPDATES; an exit is in every report until one is answered.
 */
import type * as link from "../../worker/protocol/link/messages.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { exitedExecutors } from "./facts.ts";
import {
  REPORT_LENGTH,
  REPORT_RETRY_MAX_MS,
  REPORT_RETRY_MIN_MS,
  RUNS_PER_REPORT,
  UPDATE_RETRY_MAX_MS,
  UPDATE_RETRY_MIN_MS,
} from "./limits.ts";
import type { ExecutorRow, RunKey, UpdateRow } from "./rows.ts";
import type { AgentState, StepContext } from "./state.ts";
import { decodeStored } from "./stored.ts";

/** Reports what is due, if the link is free. */
export function sendDueUpdates(state: AgentState, context: StepContext): void {
  if (state.link.state === "HOLDING" && state.link.untilMs <= context.nowMs) {
    state.link = { state: "IDLE" };
  }
  if (state.link.state !== "IDLE") return;
  const due = takeDue(state, context.nowMs);
  const exited = exitedExecutors(state);
  const executorMessages = state.executorMessages;
  if (due.length + exited.length + executorMessages.length === 0) return;
  state.executorMessages = [];
  const latest = latestStates(state);
  const updates = due.map(
    (row): link.StatusUpdate => ({
      framework_id: { value: row.frameworkId },
      status: decodeStored("mesos.v1.TaskStatus", row.status),
      latest_state: latest.get(runName(row)) ?? row.state,
      run_number: BigInt(row.runNumber),
    }),
  );
  for (const row of due) scheduleRepeat(state, context, row.uuid);
  const reportNumber = ++state.lastReportNumber;
  state.link = {
    state: "REPORTING",
    reportNumber,
    uuids: due.map((row) => row.uuid),
    exits: exited.map((row) => row.containerId),
  };
  const executorExits = exited.map(exitOf);
  context.effects.push({ type: "REPORT", reportNumber, updates, executorExits, executorMessages });
}

export function reportDone(state: AgentState, reportNumber: number): void {
  if (state.link.state !== "REPORTING" || state.link.reportNumber !== reportNumber) return;
  for (const containerId of state.link.exits) state.executor.delete(containerId);
  state.link = { state: "IDLE" };
  state.reportFailures = 0;
}

/** The report may or may not have arrived: its updates are due again, after a pause. */
export function reportFailed(state: AgentState, context: StepContext, reportNumber: number): void {
  if (state.link.state !== "REPORTING" || state.link.reportNumber !== reportNumber) return;
  for (const uuid of state.link.uuids) {
    if (!state.update.has(uuid)) continue;
    state.updateTimers.set(uuid, context.nowMs);
    state.updateIntervals.delete(uuid);
  }
  const pause = Math.min(REPORT_RETRY_MIN_MS * 2 ** state.reportFailures++, REPORT_RETRY_MAX_MS);
  const untilMs = context.nowMs + Math.ceil(pause * (0.5 + context.random.next() / 2));
  state.link = { state: "HOLDING", untilMs };
}

/** When `sendDueUpdates` will have something to do; undefined = not before another input. */
export function nextUpdateMs(state: AgentState): number | undefined {
  // If the link was free, this step has already reported exits and messages.
  const waiting = exitedExecutors(state).length + state.executorMessages.length;
  const dueMs = waiting > 0 ? 0 : state.updateTimers.nextDueMs();
  if (dueMs === undefined) return undefined;
  if (state.link.state === "IDLE") return dueMs;
  return state.link.state === "HOLDING" ? Math.max(dueMs, state.link.untilMs) : undefined;
}

/**
 * The due updates, oldest first. An update is sent with the older ones of its run: a restarted
 * master has forgotten those, and would forward the end before the start. An oversized report
 * leaves out whole runs, whose updates stay due; with any other cut, the next report could be
 * identical. If one run alone is too long, its later updates wait for the retry of the earlier
 * ones.
 */
function takeDue(state: AgentState, nowMs: number): UpdateRow[] {
  const newest = new Map<string, number>();
  for (;;) {
    const uuid = state.updateTimers.takeDue(nowMs);
    if (uuid === undefined) break;
    const row = state.update.get(uuid);
    if (row === undefined) continue;
    const run = runName(row);
    newest.set(run, Math.max(row.seq, newest.get(run) ?? 0));
  }
  if (newest.size === 0) return [];
  const chosen = new Set<string>();
  const due: UpdateRow[] = [];
  let length = 0;
  for (const row of state.update.values()) {
    const run = runName(row);
    if (row.seq > (newest.get(run) ?? -1)) continue;
    const fits = due.length === 0 || length + row.status.length <= REPORT_LENGTH;
    if (chosen.size < RUNS_PER_REPORT && fits) chosen.add(run);
    if (!chosen.has(run)) {
      state.updateTimers.set(row.uuid, nowMs);
    } else if (fits) {
      length += row.status.length;
      due.push(row);
    } else {
      state.updateTimers.set(row.uuid, nowMs + UPDATE_RETRY_MIN_MS);
    }
  }
  return due;
}

function scheduleRepeat(state: AgentState, context: StepContext, uuid: string): void {
  const last = state.updateIntervals.get(uuid);
  const interval =
    last === undefined ? UPDATE_RETRY_MIN_MS : Math.min(last * 2, UPDATE_RETRY_MAX_MS);
  state.updateIntervals.set(uuid, interval);
  state.updateTimers.set(uuid, context.nowMs + interval);
}

/** A number has no '/': the two together are unique. */
function runName({ runNumber, taskId }: RunKey): string {
  return `${runNumber}/${taskId}`;
}

/** Newest state per run. */
function latestStates(state: AgentState): Map<string, mesos.TaskState> {
  const latest = new Map<string, mesos.TaskState>();
  for (const row of state.update.values()) latest.set(runName(row), row.state);
  return latest;
}

function exitOf({ frameworkId, executorId, exitStatus }: ExecutorRow): link.ExecutorExit {
  const ids = { framework_id: { value: frameworkId }, executor_id: { value: executorId } };
  return { ...ids, status: exitStatus ?? 0 };
}
