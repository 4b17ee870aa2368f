/** Follows the tasks of jobs. */

import { isAway, isFinal, isTerminal } from "../../../protocol/task-state.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import {
  exitCodeOf,
  neverArrived,
  storedMessage,
  wasOvertaken,
  withRemovalCause,
} from "../../core/launches.ts";
import { parseTaskId } from "../model/launch.ts";
import { concludeAttempt, withAttempt } from "./attempts.ts";
import { stopRun } from "./endings.ts";
import { putRun } from "./entries.ts";
import type { JobsTurn } from "./kinds.ts";
import { enqueue } from "./queue.ts";
import {
  type Attempt,
  awaitsReason,
  isLive,
  lastAttemptOf,
  type Run,
  type RunningRun,
  runKey,
  type StrayRow,
} from "./rows.ts";
import { liveTaskOf, type State } from "./state.ts";

/** Only an agent that has seen the end reports these. */
const CERTAIN_ENDS: readonly mesos.TaskState[] = ["TASK_FINISHED", "TASK_FAILED", "TASK_KILLED"];

export function applyUpdate(turn: JobsTurn, status: mesos.TaskStatus): void {
  const { state } = turn;
  const taskId = status.task_id.value;
  const named = parseTaskId(taskId);
  const entry = named && (state.entry(named) ?? state.entry({ ...named, instance: undefined }));
  if (entry?.state === "RUNNING" && isAwaited(entry, status)) {
    follow(turn, entry, withRemovalCause(status, lastAttemptOf(entry).site));
    return;
  }
  const attempt = entry?.attempts.find((each) => each.taskId === taskId);
  if (entry && attempt) amend(state, entry, attempt, status);
  const isOver = isFinal(status.state) || CERTAIN_ENDS.some((end) => end === attempt?.state);
  const known = state.strays.get(taskId);
  if (named === undefined || isOver) {
    state.session.ledger.forget(taskId);
    if (known?.isKilled && status.state === "TASK_UNKNOWN") state.keepForgotten(known, taskId);
    else state.strays.delete(taskId);
    if (named) state.untended.add(named.name);
    return;
  }
  // An attempt that was given up must not run beside its successor. Others are somebody's work.
  const launches = state.entry({ ...named, instance: undefined })?.launches ?? 0;
  const isKilled = known?.isKilled === true || named.attempt < launches;
  if (known?.isForgotten) state.strays.delete(taskId);
  addStray(state, {
    name: named.name,
    dueMs: named.dueMs,
    taskId,
    agentId: status.agent_id?.value,
    isKilled,
  });
  const stray = state.strays.get(taskId);
  const isReplaced = stray?.isKilled && state.jobs.get(named.name)?.rules.overlap === "replace";
  if (!isReplaced || stray.isAbandoned || !isAway(status.state)) return;
  state.strays.put({ ...stray, isAbandoned: true });
  state.untended.add(named.name);
}

export function addStray({ strays, tables }: State, stray: Omit<StrayRow, "seq">): void {
  if (!strays.has(stray.taskId)) strays.put({ ...stray, seq: tables.newSeq() });
}

function isAwaited(run: RunningRun, status: mesos.TaskStatus): boolean {
  if (lastAttemptOf(run).taskId !== status.task_id.value) return false;
  if (awaitsReason(run)) return wasOvertaken(status, "TASK_KILLED");
  return liveTaskOf(run) !== undefined;
}

function follow(turn: JobsTurn, before: RunningRun, status: mesos.TaskStatus): void {
  const { nowMs } = turn;
  const { state } = status;
  const last = lastAttemptOf(before);
  const launch = { frameworkId: last.frameworkId, mayHaveRun: before.mayHaveRun };
  if (
    neverArrived(turn.state.session, launch, status) &&
    (before.stop?.cause ?? "TIME_LIMIT") === "TIME_LIMIT"
  ) {
    enqueue(turn, { ...before, attempts: before.attempts.slice(0, -1) });
    return;
  }
  if (before.isLate) turn.state.untended.add(before.name);
  const isRunning = state === "TASK_RUNNING";
  const run = withAttempt(
    { ...before, mayHaveRun: true, isImported: isRunning ? undefined : before.isImported },
    { state, startedMs: last.startedMs ?? (isRunning ? nowMs : undefined) },
  );
  if (isTerminal(state))
    concludeAttempt(turn, withAttempt(run, { ...resultOf(status), endedMs: nowMs }), status);
  else if (state === "TASK_UNKNOWN" && run.stop?.cause === "PERSON") stopRun(turn, run, run.stop);
  else putRun(turn, run);
}

function amend(state: State, entry: Run, attempt: Attempt, status: mesos.TaskStatus): void {
  if (!wasOvertaken(status, attempt.state)) return;
  const result = resultOf(status);
  const attempts = entry.attempts.map((each) => (each === attempt ? { ...each, ...result } : each));
  if (isLive(entry)) {
    state.runs.put({ ...entry, attempts });
    return;
  }
  const message = entry.message === attempt.message ? result.message : undefined;
  state.history.put(runKey(entry), { ...entry, attempts, ...(message && { message }) });
}

function resultOf(status: mesos.TaskStatus): Pick<Attempt, "exitCode" | "message"> {
  return { exitCode: exitCodeOf(status), message: storedMessage(status) || undefined };
}
