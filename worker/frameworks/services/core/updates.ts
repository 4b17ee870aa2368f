/** Status updates. Handling one twice changes nothing. */

import { isGpuFailure } from "../../../protocol/agents/gpu-attributes.ts";
import { isAway, isTerminal } from "../../../protocol/task-state.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { neverRan } from "../../../sdk/never-ran.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { withRemovalCause } from "../../core/launches.ts";
import { parseTaskId } from "../model/ids.ts";
import { handleBackupUpdate } from "./backups/tasks.ts";
import { backOff, countUnhealthy, recordFailure } from "./instances/backoff.ts";
import { afterExit, isFailure } from "./instances/exits.ts";
import { RESTART_MS } from "./instances/loans.ts";
import { failuresAfter } from "./instances/restart-count.ts";
import { endRun } from "./instances/steps.ts";
import { announceCutOff } from "./instances/stuck.ts";
import { withReadings, withStatus } from "./instances/task-status.ts";
import {
  leaveSharedVolumes,
  putInstance,
  removeInstance,
  stagedLaunch,
} from "./lifecycle/instances.ts";
import { isBeingDrained } from "./placing/maintenance.ts";
import { staysInPlace } from "./rows/bounds.ts";
import { hasVolumes, shownState, taskHealth } from "./rows/instance-facts.ts";
import type { InstanceRow, Launch, Task } from "./rows.ts";
import { agentOf, definitionOf, targetOf } from "./selectors.ts";
import { notifyOfTask, type Turn } from "./turn.ts";
import { unknownTask } from "./volume-store/orphaned-tasks.ts";

export function handleUpdate(turn: Turn, reported: mesos.TaskStatus): void {
  const before = instanceOf(turn, reported);
  const agent = before && agentOf(turn.state, before);
  const status = agent ? withRemovalCause(reported, agent) : reported;
  const old = before?.launch?.tasks.find(({ id }) => id === status.task_id.value);
  if (before?.launch === undefined || old === undefined) {
    if (!handleBackupUpdate(turn, status)) unknownTask(turn, status);
    return;
  }
  reportSkippedStart(turn, before, old, status);
  const gauges = before.launch.stop ? undefined : status.rimrock?.gauges;
  const task = withReadings(withStatus(old, status, turn.nowMs), gauges, turn.nowMs);
  if (isTerminal(old.state) || isSameJson(old, task)) return;
  const tasks = before.launch.tasks.map((each) => (each === old ? task : each));
  // Only the agent's own updates have a UUID.
  const isHeard = status.uuid !== undefined || (isAway(old.state) && !isAway(task.state));
  const isPresumedLost = isHeard ? undefined : before.launch.isPresumedLost;
  const launch = { ...before.launch, tasks, isPresumedLost };
  const isDrained =
    (isTerminal(status.state) && status.reason === "REASON_AGENT_DRAINING") ||
    isPinnedToDrained(turn, before, launch);
  const isLost = tasks.some(({ state }) => isAway(state)) || takesAgentAway(status) || isDrained;
  const { reservation } = before;
  const instance = {
    ...before,
    launch,
    lostSinceMs: isLost ? (before.lostSinceMs ?? turn.nowMs) : undefined,
    isDrained: isDrained || undefined,
    ...(before.member !== undefined && { firstRunMs: before.firstRunMs ?? task.startedMs }),
    ...(reservation &&
      task.startedMs !== undefined && { reservation: { ...reservation, isConfirmed: true } }),
  };
  reportChanges(turn, instance, { old, task });
  const { count = 0, last_end } = status.rimrock?.restart ?? {};
  if (last_end !== undefined && count > (old.restart?.count ?? 0)) {
    const message = `${last_end} (restart ${count} by the agent, while the control plane was unreachable)`;
    recordFailure(turn, before, { ...task, state: "TASK_FAILED", message });
  }
  if (task.state === "TASK_KILLED" && status.healthy === false && launch.stop === undefined) {
    notifyOfTask(turn, instance, task, { type: "KILLED_UNHEALTHY" });
    // The task's own message names only the signal.
    const cause = task.health.find(({ isAlive }) => isAlive === false)?.lastFailureCause;
    const message = cause ? `Health check failed: ${cause}` : task.message;
    recordFailure(turn, instance, { ...task, message });
  }
  if ((isLost || isTerminal(task.state)) && endRun(turn, instance, task, status)) return;
  if (tasks.every(({ state }) => isTerminal(state))) endLaunch(turn, instance, status);
  else putInstance(turn, instance);
}

