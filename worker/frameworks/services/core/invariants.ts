/**
 * What holds between any two steps.
 *
 * 1. Every service and group lies in a group.
 * 2. At most one deployment locks a service. A deployment has a pending service, and a rollout
 *    belongs to the current step of its deployment.
 * 3. An unlocked service's target is its definition, unless it awaits a dependency. A pool's count
 *    is within its bounds.
 * 4. A deleted service has only instances that are going for good, or that keep volumes.
 * 5. Every instance has a target, and every version that either of them names is stored.
 * 6. A launch has a site on a known agent, and a task that has not ended. A launch whose instance
 *    should not run is being stopped.
 * 7. Only an instance with volumes or a member with a launch is STOPPED, and only an instance with
 *    a launch is DECOMMISSIONED.
 * 8. No two instances share a volume, or a number in a set. No instance's reservation is released.
 * 9. A service with a waiting instance wants offers, has a timer, is in a crash loop, or is a set.
 * 10. A pool stops no instance that was last seen busy in order to shrink.
 * 11. A step has at most one instance that should run.
 * 12. An exited instance has no launch and no site.
 * 13. A copy of a volume has one row, and a copy that is being destroyed has no standalone row.
 * 14. A shared volume has at most one attached copy, and a FILLING copy is not among them.
 * 15. No copy is the current one in two slots.
 * 16. A copy is changed only in the states that `volume-store/transitions.ts` lists for the change.
 */

import { instancesOf } from "../../../protocol/services/run-spec.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import { parentOf } from "../model/ids.ts";
import { wasLastSeenBusy } from "./autoscaling/pool-readings.ts";
import { allStandalone, isShared } from "./facts/copies.ts";
import { holdsItsPlace } from "./lifecycle/instances.ts";
import { hasVolumes, isWaiting } from "./rows/instance-facts.ts";
import { hasConflictingFlags, type StandaloneRow, stageOf } from "./rows/volumes.ts";
import type { InstanceRow, TargetRow } from "./rows.ts";
import { agentOf, definitionOf, instancesOfService, lockOf } from "./selectors.ts";
import type { State } from "./state.ts";
import { attachedRivalsOf } from "./volumes/shared.ts";

/** The first that is broken, as its number and a sentence. Reads every row. */
export function brokenInvariant(state: State): string | undefined {
  const [first] = breaches(state);
  return first;
}

function* breaches(state: State): Iterable<string> {
  const { services, groups, targets, index } = state;
  for (const { id } of [...services.values(), ...groups.values()]) {
    if (!groups.has(parentOf(id))) yield `1: ${id} lies in no group`;
  }
  for (const { id } of state.deployments.values()) {
    if (!index.rolloutsOfDeployment.has(id)) yield `2: deployment ${id} waits for nothing`;
  }
  for (const { id, version, spec } of services.values()) {
    const locks = index.deploymentsOfService.get(id).size;
    const target = targets.get(id);
    const count = instancesOf(spec);
    const { min = count, max = count } = (count > 0 && spec.rimrock.pool) || {};
    const isAimed = target?.version === version && min <= target.count && target.count <= max;
    if (locks > 1) yield `2: ${id} is locked twice`;
    if (locks === 0 && !isAimed && !target?.awaits)
      yield `3: the target of ${id} is not its definition`;
  }
  for (const target of targets.values()) yield* targetBreaches(state, target);
  for (const instance of state.instances.values()) yield* instanceBreaches(state, instance);
  for (const row of allStandalone(state)) yield* copyBreaches(state, row);
  for (const key of index.slotsOfKey.headings())
    if (index.slotsOfKey.get(key).size > 1) yield `15: ${key} is current in two slots`;
  for (const it of state.oddTransitions) yield `16: ${it}`;
}

function* copyBreaches(state: State, row: StandaloneRow): Iterable<string> {
  const { id } = row;
  if (state.instances.has(id)) yield `13: ${id} is both standalone and an instance's`;
  if (state.cold.wiped.get(id)) yield `13: ${id} is being destroyed, and still has a row`;
  const isDoubled = isShared(row) && stageOf(row) === "CURRENT" && attachedRivalsOf(state, row)[0];
  if (isDoubled || hasConflictingFlags(row))
    yield `14: ${id} is attached, although it is incomplete or another copy is`;
}

function* targetBreaches(state: State, target: TargetRow): Iterable<string> {
  const { id, rollout, version, provedVersion = version } = target;
  const lock = lockOf(state, id);
  const isInStep = () => lock?.steps[lock.step]?.some((action) => action.id === id);
  if (rollout && (rollout.deploymentId !== lock?.id || !isInStep())) {
    yield `2: the rollout of ${id} belongs to no current step`;
  }
  const instances = instancesOfService(state, id);
  for (const named of new Set([version, provedVersion, ...instances.map((it) => it.version)])) {
    if (named === state.services.get(id)?.version) continue;
    if (!state.cold.definitions.get(`${id} ${named}`)) yield `5: ${id} has lost version ${named}`;
  }
  const claims = instances.flatMap((it) => [
    it.member ?? it.id,
    ...(it.reservation?.volumeIds ?? []),
  ]);
  if (new Set(claims).size < claims.length) yield `8: instances of ${id} share a volume or number`;
  const isStep = (it: InstanceRow) =>
    it.goal === "RUNNING" && definitionOf(state, it).spec.rimrock.step;
  if (instances.filter(isStep).length > 1) yield `11: the step ${id} runs twice`;
  const waits = instances.some((it) => isWaiting(it) && it.member === undefined);
  if (waits && !target.want && target.dueMs === undefined && !target.backoff?.isCrashLoop) {
    yield `9: nothing will launch the waiting instances of ${id}`;
  }
}

function* instanceBreaches(state: State, instance: InstanceRow): Iterable<string> {
  const { id, serviceId, goal, launch } = instance;
  const holdsVolumes = goal === "STOPPED" && hasVolumes(instance);
  const isOwned = state.services.has(serviceId) || definitionOf(state, instance).oneOffOf;
  if (!isOwned && goal !== "DECOMMISSIONED" && !holdsVolumes) yield `4: ${id} outlives its service`;
  if (!state.targets.has(serviceId)) yield `5: ${id} has no target`;
  if (launch && !agentOf(state, instance)) yield `6: ${id} runs on no known agent`;
  if (launch?.tasks.every((task) => isTerminal(task.state))) yield `6: ${id} has no live task`;
  if (launch && goal !== "RUNNING" && !launch.stop) yield `6: ${id} is not being stopped`;
  if (goal === "STOPPED" && !holdsItsPlace(instance))
    yield `7: ${id} is stopped, and holds nothing`;
  if (goal === "DECOMMISSIONED" && !launch) yield `7: ${id} should be gone`;
  if (launch?.isScaledIn && wasLastSeenBusy(instance)) yield `10: ${id} was stopped while busy`;
  if (instance.exit && (launch || instance.site)) yield `12: ${id} has exited, and has a place`;
  if (state.releases.has(id)) yield `8: the reservation of ${id} is being released`;
}
