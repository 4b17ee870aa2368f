/** Follows the tasks of runs. */

import type { InstanceState } from "../../../protocol/runs.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { formatSpan } from "../../../std/readable.ts";
import { askAgainAtMs, neverArrived, storedMessage, wasOvertaken } from "../../core/launches.ts";
import { endIfDone } from "./endings.ts";
import { updateMember } from "./gangs.ts";
import { requeued, saveInstance, noteFailure } from "./instances.ts";
import type { RunsTurn } from "./kinds.ts";
import { hasFailed, type InstanceRow, isOver, type Launch, type RunRow, type TaskEntry, causeOfLaunch } from "./rows.ts";
import type { State } from "./state.ts";
import { actionAfter, avoidsAgent } from "../../core/attempts.ts";

/** Of one attempt. */
const LAUNCHES_MAX = 10;

export function applyUpdate(turn: RunsTurn, status: mesos.TaskStatus): void {
  const { state } = turn;
  const gangId = state.orphans.update(status);
  if (gangId !== undefined) {
    const gang = state.runs.get(gangId);
    if (gang && !state.orphans.has(status.task_id.value) && state.wantedCount(gang) > 0)
      state.session.revive(gang.role);
    return;
  }
  const instance = state.instanceOfTask(status.task_id.value);
  if (instance?.launch === undefined) {
    // A task that a restored backup does not know is still somebody's work, so it runs on.
    state.session.ledger.forget(status.task_id.value);
    completeResult(state, status);
    return;
  }
  const run = state.run(instance.runId);
  const { launch, launches, earlierLaunches = 0 } = instance;
  const isRepeated =
    !run.gang &&
    neverArrived(state.session, launch, status) &&
    launches - earlierLaunches < LAUNCHES_MAX;
  const after: InstanceRow = isRepeated
    ? { ...instance, state: run.stop ? "KILLED" : "WAITING", launch: undefined }
    : recorded(turn, instance, launch, status);
  if (after === instance) return;
  if (run.gang) updateMember(turn, { before: instance, after }, status);
  else if (instance.state === "RUNNING" && after.state !== "RUNNING") {
    endAttempt(state, run, after);
    const isFailure = isRepeated
      ? status.reason !== "REASON_INVALID_OFFERS"
      : after.launch && avoidsAgent(causeOfLaunch(after.launch));
    if (isFailure) noteFailure(turn, run.id, launch);
  } else saveInstance(state, after);
  endIfDone(turn, state.run(run.id));
}

/** The instance is requeued if it was preempted, or has a retry left after a failure or drain. */
function endAttempt(state: State, run: RunRow, instance: InstanceRow): void {
  const { retriesUsed = 0, launch } = instance;
  const wasHeldBack = state.wantedCount(run) === 0;
  const history = { retriesUsed, mayHaveRun: true };
  const action = launch && !run.stop ? actionAfter("run", causeOfLaunch(launch), run, history) : "END";
  const counted = action === "RETRY" ? { ...instance, retriesUsed: retriesUsed + 1 } : instance;
  const next = action === "END" ? instance : requeued(state, counted);
  saveInstance(state, next);
  // An offer that was declined meanwhile may suit it.
  if (next.state === "WAITING" || (wasHeldBack && state.wantedCount(run) > 0))
    state.session.revive(run.role);
}

/** Adds the exit code to an archived failure, if a reconciliation has overtaken its update. */
function completeResult(state: State, status: mesos.TaskStatus): void {
  const [, runId = "", number] = /^([^.]+)\.(\d{1,6})/.exec(status.task_id.value) ?? [];
  if (!state.arrays.has(runId)) return;
  const result = state.archive.result({ runId, number: Number(number) }, "UNSUCCESSFUL");
  if (result?.launch === undefined) return;
  const tasks = result.launch.tasks.map((task) => updated(state.run(runId), task, status));
  state.archive.putResult({ ...result, launch: { ...result.launch, tasks } });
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

function recorded(
  { state, nowMs }: RunsTurn,
  instance: InstanceRow,
  before: Launch,
  status: mesos.TaskStatus,
): InstanceRow {
  const tasks = before.tasks.map((task) => updated(state.run(instance.runId), task, status));
  if (before.mayHaveRun && tasks.every((task, index) => task === before.tasks[index]))
    return instance;
  const isAway = tasks.some((task) => task.state === "TASK_UNREACHABLE" && !isOver(task));
  const hasArrived = before.hasArrived || status.state !== "TASK_UNREACHABLE";
  const launch = {
    ...before,
    tasks,
    mayHaveRun: true,
    hasArrived,
    askAtMs: isAway ? askAgainAtMs(nowMs, { hasArrived }) : undefined,
  };
  return { ...instance, state: stateOf(tasks), launch };
}

/** The master responds to the kill of an unreachable task with TASK_UNREACHABLE. */
function updated(run: RunRow, task: TaskEntry, status: mesos.TaskStatus): TaskEntry {
  if (task.isAbandoned || task.id !== status.task_id.value) return task;
  if (run.stop?.state === "TIMED_OUT" && status.state === "TASK_UNREACHABLE" && !isOver(task)) {
    const message =
      "The task's agent is unreachable; the agent stops the task at the time limit on its own";
    return { ...task, state: status.state, message, isAbandoned: true };
  }
  const isNews = wasOvertaken(status, task.state) || (status.state !== task.state && !isOver(task));
  if (!isNews) return task;
  const container = status.container_status?.container_id;
  const entry = {
    id: task.id,
    state: status.state,
    message: storedMessage(status),
    containerId: container?.value ?? task.containerId,
    parentContainerId: container?.parent?.value ?? task.parentContainerId,
  };
  if (status.rimrock_preempted_by !== undefined && isOver(entry) && entry.state !== "TASK_FINISHED")
    return { ...entry, reason: "PREEMPTED" };
  if (status.reason === "REASON_AGENT_DRAINING" && entry.state === "TASK_KILLED")
    return { ...entry, message: "Stopped because its agent was drained", isDrained: true };
  if (status.reason !== "REASON_MAX_COMPLETION_TIME_REACHED" || !run.timeLimitSeconds) return entry;
  const message = `Exceeded the time limit of ${formatSpan(run.timeLimitSeconds * 1_000)}`;
  return { ...entry, message, reason: "TIME_LIMIT" };
}

function stateOf(tasks: readonly TaskEntry[]): InstanceState {
  if (!tasks.every(isOver)) return "RUNNING";
  if (tasks.some(hasFailed)) return "FAILED";
  return tasks.some(({ state }) => state !== "TASK_FINISHED") ? "KILLED" : "FINISHED";
}
