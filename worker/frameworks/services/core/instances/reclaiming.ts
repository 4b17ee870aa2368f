/** Which instances may preempt within their team's fair share: replacements, but no scale-ups. */

import { instancesOf } from "../../../../protocol/services/run-spec.ts";
import { mayBorrowOnce, quarterOf } from "../../model/when-full.ts";
import { fallbackCount, type Replicas } from "../lifecycle/replicas.ts";
import { rollingBounds } from "../rows/bounds.ts";
import { isWaiting } from "../rows/instance-facts.ts";
import type { InstanceRow, TargetRow } from "../rows.ts";
import { definitionAt } from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";
import { underWay } from "./stalls.ts";

/** How many pending instances like this one may preempt other work. */
export function reclaimedCount(replicas: Replicas, instance: InstanceRow): number {
  const { spec, oneOffOf, revision } = replicas.definition;
  const { count, rollout, hadCount } = replicas.target;
  if (oneOffOf || (spec.rimrock.step && !mayBorrowOnce(spec))) return 1;
  if (spec.rimrock.everyAgent) return 0;
  const lost = hadCount ? hadCount - placedCount(replicas) : 0;
  // An update preempts for a few instances, and then goes on in the room of the old ones.
  const updated =
    rollout?.canaries ?? (rollout?.reclaims ? quarterOf(count) - underWay(replicas) : 0);
  return Math.max(0, lost, instance.revision === revision ? updated : fallbackCount(replicas));
}

/** A stage of `converge`. It comes before the stages that remove and replace instances. */
export function reviewHadCount({ state, dirty }: Turn, replicas: Replicas): void {
  const { target, definition, all, unsettled, displaced, unreachable } = replicas;
  // An instance that waits for its agent stays active until the user replaces it.
  const isAwaiting = unsettled.some((it) => it.goal === "RUNNING" && it.lostSinceMs !== undefined);
  const isLeaving =
    (displaced.size + unreachable > 0 || isAwaiting) && !definition.spec.rimrock.everyAgent;
  if (!isLeaving && target.hadCount === undefined) return;
  const placed = placedCount(replicas);
  const before = target.hadCount ?? countWithRoom(state, target, all);
  const had = Math.min(target.count, Math.max(placed, before));
  const hadCount = isLeaving || placed < had || fallbackCount(replicas) > 0 ? had : undefined;
  if (hadCount === target.hadCount) return;
  state.targets.put({ ...target, hadCount });
  dirty.add(target.id);
}

/** How many instances have room, or are about to get the room that another one has left. */
export function countWithRoom(
  state: State,
  target: TargetRow,
  instances: readonly InstanceRow[],
  lostAgentId?: string,
): number {
  const { id, version, provedVersion, count, kept, rollout } = target;
  const restarting = kept ? instances.filter((it) => isWaiting(it) && it.incarnation > 0) : [];
  if (rollout?.action !== "RESTART") return launchedCount(instances) + restarting.length;
  const stopping = instances.filter(
    ({ goal, launch, lostSinceMs, site }) =>
      goal !== "RUNNING" && launch && lostSinceMs === undefined && site?.agentId !== lostAgentId,
  );
  const { spec, revision } = definitionAt(state, id, version);
  // A successor may have taken the room of an old instance that waits to restart.
  const oldWaiting = restarting.filter((it) => it.revision !== revision).length;
  const counted = launchedCount(instances, lostAgentId) + restarting.length - oldWaiting;
  const { minHealthy } = rollingBounds(spec, { count, isRollBack: rollout.isRollBack });
  // Any other stopping instance has a successor already, and that one counts.
  const stoppedFirst = Math.max(rollout.stopsFirst ?? 0, count - minHealthy);
  // The update may also scale up. A pool's count is not in its definition.
  const wasPool = provedVersion && definitionAt(state, id, provedVersion).spec.rimrock.pool;
  const proved = wasPool ? count : provedCountOf(state, target);
  const lacking = Math.max(0, Math.min(count, proved) - counted);
  // If no crash explains what is kept, an ended instance has left it for a waiting successor.
  const isKeptForSuccessor = kept !== undefined && restarting.length === 0;
  const left = isKeptForSuccessor ? stoppedFirst : Math.min(stopping.length, stoppedFirst);
  return counted + Math.min(oldWaiting + left, lacking);
}

export function provedCountOf(state: State, { id, provedVersion }: TargetRow): number {
  return provedVersion === undefined ? 0 : instancesOf(definitionAt(state, id, provedVersion).spec);
}

/**
 * A borrower and its lender count once. A stopping instance counts on a lost agent, since its room
 * was meant for its successor.
 */
export function launchedCount(instances: readonly InstanceRow[], lostAgentId?: string): number {
  const launches = instances
    .filter(({ goal, site }) => goal === "RUNNING" || site?.agentId === lostAgentId)
    .flatMap(({ launch }) => launch ?? []);
  const taskIds = new Set(launches.flatMap(({ tasks }) => tasks.map(({ id }) => id)));
  return launches.filter(({ lender = "" }) => !taskIds.has(lender)).length;
}

/** How many instances have room that they can keep. */
function placedCount({ active, displaced }: Replicas): number {
  return launchedCount(active.filter((it) => !displaced.has(it)));
}
