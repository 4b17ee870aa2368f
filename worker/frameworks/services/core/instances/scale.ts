/** Keeps the right number of instances. */

import { schedulingOf } from "../../../../protocol/services/run-spec.ts";
import { admits } from "../../../../sdk/placement/constraints.ts";
import { fieldOf } from "../../../../sdk/placement/site.ts";
import { chooseVictims } from "../../../../sdk/placement/victims.ts";
import { needsOf } from "../../model/needs.ts";
import { provenOf, releaseTimes } from "../autoscaling/pool.ts";
import { wasLastSeenBusy } from "../autoscaling/pool-readings.ts";
import { createInstance, putInstance, retire } from "../lifecycle/instances.ts";
import { type Replicas, usedCapacity } from "../lifecycle/replicas.ts";
import { forbidsOverlap } from "../rows/bounds.ts";
import { isDone, isRunning, isServing, isWaiting, startedMsOf } from "../rows/instance-facts.ts";
import type { Definition, InstanceRow } from "../rows.ts";
import { isInformed } from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";

/** A service has rows for so many waiting instances, however many it asks for. */
const WAITING_MAX = 1_000;

export function scale(turn: Turn, replicas: Replicas): void {
  const { active, target, definition } = replicas;
  const used = forbidsOverlap(definition.spec, target.count)
    ? usedCapacity(replicas)
    : active.length;
  const proven = provenOf(turn.state, replicas);
  addInstances(turn, replicas, target.count - used, proven);
  // Stopping an instance that tries the new version would only make the update take another.
  const count = target.count - replicas.fresh.length;
  if (proven && replicas.isUpdating && count >= 0)
    shrink(turn, { ...replicas, target: { ...target, count } }, replicas.old);
  else shrink(turn, replicas, active);
}

/** Instances that keep volumes come back first. With `proven`, they run that version. */
export function addInstances(
  turn: Turn,
  replicas: Replicas,
  count: number,
  proven?: Definition,
): void {
  if (count <= 0) return;
  const stopped = replicas.unsettled
    .filter(({ goal }) => goal === "STOPPED")
    // The new version may have converted the data.
    .filter(({ revision }) => !proven || revision !== replicas.definition.revision)
    .slice(0, count);
  for (const instance of stopped) {
    // One that is still stopping keeps the version of its launch.
    const { version, revision } = proven && !instance.launch ? proven : instance;
    if (proven)
      putInstance(turn, { ...instance, goal: "RUNNING", version, revision, isUpdating: undefined });
    else resume(turn, instance);
  }
  const alike = replicas.pending.filter(
    ({ revision }) => (revision === replicas.definition.revision) === !proven,
  );
  const room = WAITING_MAX - alike.filter(isWaiting).length;
  for (let left = Math.min(count - stopped.length, room); left > 0; left--) {
    createInstance(turn, proven ?? replicas.definition);
  }
}

export function resume(turn: Turn, instance: InstanceRow): void {
  putInstance(turn, { ...instance, goal: "RUNNING", isUpdating: true });
}

/** Retires the instances beyond the target's count. A pool waits until they have been idle. */
export function shrink(turn: Turn, replicas: Replicas, instances: readonly InstanceRow[]): void {
  const { target, definition, nowMs } = replicas;
  if (!target.pool?.isOn || !definition.spec.rimrock.pool?.busy) {
    retireSurplus(turn, replicas, instances, target.count);
    return;
  }
  const releaseMsOf = releaseTimes(replicas);
  const idle = instances
    .filter((it) => releaseMsOf(it) <= nowMs)
    .map((it) => (it.launch ? { ...it, launch: { ...it.launch, isScaledIn: true } } : it));
  retireSurplus(turn, replicas, idle, Math.max(0, target.count - (instances.length - idle.length)));
}

/** First go the misplaced, then those that do not serve, the outdated, and the crowded. */
export function retireSurplus(
  turn: Turn,
  replicas: Replicas,
  instances: readonly InstanceRow[],
  kept: number,
): void {
  const { state } = turn;
  if (instances.length <= kept || !isInformed(state)) return;
  const { constraints = [] } = needsOf(replicas.definition.spec);
  // Its volumes would keep it for good on an agent that the constraints exclude.
  const isMisplaced = ({ instance: { reservation }, member, agentId = "" }: Rank): boolean => {
    const site = reservation && member === undefined ? state.agents.get(agentId) : undefined;
    return site !== undefined && !constraints.every((it) => admits(it, fieldOf(site, it.field)));
  };
  const ranks = ranked(state, replicas, instances);
  // One that has no agent yet has no data either, and so still goes before a misplaced one.
  const haste = (it: Rank): number => (it.agentId === undefined ? 2 : Number(isMisplaced(it)));
  if (ranks.some(isMisplaced)) ranks.sort((a, b) => haste(b) - haste(a));
  const current = state.services.get(replicas.target.id)?.revision;
  const hasCurrent = ranks.some(({ revision }) => revision === current);
  const goesFirst = (it: Rank): boolean =>
    isMisplaced(it) || !it.isDone || (hasCurrent && it.revision !== current);
  const victims = chooseVictims(ranks, {
    count: instances.length - kept,
    constraints,
    placement: replicas.definition.spec.rimrock.placement,
    siteOf: (it) => (goesFirst(it) || !it.agentId ? undefined : state.agents.get(it.agentId)),
  });
  for (const { instance } of victims) retire(turn, instance);
}

export function inKillOrder(
  state: State,
  replicas: Replicas,
  instances: readonly InstanceRow[],
): readonly InstanceRow[] {
  return ranked(state, replicas, instances).map(({ instance }) => instance);
}

interface Rank extends Pick<InstanceRow, "seq" | "revision" | "member"> {
  readonly instance: InstanceRow;
  readonly worth: number;
  readonly startedMs: number;
  readonly isDone: boolean;
  readonly agentId: string | undefined;
}

function ranked(state: State, { definition }: Replicas, instances: readonly InstanceRow[]): Rank[] {
  const sign = schedulingOf(definition.spec).killSelection === "YOUNGEST_FIRST" ? -1 : 1;
  const current = state.services.get(definition.id)?.revision;
  const worth = (it: Rank): number => it.worth + Number(it.revision === current);
  const place = (it: Rank): number => (it.member === undefined ? sign * it.startedMs : -it.member);
  return instances
    .map(rankOf)
    .sort((a, b) => worth(a) - worth(b) || place(a) - place(b) || sign * (a.seq - b.seq));
}

/** Rows are immutable, and an update ranks the remaining ones for each instance that it stops. */
const knownRanks = new WeakMap<InstanceRow, Rank>();

function rankOf(instance: InstanceRow): Rank {
  const known = knownRanks.get(instance);
  if (known !== undefined) return known;
  const { seq, revision, member, site } = instance;
  const worth = 4 * worthOf(instance) + 2 * Number(wasLastSeenBusy(instance));
  const [startedMs, agentId] = [startedMsOf(instance), site?.agentId];
  const rank = {
    instance,
    seq,
    revision,
    member,
    worth,
    startedMs,
    agentId,
    isDone: isDone(instance),
  };
  knownRanks.set(instance, rank);
  return rank;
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
