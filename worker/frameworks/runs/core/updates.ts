/** Follows the tasks of runs. */

import { PREEMPTED_BY_OWNER } from "../../../protocol/agents/spare.ts";
import { decidingTasks } from "../../../protocol/runs/run-text.ts";
import type { InstanceState } from "../../../protocol/runs/runs.ts";
import { isFinal } from "../../../protocol/task-state.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { least } from "../../../std/least.ts";
import { formatSpan } from "../../../std/readable.ts";
import {
  type Action,
  actionAfter,
  avoidsAgent,
  causeOf,
  isMaintenance,
} from "../../core/attempts.ts";
import {
  askAgainAtMs,
  exitCodeOf,
  neverArrived,
  storedMessage,
  wasOvertaken,
  withRemovalCause,
} from "../../core/launches.ts";
import { fleetNewsMs, newAbsence } from "../../core/unreachable.ts";
import { announceIfStuck, endIfDone } from "./endings.ts";
import { updateMember } from "./gangs.ts";
import { holdIfUnseen } from "./import.ts";
import { noteFailure, repeated, saveInstance } from "./instances.ts";
import type { RunsTurn } from "./kinds.ts";
import { isStopping } from "./outlook.ts";
import {
  causeOfLaunch,
  causeOfTask,
  hasFailed,
  type InstanceRow,
  isOver,
  type Launch,
  type RunRow,
  type TaskEntry,
} from "./rows.ts";
import { stopSidecars, withoutUnreachableSidecars } from "./sidecars.ts";

/** Of one attempt. */
const LAUNCHES_MAX = 10;

export function applyUpdate(turn: RunsTurn, reported: mesos.TaskStatus): void {
  const { state } = turn;
  const site = state.instanceOfTask(reported.task_id.value)?.launch?.site;
  const status = site ? withRemovalCause(reported, site) : reported;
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
    completeResult(turn, status);
    return;
  }
  const run = state.run(instance.runId);
  const { launch, launches, earlierLaunches = 0 } = instance;
  const isRepeated =
    !run.gang &&
    neverArrived(state.session, launch, status) &&
    launches - earlierLaunches < LAUNCHES_MAX;
  const after: InstanceRow = isRepeated
    ? { ...instance, state: isStopping(run, instance) ? "KILLED" : "WAITING", launch: undefined }
    : recorded(turn, instance, launch, status);
  // A gang that is stopping gives up a member as soon as the kill finds it unreachable.
  if (after === instance && !run.gang) return;
  // The master has forgotten the task's agent, which may still return. An imported task may only
  // be on its way to this cluster, and a gang adds its own orphans.
  const isForgotten = status.state === "TASK_UNKNOWN" && !isRepeated && !run.gang;
  if (isForgotten && (!run.imported || isStopping(run, instance)))
    state.orphans.add(run, status.task_id.value, launch.site.agentId);
  const wasAbsent = state.absent.has(run.id);
  if (run.gang) updateMember(turn, { before: instance, after }, status);
  else if (instance.state === "RUNNING" && after.state !== "RUNNING") {
    endAttempt(turn, run, after);
    const isFailure = isRepeated
      ? status.reason !== "REASON_INVALID_OFFERS"
      : after.launch && avoidsAgent(causeOfLaunch(after.launch));
    if (isFailure) noteFailure(turn, run.id, after.launch ?? launch);
  } else {
    saveInstance(state, after);
    stopSidecars(state, after);
  }
  holdIfUnseen(turn, state.run(run.id), status);
  // The earlier absences may all be on temporary machines, which raise no alert at first.
  const isNews = after.launch?.absence && !launch.absence && !after.launch.absence.awaitsFleet;
  if (!wasAbsent || (isNews && state.session.hasFleets && !state.run(run.id).hasAlert))
    announceIfStuck(turn, run);
  endIfDone(turn, state.run(run.id));
}

function actionOf(run: RunRow, instance: InstanceRow): Action {
  const { launch } = instance;
  if (launch === undefined || isStopping(run, instance)) return "END";
  const mayHaveRun = launch.tasks.some((task) => causeOfTask(task) !== "NOT_STARTED");
  return actionAfter("run", causeOfLaunch(launch), run, { ...instance, mayHaveRun });
}

function endAttempt(turn: RunsTurn, run: RunRow, instance: InstanceRow): void {
  const { state } = turn;
  const wasHeldBack = state.wantedCount(run) === 0;
  const action = actionOf(run, instance);
  const cause = instance.launch && causeOfLaunch(instance.launch);
  const next = action === "END" ? instance : repeated(turn, instance, action, cause);
  saveInstance(state, next);
  // An offer that was declined meanwhile may suit it.
  if (next.state === "WAITING" || (wasHeldBack && state.wantedCount(run) > 0))
    state.session.revive(run.role);
}