/** After a restore, a later launch than the row knows may run on the instance's reservation. */
function instanceOf(turn: Turn, status: mesos.TaskStatus): InstanceRow | undefined {
  const { instanceId = "", incarnation = 0 } = parseTaskId(status.task_id.value) ?? {};
  const known = turn.state.instances.get(instanceId);
  if (!known?.reservation || incarnation <= known.incarnation) return known;
  const isHere = status.agent_id?.value === known.site?.agentId && !isTerminal(status.state);
  if (!isHere || known.goal !== "RUNNING") return known;
  const { spec } = definitionOf(turn.state, known);
  const launch = stagedLaunch(turn, spec, { id: known.id, incarnation });
  return putInstance(turn, { ...known, incarnation, launch, isUpdating: undefined });
}

/** The instance has ended on an agent that will make no offer until it is reactivated. */
function isPinnedToDrained({ state }: Turn, instance: InstanceRow, { tasks }: Launch): boolean {
  return (
    tasks.every((task) => isTerminal(task.state)) &&
    isBeingDrained(state, instance.site?.agentId ?? "") &&
    staysInPlace(definitionOf(state, instance).spec)
  );
}

function isPreempted(status: mesos.TaskStatus): boolean {
  return status.rimrock_preempted_by !== undefined;
}

/** The agent is drained, or taken down for maintenance. */
function takesAgentAway({ state, reason }: mesos.TaskStatus): boolean {
  return state === "TASK_LOST" || (isTerminal(state) && reason === "REASON_AGENT_DRAINING");
}

/** The master skips an outdated TASK_STARTING, but clients of Marathon's event stream expect it. */
function reportSkippedStart(
  turn: Turn,
  instance: InstanceRow,
  old: Task,
  status: mesos.TaskStatus,
): void {
  const { launch } = instance;
  const isSkipped = old.state === "TASK_STAGING" && status.state === "TASK_RUNNING" && status.uuid;
  if (!isSkipped || launch === undefined) return;
  const task = withStatus(old, { ...status, state: "TASK_STARTING" }, turn.nowMs);
  const tasks = launch.tasks.map((each) => (each === old ? task : each));
  if (shownState(instance, old) === shownState(instance, task)) return;
  notifyOfTask(turn, { ...instance, launch: { ...launch, tasks } }, task, { type: "TASK_CHANGED" });
}

function reportChanges(
  turn: Turn,
  instance: InstanceRow,
  { old, task }: { readonly old: Task; readonly task: Task },
): void {
  if (shownState(instance, old) !== shownState(instance, task)) {
    notifyOfTask(turn, instance, task, { type: "TASK_CHANGED" });
  }
  for (const [check, { isAlive, consecutiveFailures }] of task.health.entries()) {
    const before = old.health[check];
    if (consecutiveFailures > (before?.consecutiveFailures ?? 0)) {
      notifyOfTask(turn, instance, task, { type: "HEALTH_CHECK_FAILED", check });
    }
    if (isAlive !== before?.isAlive && isAlive !== undefined) {
      notifyOfTask(turn, instance, task, { type: "HEALTH_CHANGED", check });
    }
  }
  if (task.unreachable && !old.unreachable) announceCutOff(turn, instance, task.unreachable);
  if (task.isReady && !old.isReady) notifyOfTask(turn, instance, task, { type: "TASK_READY" });
}

