/** What an instance's row says about it. */

import { isAway, isTerminal } from "../../../../protocol/task-state.ts";
import type * as mesos from "../../../../protocol/v1/mesos.ts";
import type { InstanceRow, Task } from "../rows.ts";

/** A task that drains shows as TASK_KILLING, so that load balancers drop it before its signal. */
export function shownState({ launch }: InstanceRow, { state }: Task): mesos.TaskState {
  return launch?.stop && !isTerminal(state) && !isAway(state) ? "TASK_KILLING" : state;
}

/** It should run, and has no launch. */
export function isWaiting({ goal, launch, exit }: InstanceRow): boolean {
  return goal === "RUNNING" && launch === undefined && exit === undefined;
}

/** Its tasks run, as far as is known, and it is not being stopped. */
export function isRunning(instance: InstanceRow): boolean {
  const tasks = unfinishedTasks(instance);
  if (tasks.length === 0 || instance.launch?.stop || instance.launch?.isPresumedLost) return false;
  return tasks.every(({ state }) => state === "TASK_RUNNING");
}

/** False if a check fails. Undefined without health checks, and until all have a result. */
export function healthOf(instance: InstanceRow): boolean | undefined {
  return taskHealth({ health: unfinishedTasks(instance).flatMap(({ health }) => health) });
}

export function taskHealth({ health }: Pick<Task, "health">): boolean | undefined {
  if (health.some(({ isAlive }) => isAlive === false)) return false;
  return health.length > 0 && health.every(({ isAlive }) => isAlive) ? true : undefined;
}

/** Running, healthy and ready: it belongs in the list of endpoints. */
export function isServing(instance: InstanceRow): boolean {
  const passes = ({ health, isReady, restart }: Task) =>
    isReady && !restart?.down && health.every(({ isAlive }) => isAlive);
  return (
    isRunning(instance) && unfinishedTasks(instance).every((it) => passes(it) && !it.unreachable)
  );
}

/** What a deployment waits for. */
export function isDone(instance: InstanceRow): boolean {
  return instance.launch?.isProved === true && isServing(instance);
}

/** It has exited with code 0, or a rollback has returned it to an earlier exit. */
export function isCompleted({ exit, incarnation }: InstanceRow): boolean {
  return exit !== undefined && (exit.state === "TASK_FINISHED" || incarnation === 0);
}

export function hasGauges({ launch }: InstanceRow): boolean {
  return (
    launch?.tasks.some((it) => it.gaugeRequest || it.rights || it.gauges?.readings.length) === true
  );
}

/** When its last task began to run, or else when it was launched or began to wait. */
export function startedMsOf({ launch, sinceMs }: InstanceRow): number {
  if (launch === undefined) return sinceMs;
  return Math.max(...launch.tasks.map(({ startedMs = launch.stagedMs }) => startedMs));
}

/** A pod goes on when one of its containers finishes. */
function unfinishedTasks({ launch }: InstanceRow): readonly Task[] {
  return launch?.tasks.filter(({ state }) => state !== "TASK_FINISHED") ?? [];
}

/** Its volumes may hold data, and nobody has asked to destroy them. */
export function mayHaveData(instance: InstanceRow): boolean {
  const { goal, incarnation, reservation } = instance;
  const wasCreated = incarnation > 0 || reservation?.isConfirmed === true;
  return hasVolumes(instance) && goal !== "DECOMMISSIONED" && wasCreated;
}

export function hasVolumes({ reservation }: InstanceRow): boolean {
  return reservation !== undefined && reservation.volumeIds.length > 0;
}

/** A member's id ends in its number, so that its volumes can be told apart without its row. */
export const MEMBER_DIGITS = 5;

export function memberInId(instanceId: string): number {
  return Number(instanceId.slice(-MEMBER_DIGITS));
}
