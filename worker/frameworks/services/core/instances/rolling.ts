/** Replaces old instances with new ones, within the bounds of the upgrade strategy. */

import { provenOf } from "../autoscaling/pool.ts";
import { retire, stopInstance } from "../lifecycle/instances.ts";
import {
  awaitedOf,
  fallbackCount,
  patienceEndMs,
  type Replicas,
  usedCapacity,
} from "../lifecycle/replicas.ts";
import { rollingBounds } from "../rows/bounds.ts";
import { isDone, isServing, isWaiting } from "../rows/instance-facts.ts";
import type { InstanceRow } from "../rows.ts";
import { definitionAt, isInformed } from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";
import { provedCountOf } from "./reclaiming.ts";
import { addInstances, inKillOrder, retireSurplus, shrink } from "./scale.ts";
import { stoppedFirst } from "./stalls.ts";

/** Starts new instances beside the old ones. */
export function replace(turn: Turn, replicas: Replicas): void {
  const { target, definition, fresh, old } = replicas;
  const { count, rollout: { canaries, isRollBack, startedMs = 0 } = {} } = target;
  const bounds = rollingBounds(definition.spec, { count, isRollBack });
  const { maxCapacity } = bounds;
  const minHealthy = Math.min(bounds.minHealthy, count - stoppedFirst(turn.state, replicas));
  const wanted = Math.min(count, canaries ?? count);
  const proven = provenOf(turn.state, replicas);
  // More of a version that does not work would only take the agents that the proven one needs.
  const hasScaled = (target.pool?.scaled?.atMs ?? 0) > startedMs;
  const tried = proven && hasScaled ? Math.min(wanted, canaries ?? 1) : wanted;
  const unready = replicas.pending.filter(({ revision }) => revision === definition.revision);
  const needed = Math.max(0, minHealthy - (fresh.length - unready.length));
  // While a few instances try the new version, old ones go only to make room for them.
  const isTrial = canaries !== undefined || (tried < wanted && minHealthy > 0);
  const trying = canaries === undefined ? Math.max(tried, fresh.length) : wanted;
  const kept = isTrial ? Math.max(needed, maxCapacity - trying) : needed;
  const failed = new Set(failedAttempts(turn.state, replicas));
  const usable = failed.size === 0 ? old : old.filter((it) => !failed.has(it));
  const room = maxCapacity - usedCapacity(replicas);
  if (proven) {
    addInstances(turn, replicas, Math.min(Math.min(count, kept) - usable.length, room), proven);
    shrink(turn, replicas, usable);
  } else if (replicas.fallback) {
    const lost = fallbackCount(replicas) - old.filter(isWaiting).length;
    addInstances(turn, replicas, Math.min(lost, kept - usable.length, room), replicas.fallback);
  }
  if (turn.dirty.has(target.id)) return;
  addInstances(turn, replicas, Math.min(tried - fresh.length, room));
  // A machine that returns brings back replaced instances, and canaries may wait for days.
  const hasCanaries = canaries !== undefined && !proven;
  const canariesKept = Math.min(count, wanted + Math.max(0, count - old.length));
  if (hasCanaries) retireSurplus(turn, replicas, fresh, canariesKept);
  else shrink(turn, replicas, fresh);
  for (const instance of failed) retire(turn, instance);
  // Stopping it would make no room, and a rollback can keep it if it returns.
  const isAwaited = (it: InstanceRow): boolean =>
    replicas.keepsUnreachable && it.lostSinceMs !== undefined && fresh.length < count;
  retireSurplus(
    turn,
    replicas,
    usable.filter((it) => !isAwaited(it)),
    hasCanaries ? Math.min(kept, Math.max(count, provedCountOf(turn.state, target))) : kept,
  );
}

/** Stops old instances, which then start again where they were. */
export function updateInPlace(turn: Turn, replicas: Replicas): void {
  const { state } = turn;
  const { target, definition, old } = replicas;
  if (!isInformed(state)) return;
  const { canaries = Infinity, isRollBack } = target.rollout ?? {};
  const begun = [...awaitedOf(replicas), ...old.filter((it) => it.isUpdating)];
  const pending = inKillOrder(
    state,
    replicas,
    old.filter((it) => !it.isUpdating),
  );
  const count = begun.length + pending.length;
  // A wiped member has no successor until its task has ended.
  const vacant = definition.spec.rimrock.set ? Math.max(0, target.count - count) : 0;
  const width =
    count - rollingBounds(definition.spec, { count: count + vacant, isRollBack }).minHealthy;
  const down = begun.filter((it) => !isDone(it));
  // A member that has yet to start may wait for a broken one, whose update costs nothing.
  const restarting = awaitedRestarts(
    replicas,
    down.filter(({ incarnation }) => incarnation > 0),
  );
  const next = pending
    .filter((it, at) => at < width - (isServing(it) ? down : restarting).length)
    .slice(0, Math.max(0, canaries - begun.length));
  const failed = failedAttempts(state, replicas).filter((it) => !it.isUpdating);
  for (const it of new Set([...next, ...failed])) stopInstance(turn, { ...it, isUpdating: true });
}

/** If no member of a set serves, an updated one may need more of its kind for a quorum. */
function awaitedRestarts(
  { definition: { spec }, active, nowMs }: Replicas,
  restarting: readonly InstanceRow[],
): readonly InstanceRow[] {
  if (spec.rimrock.set === undefined || active.some(isServing)) return restarting;
  return restarting.filter(
    (it) => it.lostSinceMs === undefined && (it.isUpdating || nowMs < patienceEndMs(spec, it)),
  );
}

/** What an earlier update left behind, and never got to work. It only takes up room. */
function failedAttempts(
  state: State,
  { target, definition, pending }: Replicas,
): readonly InstanceRow[] {
  if (!isInformed(state)) return [];
  const { id, provedVersion } = target;
  const proved = provedVersion && definitionAt(state, id, provedVersion).revision;
  const old = pending.filter(({ revision }) => revision !== definition.revision);
  return old.filter((it) => it.revision !== proved && !it.launch?.isProved && !isServing(it));
}
