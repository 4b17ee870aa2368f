/** Follows the tasks of runs. */

import type { InstanceState } from "../../../protocol/runs.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { withFailure } from "../../../sdk/placement/failures.ts";
import { askAgainAtMs, neverArrived, storedMessage, wasOvertaken } from "../../core/launches.ts";
import { endIfDone } from "./endings.ts";
import type { RunsTurn } from "./kinds.ts";
import {
  hasFailed,
  type InstanceRow,
  instanceKey,
  isOver,
  type Launch,
  type TaskEntry,
} from "./rows.ts";

const LAUNCHES_MAX = 10;

export function applyUpdate(turn: RunsTurn, status: mesos.TaskStatus): void {
  const { state } = turn;
  const instance = state.instanceOfTask(status.task_id.value);
  if (instance?.launch === undefined) {
    // A task that a restored backup does not know is still somebody's work, so it runs on.
    state.session.ledger.forget(status.task_id.value);
    return;
  }
  const run = state.run(instance.runId);
  if (neverArrived(state.session, instance.launch, status) && instance.launches < LAUNCHES_MAX) {
    state.instances.put({ ...instance, state: run.stop ? "KILLED" : "WAITING", launch: undefined });
    if (!run.stop) state.session.revive(run.role);
  } else record(turn, instance, instance.launch, status);
  noteFailure(turn, instance, status);
  endIfDone(turn, state.run(run.id));
}

/** The run's pending instances try other agents first. A rescinded offer is not a failure. */
function noteFailure(
  { state, nowMs }: RunsTurn,
  before: InstanceRow,
  status: mesos.TaskStatus,
): void {
  const after = state.instances.get(instanceKey(before))?.state;
  const isFailure =
    after === "FAILED" || (after === "WAITING" && status.reason !== "REASON_INVALID_OFFERS");
  if (before.state !== "RUNNING" || before.launch === undefined || !isFailure) return;
  const run = state.run(before.runId);
  if (!state.instancesOf(run).some((it) => it.state === "WAITING")) return;
  const launches = withFailure(run.failedOn?.launches, before.launch.site.agentId);
  state.runs.put({ ...run, failedOn: { launches, sinceMs: nowMs } });
}

export function askAboutUnreachable({ state, nowMs }: RunsTurn): void {
  for (;;) {
    const instance = state.instances.get(state.questions.takeDue(nowMs) ?? "");
    if (instance?.launch === undefined) return;
    const { launch } = instance;
    for (const task of launch.tasks) if (!isOver(task)) state.session.ledger.ask(task.id);
    const askAtMs = askAgainAtMs(nowMs, launch);
    state.instances.put({ ...instance, launch: { ...launch, askAtMs } });
  }
}

function record(
  { state, nowMs }: RunsTurn,
  instance: InstanceRow,
  before: Launch,
  status: mesos.TaskStatus,
): void {
  const isOverdue = state.run(instance.runId).stop?.state === "TIMED_OUT";
  const tasks = before.tasks.map((task) =>
    task.id === status.task_id.value ? updated(task, status, { isOverdue }) : task,
  );
  if (before.mayHaveRun && tasks.every((task, index) => task === before.tasks[index])) return;
  const isAway = tasks.some((task) => task.state === "TASK_UNREACHABLE" && !isOver(task));
  const hasArrived = before.hasArrived || status.state !== "TASK_UNREACHABLE";
  const launch = {
    ...before,
    tasks,
    mayHaveRun: true,
    hasArrived,
    askAtMs: isAway ? askAgainAtMs(nowMs, { hasArrived }) : undefined,
  };
  state.instances.put({ ...instance, state: stateOf(tasks), launch });
}

/** The master responds to the kill of an unreachable task with TASK_UNREACHABLE. */
function updated(
  task: TaskEntry,
  status: mesos.TaskStatus,
  { isOverdue }: { readonly isOverdue: boolean },
): TaskEntry {
  if (task.isAbandoned) return task;
  if (isOverdue && status.state === "TASK_UNREACHABLE" && !isOver(task)) {
    const message =
      "The task's agent is unreachable; the agent stops the task at the time limit on its own";
    return { id: task.id, state: status.state, message, isAbandoned: true };
  }
  const isNews = wasOvertaken(status, task.state) || (status.state !== task.state && !isOver(task));
  return isNews ? { id: task.id, state: status.state, message: storedMessage(status) } : task;
}

function stateOf(tasks: readonly TaskEntry[]): InstanceState {
  if (!tasks.every(isOver)) return "RUNNING";
  if (tasks.some(hasFailed)) return "FAILED";
  return tasks.some(({ state }) => state !== "TASK_FINISHED") ? "KILLED" : "FINISHED";
}
