/** Keeps the right number of instances. */

import { schedulingOf } from "../../../protocol/services/run-spec.ts";
import { chooseVictims } from "../../../sdk/placement/victims.ts";
import { needsOf } from "../model/needs.ts";
import { forbidsOverlap } from "./bounds.ts";
import { type Fleet, usedCapacity } from "./fleet.ts";
import { isDone, isRunning, isServing, isWaiting, startedMsOf } from "./instance-facts.ts";
import { createInstance, putInstance, retire } from "./instances.ts";
import { provenOf, releaseTimes } from "./pool.ts";
import { wasLastSeenBusy } from "./pool-readings.ts";
import type { Definition, InstanceRow } from "./rows.ts";
import { agentOf, isOutdated } from "./selectors.ts";
import type { State } from "./state.ts";
import type { Turn } from "./turn.ts";

/** A service has rows for so many waiting instances, however many it asks for. */
const WAITING_MAX = 1_000;

export function scale(turn: Turn, fleet: Fleet): void {
  const { active, target, definition } = fleet;
  const used = forbidsOverlap(definition.spec, target.count) ? usedCapacity(fleet) : active.length;
  const proven = provenOf(turn.state, fleet);
  addInstances(turn, fleet, target.count - used, proven);
  // Stopping an instance that tries the new version would only make the update take another.
  const count = target.count - fleet.fresh.length;
  if (proven && fleet.isUpdating && count >= 0)
    shrink(turn, { ...fleet, target: { ...target, count } }, fleet.old);
  else shrink(turn, fleet, active);
}

/** Instances that keep volumes come back first. With `proven`, they run that version. */
export function addInstances(turn: Turn, fleet: Fleet, count: number, proven?: Definition): void {
  if (count <= 0) return;
  const stopped = fleet.all
    .filter(({ goal }) => goal === "STOPPED")
    // The new version may have converted the data.
    .filter(({ revision }) => !proven || revision !== fleet.definition.revision)
    .slice(0, count);
  for (const instance of stopped) {
    // One that is still stopping keeps the version of its launch.
    const { version, revision } = proven && !instance.launch ? proven : instance;
    if (proven)
      putInstance(turn, { ...instance, goal: "RUNNING", version, revision, isUpdating: undefined });
    else resume(turn, instance);
  }
  const room = WAITING_MAX - (proven ? fleet.old : fleet.fresh).filter(isWaiting).length;
  for (let left = Math.min(count - stopped.length, room); left > 0; left--) {
    createInstance(turn, proven ?? fleet.definition);
  }
}

export function resume(turn: Turn, instance: InstanceRow): void {
  putInstance(turn, { ...instance, goal: "RUNNING", isUpdating: true });
}

/** Retires the instances beyond the target's count. A pool waits until they have been idle. */
export function shrink(turn: Turn, fleet: Fleet, instances: readonly InstanceRow[]): void {
  const { target, definition, nowMs } = fleet;
  if (!target.pool?.isOn || !definition.spec.rimrock.pool?.busy) {
    retireSurplus(turn, fleet, instances, target.count);
    return;
  }
  const releaseMsOf = releaseTimes(fleet);
  const idle = instances
    .filter((it) => releaseMsOf(it) <= nowMs)
    .map((it) => (it.launch ? { ...it, launch: { ...it.launch, isScaledIn: true } } : it));
  retireSurplus(turn, fleet, idle, Math.max(0, target.count - (instances.length - idle.length)));
}

/** Those that do not serve go first; then outdated ones, then those in crowded places. */
export function retireSurplus(
  turn: Turn,
  fleet: Fleet,
  instances: readonly InstanceRow[],
  kept: number,
): void {
  const { state } = turn;
  if (instances.length <= kept || !isInformed(state)) return;
  const hasCurrent = instances.some((it) => !isOutdated(state, it));
  const goesFirst = (it: InstanceRow): boolean =>
    !isDone(it) || (hasCurrent && isOutdated(state, it));
  const victims = chooseVictims(inKillOrder(state, fleet, instances), {
    count: instances.length - kept,
    constraints: needsOf(fleet.definition.spec).constraints ?? [],
    placement: fleet.definition.spec.rimrock.placement,
    siteOf: (instance) => (goesFirst(instance) ? undefined : agentOf(state, instance)),
  });
  for (const victim of victims) retire(turn, victim);
}

/** Until a reconciliation is over, an instance that looks healthy may be dead. */
export function isInformed({ session }: State): boolean {
  return session.ledger.isReconciled;
}

export function inKillOrder(
  state: State,
  { definition }: Fleet,
  instances: readonly InstanceRow[],
): readonly InstanceRow[] {
  const sign = schedulingOf(definition.spec).killSelection === "YOUNGEST_FIRST" ? -1 : 1;
  const ranked = instances.map((instance) => ({
    instance,
    worth:
      4 * worthOf(instance) +
      2 * Number(wasLastSeenBusy(instance)) +
      Number(!isOutdated(state, instance)),
    place: instance.member === undefined ? sign * startedMsOf(instance) : -instance.member,
  }));
  ranked.sort(
    (a, b) => a.worth - b.worth || a.place - b.place || sign * (a.instance.seq - b.instance.seq),
  );
  return ranked.map(({ instance }) => instance);
}

/** The first of these stages that applies. */
function worthOf(instance: InstanceRow): number {
  const { launch, site, lostSinceMs } = instance;
  return [
    site === undefined,
    lostSinceMs !== undefined,
    launch === undefined || launch.stop !== undefined,
    launch?.tasks.some(({ state }) => state === "TASK_STAGING"),
    !isRunning(instance),
    !isServing(instance),
    !isDone(instance),
    true,
  ].indexOf(true);
}