function endLaunch(
  turn: Turn,
  instance: InstanceRow & { readonly launch: Launch },
  status: mesos.TaskStatus,
): void {
  const failed = failedTask(instance.launch, status);
  const ended = exitedTask(instance.launch, status);
  const next = ended && afterExit(turn.state, instance, ended);
  const hasCompleted = next?.exit && !isFailure(next.exit);
  if (failed !== undefined && !hasCompleted) recordFailure(turn, instance, failed, status.reason);
  else if (!next?.exit && wasKilledUnhealthy(instance.launch, status))
    countUnhealthy(turn, instance);
  const retryMs = failed && !next?.exit ? backOff(turn, instance, instance.launch) : undefined;
  const stays = staysInPlace(definitionOf(turn.state, instance).spec);
  const { goal, incarnation, reservation } = instance;
  const wasNeverReserved =
    status.reason === "REASON_INVALID_OFFERS" &&
    incarnation === 1 &&
    reservation?.isConfirmed === false;
  if (wasNeverReserved || (stays && status.state === "TASK_GONE_BY_OPERATOR")) {
    // There is nothing on that machine to wait for, or to release.
    removeInstance(turn, { ...instance, reservation: undefined });
  } else if (goal === "DECOMMISSIONED" || (goal === "STOPPED" && !hasVolumes(instance))) {
    removeInstance(turn, instance);
  } else {
    leaveSharedVolumes(turn, instance);
    const freed = stays ? {} : { site: undefined, lostSinceMs: undefined };
    const hasFailed = failed !== undefined || wasKilledUnhealthy(instance.launch, status);
    putInstance(turn, {
      ...instance,
      ...freed,
      ...next,
      launch: undefined,
      sinceMs: turn.nowMs,
      retryMs,
      keepsRoomMs: keepsRoom(turn, instance, status)
        ? (retryMs ?? turn.nowMs) + RESTART_MS
        : undefined,
      failures: failuresAfter(instance, { hasFailed }),
    });
  }
}

/** Whether it has worked before, and can be expected to start again. */
function keepsRoom({ state }: Turn, instance: InstanceRow, status: mesos.TaskStatus): boolean {
  const hasWorked = instance.launch?.isProved || instance.keepsRoomMs !== undefined;
  const cannotStart =
    status.state === "TASK_ERROR" || status.reason === "REASON_CONTAINER_LAUNCH_FAILED";
  return (
    hasWorked &&
    !cannotStart &&
    !isPreempted(status) &&
    targetOf(state, instance.serviceId).rollout !== undefined
  );
}

/** Unlike `failedTask`, it counts lost machines and kills by others, but no rejected launch. */
function exitedTask({ tasks: [task], stop }: Launch, status: mesos.TaskStatus): Task | undefined {
  if (stop || isPreempted(status) || status.reason === "REASON_AGENT_DRAINING") return undefined;
  const hasRun = task?.startedMs !== undefined || /FINISHED|FAILED/.test(status.state);
  return hasRun ? task : undefined;
}

function wasKilledUnhealthy({ tasks, stop }: Launch, status: mesos.TaskStatus): boolean {
  if (stop || takesAgentAway(status) || isPreempted(status)) return false;
  return tasks.some((task) => task.state === "TASK_KILLED" && taskHealth(task) === false);
}

/** The task that ended the launch by itself. Kills, lost launches and failed GPUs do not count. */
function failedTask({ tasks, stop }: Launch, status: mesos.TaskStatus): Task | undefined {
  const mayHaveRun = tasks.some(({ startedMs }) => startedMs !== undefined);
  // A launch that an agent drops is a failure, so that the next one waits for the back-off.
  const wasLost = neverRan(status, { mayHaveRun, countsEveryDrop: false });
  if (
    stop ||
    wasLost ||
    isPreempted(status) ||
    tasks.some(({ message }) => isGpuFailure(message)) ||
    takesAgentAway(status) ||
    status.state === "TASK_GONE_BY_OPERATOR"
  )
    return undefined;
  if (tasks.every((task) => task.state === "TASK_FINISHED")) return tasks[0];
  return tasks.find((task) => task.state !== "TASK_KILLED" && task.state !== "TASK_FINISHED");
}
