/** The moves in an instance's life. Each marks its service dirty. */

import { type RunSpec, tasksOf } from "../../../../protocol/services/run-spec.ts";
import { isTerminal } from "../../../../protocol/task-state.ts";
import { uuid } from "../../../../std/uuid.ts";
import type { Author } from "../../../core/contract.ts";
import { instanceIdOf, parentOf, taskIdOf } from "../../model/ids.ts";
import { offlineModeOf } from "../facts/offline-mode.ts";
import { writtenVolumes } from "../facts/shared-volumes.ts";
import { waitsForUnreachable } from "../rows/bounds.ts";
import { hasVolumes, MEMBER_DIGITS } from "../rows/instance-facts.ts";
import type { Definition, InstanceRow, Launch, Stop } from "../rows.ts";
import { definitionAt, definitionOf, targetOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { notifyOfAllTasks, type Turn, wakeGroup } from "../turn.ts";
import { addOrphanedTask } from "../volume-store/orphaned-tasks.ts";
import { destroyCopy, leaveReservation } from "../volume-store/transitions.ts";

export function putInstance(turn: Turn, instance: InstanceRow): InstanceRow {
  const before = turn.state.instances.get(instance.id);
  turn.dirty.add(instance.serviceId);
  turn.state.instances.put(instance);
  forgetLostAgent(turn, before?.site?.agentId);
  return instance;
}

export function createInstance(
  turn: Turn,
  { id: serviceId, version, revision }: Definition,
  own: Partial<Pick<InstanceRow, "id" | "member" | "site" | "exit" | "hasOlderData">> = {},
): InstanceRow {
  const seq = turn.state.tables.newSeq();
  const id = newInstanceId(turn, serviceId, own.member);
  const fresh = { goal: "RUNNING", incarnation: 0, sinceMs: turn.nowMs } as const;
  return putInstance(turn, { seq, id, serviceId, version, revision, ...fresh, ...own });
}

export function newInstanceId(turn: Turn, serviceId: string, member: number | undefined): string {
  // A step's seed has only 32 bits, so the time goes into the id as well.
  const time = (turn.nowMs >>> 0).toString(16).padStart(8, "0");
  const number = member?.toString().padStart(MEMBER_DIGITS, "0") ?? "";
  const tail = `${time}${number}`.slice(-12);
  return instanceIdOf(serviceId, `${uuid(turn.random).slice(0, -tail.length)}${tail}`);
}

export function stagedLaunch(
  { nowMs }: Turn,
  spec: RunSpec,
  { id, incarnation }: Pick<InstanceRow, "id" | "incarnation">,
): Launch {
  const tasks = tasksOf(spec).map(({ name, healthChecks, readinessChecks }) => ({
    id: taskIdOf(id, name, incarnation),
    name,
    state: "TASK_STAGING" as const,
    changedMs: nowMs,
    ipAddresses: [],
    health: Array.from({ length: healthChecks }, () => ({ consecutiveFailures: 0 })),
    isReady: readinessChecks === 0,
    offline: offlineModeOf(spec),
  }));
  return { stagedMs: nowMs, tasks, isProved: false };
}

/** Stores the instance and ends its launch, if it has one. What follows depends on its goal. */
export function stopInstance(turn: Turn, instance: InstanceRow): void {
  const { launch } = instance;
  if (launch === undefined || launch.stop !== undefined) {
    putInstance(turn, instance);
    return;
  }
  const stop = newStop(turn, instance);
  notifyOfAllTasks(turn, putInstance(turn, { ...instance, launch: { ...launch, stop } }));
}

/** Only an instance that may have been among the endpoints has requests to finish. */
export function newStop({ state, nowMs }: Turn, instance: InstanceRow): Stop {
  const { serviceId } = instance;
  const newest =
    state.services.get(serviceId) ??
    definitionAt(state, serviceId, targetOf(state, serviceId).version);
  const { drainSeconds } = newest.spec.rimrock;
  const mayHaveServed = instance.launch?.tasks.some(
    (task) =>
      task.state === "TASK_RUNNING" && task.health.every((it) => it.firstSuccessMs !== undefined),
  );
  if (!mayHaveServed || drainSeconds === 0) return { state: "KILLING" };
  return { state: "DRAINING", dueMs: nowMs + Math.ceil(drainSeconds * 1_000) };
}

/** A successor must not start while this one has data, or may still run under the same number. */
export function holdsItsPlace(instance: InstanceRow): boolean {
  return hasVolumes(instance) || (instance.member !== undefined && instance.launch !== undefined);
}

/** The service no longer needs it. Its volumes stay. */
export function retire(turn: Turn, instance: InstanceRow): void {
  if (holdsItsPlace(instance)) stopInstance(turn, { ...instance, goal: "STOPPED" });
  else if (instance.launch && keepsUnreachable(turn.state, instance.serviceId))
    stopInstance(turn, { ...instance, goal: "DECOMMISSIONED" });
  else decommission(turn, instance, {});
}

/** Whether the service keeps unreachable instances until they end, or are wiped or deleted. */
export function keepsUnreachable(state: State, serviceId: string): boolean {
  const { version, count } = targetOf(state, serviceId);
  const { spec } = definitionAt(state, serviceId, version);
  return state.services.has(serviceId) && waitsForUnreachable(spec, count);
}

/** It goes for good, and its volumes are destroyed in the name of `author`. */
export function decommission(turn: Turn, instance: InstanceRow, author: Author): void {
  if (hasVolumes(instance)) destroyCopy(turn, instance, author);
  const isOver = instance.launch === undefined || instance.lostSinceMs !== undefined;
  if (isOver) removeInstance(turn, instance);
  else stopInstance(turn, { ...instance, goal: "DECOMMISSIONED" });
}

/** Tasks that may still run are killed when they return. Volumes stay, unless they were wiped. */
export function removeInstance(turn: Turn, instance: InstanceRow): void {
  const { state } = turn;
  const { id, site, launch } = instance;
  leaveReservation(turn, instance);
  state.instances.delete(id);
  if (launch) leaveSharedVolumes(turn, instance);
  turn.dirty.add(instance.serviceId);
  forgetLostAgent(turn, site?.agentId);
}

/** Removes the instance at once, and kills its tasks now or when they return. */
export function abandonInstance(turn: Turn, instance: InstanceRow): void {
  removeInstance(turn, instance);
  for (const task of instance.launch?.tasks ?? []) turn.state.session.ledger.kill(task.id);
}

/** The next exclusive writer waits until the launch has ended (`facts/writers.ts`). */
export function leaveSharedVolumes(turn: Turn, instance: InstanceRow): void {
  const { state } = turn;
  const { serviceId, site, launch } = instance;
  if (!site || !state.index.sharedOfGroup.has(parentOf(serviceId))) return;
  const { spec } = definitionOf(state, instance);
  const writes = writtenVolumes(state, spec).map(({ id }) => id);
  if (writes.length === 0) return;
  wakeGroup(turn, parentOf(serviceId));
  const fields = { serviceId, agentId: site.agentId, role: spec.role, writes };
  for (const { id } of launch?.tasks.filter((task) => !isTerminal(task.state)) ?? [])
    addOrphanedTask(turn, { ...fields, id, kind: "TASK", isGivenUp: true });
}

/** Gives up a place whose reservation never came about. Volumes that a task may have used stay. */
export function dropUnreserved(turn: Turn, instance: InstanceRow): void {
  if (instance.incarnation === 0) decommission(turn, instance, {});
  else removeInstance(turn, instance);
}

export function forgetLostAgent({ state }: Turn, agentId: string | undefined): void {
  if (agentId === undefined || state.index.instancesOfAgent.has(agentId)) return;
  if (state.agents.get(agentId)?.isLost) state.agents.delete(agentId);
}