/** Adds the exit code to an archived failure, if a reconciliation has overtaken its update. */
function completeResult({ state, nowMs }: RunsTurn, status: mesos.TaskStatus): void {
  const [, runId = "", number] = /^([^.]+)\.(\d{1,6})/.exec(status.task_id.value) ?? [];
  if (!state.arrays.has(runId)) return;
  const result = state.archive.result({ runId, number: Number(number) }, "UNSUCCESSFUL");
  if (result?.launch === undefined) return;
  const tasks = result.launch.tasks.map((task) => updated(state.run(runId), task, status, nowMs));
  state.archive.putResult({ ...result, launch: { ...result.launch, tasks } });
}

export function askAboutUnreachable(turn: RunsTurn): void {
  const { state, nowMs } = turn;
  for (;;) {
    const instance = state.instances.get(state.questions.takeDue(nowMs) ?? "");
    if (instance?.launch === undefined) return;
    const { launch } = instance;
    for (const task of launch.tasks) if (!isOver(task)) state.session.ledger.ask(task.id);
    const isUnexplained = (fleetNewsMs(launch.absence) ?? Infinity) <= nowMs;
    const absence =
      isUnexplained && launch.absence
        ? { ...launch.absence, awaitsFleet: undefined }
        : launch.absence;
    const askAtMs = least([askAgainAtMs(nowMs, launch), fleetNewsMs(absence)]);
    state.instances.put({ ...instance, launch: { ...launch, absence, askAtMs } });
    if (isUnexplained) announceIfStuck(turn, state.run(instance.runId));
  }
}

function recorded(
  { state, nowMs }: RunsTurn,
  instance: InstanceRow,
  before: Launch,
  status: mesos.TaskStatus,
): InstanceRow {
  const run = state.run(instance.runId);
  const reported = before.tasks.map((task) => {
    const after = updated(run, task, status, nowMs);
    return after !== task && isRequeued(run, instance, after)
      ? { ...after, reason: "REQUEUED" as const }
      : after;
  });
  const tasks = withoutUnreachableSidecars(state, run, { ...before, tasks: reported });
  const isAway = tasks.some((task) => task.state === "TASK_UNREACHABLE" && !isOver(task));
  // The tasks of a group return one by one, and earlier releases stored no absence.
  const absence = isAway ? (before.absence ?? newAbsence(before.site, nowMs)) : undefined;
  const isSame = absence === before.absence && tasks.every((task, at) => task === before.tasks[at]);
  if (before.mayHaveRun && isSame) return instance;
  const hasArrived = before.hasArrived || status.state !== "TASK_UNREACHABLE";
  const launch = {
    ...before,
    tasks,
    mayHaveRun: true,
    hasArrived,
    absence,
    askAtMs: isAway
      ? least([askAgainAtMs(nowMs, { hasArrived }), fleetNewsMs(absence)])
      : undefined,
  };
  return { ...instance, state: stateOf(tasks), launch };
}

/** Whether the task has ended in order to start again. */
function isRequeued(run: RunRow, instance: InstanceRow, task: TaskEntry): boolean {
  if (run.stop || instance.launch?.isKilled || task.reason !== undefined || task.sidecar)
    return false;
  if (task.state === "TASK_KILLED") return instance.launch?.isRequeued === true;
  return task.state === "TASK_FAILED" && exitCodeOf(task) === (run.requeueExitCode ?? Number.NaN);
}

/** The master responds to the kill of an unreachable task with TASK_UNREACHABLE. */
function updated(run: RunRow, task: TaskEntry, status: mesos.TaskStatus, nowMs: number): TaskEntry {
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
    sidecar: task.sidecar,
    spare: task.spare,
    state: status.state,
    message: storedMessage(status),
    containerId: container?.value ?? task.containerId,
    parentContainerId: container?.parent?.value ?? task.parentContainerId,
    startedMs: task.startedMs ?? (status.state === "TASK_RUNNING" ? nowMs : undefined),
    endedMs: task.endedMs ?? (isFinal(status.state) ? nowMs : undefined),
  };
  const cause = isOver(entry) ? causeOf(status) : undefined;
  if (cause === "PREEMPTED") {
    const by = status.rimrock_preempted_by;
    return { ...entry, reason: cause, preemptedBy: by === PREEMPTED_BY_OWNER ? undefined : by };
  }
  if (cause === "DRAINED") {
    const why = isMaintenance(status)
      ? "machine was taken down for maintenance"
      : "agent was drained";
    return { ...entry, message: `Stopped because its ${why}`, isDrained: true };
  }
  if (cause !== "TIME_LIMIT" || !run.timeLimitSeconds) return entry;
  const message = `Exceeded the time limit of ${formatSpan(run.timeLimitSeconds * 1_000)}`;
  return { ...entry, message, reason: "TIME_LIMIT" };
}

function stateOf(all: readonly TaskEntry[]): InstanceState {
  if (!all.every(isOver)) return "RUNNING";
  const tasks = decidingTasks(all);
  if (tasks.some(hasFailed)) return "FAILED";
  return tasks.some(({ state }) => state !== "TASK_FINISHED") ? "KILLED" : "FINISHED";
}
