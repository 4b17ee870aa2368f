/**
 * Moves one service towards its target. It looks only at the present rows, so it does not matter
 * what made the service dirty, or how often.
 */

import { instancesOf } from "../../../protocol/services/run-spec.ts";
import { defined } from "../../../std/assert.ts";
import { least } from "../../../std/least.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { formatCount, formatSpan } from "../../../std/readable.ts";
import { parentOf } from "../model/ids.ts";
import { mayExit } from "../model/lifecycle.ts";
import { isInProject } from "../model/project.ts";
import { gaugeTimesOf, setGauges } from "./autoscaling/gauges.ts";
import { poolTimesOf, steerPool } from "./autoscaling/pool.ts";
import { backupTimesOf, scheduleBackups } from "./backups/schedule.ts";
import { allowedMsOf } from "./deploying/allowed-time.ts";
import { whyHopeless } from "./deploying/conditions.ts";
import { hasPassed } from "./deploying/deadlines.ts";
import {
  advanceDeployment,
  aimedInOrder,
  beginAction,
  wakeWaiters,
} from "./deploying/deployments.ts";
import { expireOneOff, expiryMsOf, forgetOneOff } from "./deploying/one-offs.ts";
import { failDeployment } from "./deploying/roll-back.ts";
import { schedulePurge } from "./deploying/save.ts";
import { isRequiredTo } from "./facts/dependents.ts";
import { crashLoopText } from "./instances/backoff.ts";
import { endLoans } from "./instances/loans.ts";
import { move } from "./instances/moves.ts";
import { reviewHadCount } from "./instances/reclaiming.ts";
import { announceRecovery, recoveryMsOf, resolveFailure } from "./instances/recovery.ts";
import { policyTimesOf, setRestartPolicies } from "./instances/restart-policies.ts";
import { replace, updateInPlace } from "./instances/rolling.ts";
import { scale } from "./instances/scale.ts";
import { keepMembers } from "./instances/sets.ts";
import { reviewStall, roomTimesOf } from "./instances/stalls.ts";
import { failedRunText, runStateOf, runStep } from "./instances/steps.ts";
import { announceStuck } from "./instances/stuck.ts";
import { needsTending, tendAll, timesOf } from "./instances/tend.ts";
import { retire } from "./lifecycle/instances.ts";
import { awaitedOf, type Replicas, replicasOf } from "./lifecycle/replicas.ts";
import { awaitsFleetsFromMs, fleetSiteOf, keepOnePerAgent } from "./placing/every-agent.ts";
import { keptOf } from "./placing/kept.ts";
import { gatheringEndMs, wantOf } from "./placing/want.ts";
import { problemTimesOf, reviewProblem } from "./problems.ts";
import { staysInPlace } from "./rows/bounds.ts";
import { isCompleted, isDone, isWaiting } from "./rows/instance-facts.ts";
import type { DeploymentRow, InstanceRow, Rollout } from "./rows.ts";
import { definitionAt, isInformed, lockOf, ownedOf, rowsOf } from "./selectors.ts";
import type { State } from "./state.ts";
import { announce, notify, type Turn, wakeGroup } from "./turn.ts";
import { adoptKnownVolumes, detachUnusable, reuseKeptVolumes } from "./volumes/own.ts";
import { verifyRecords } from "./volumes/records.ts";
import { adoptFromStrayTasks } from "./volumes/reservations.ts";
import { recordSeeds } from "./volumes/shared.ts";
import { whyUnfinished } from "./why.ts";

/** A stage that changes a row marks the service dirty, and the next call starts over. */
export function converge(turn: Turn, serviceId: string): void {
  if (!turn.state.targets.has(serviceId)) return;
  const replicas = replicasOf(turn.state, serviceId, turn.nowMs);
  for (const stage of [
    recordSeeds,
    awaitDependencies,
    reviewHadCount,
    tendAll,
    announceStuck,
    detachUnusable,
    steerPool,
    expireOneOff,
    endLoans,
    keepCount,
    reuseKeptVolumes,
    adoptFromStrayTasks,
    adoptKnownVolumes,
    verifyRecords,
    updateOld,
    reviewStall,
    setGauges,
    setRestartPolicies,
    judgeRollout,
    judgeRecovery,
    judgeFailure,
    scheduleBackups,
    rest,
  ]) {
    stage(turn, replicas);
    if (turn.dirty.has(serviceId)) return;
  }
}

function awaitDependencies(turn: Turn, { target }: Replicas): void {
  const { state } = turn;
  const service = target.awaits && state.services.get(target.id);
  const lock = service ? lockOf(state, target.id) : undefined;
  if (!service || (lock && !target.rollout)) return;
  const aimed = aimedInOrder(turn, service);
  if (aimed.awaits === target.awaits) return;
  const action = lock?.steps[lock.step]?.find(({ id }) => id === target.id);
  if (lock && action) beginAction(turn, lock, action);
  else state.targets.put(aimed);
  turn.dirty.add(target.id);
}

function keepCount(turn: Turn, replicas: Replicas): void {
  const { spec } = replicas.definition;
  if (spec.rimrock.step) runStep(turn, replicas);
  else if (spec.rimrock.everyAgent) keepOnePerAgent(turn, replicas);
  else if (spec.rimrock.set !== undefined) keepMembers(turn, replicas);
  else if (!replicas.isUpdating && replicas.displaced.size > 0) move(turn, replicas);
  else if (!replicas.isUpdating || staysInPlace(spec)) scale(turn, replicas);
}

function updateOld(turn: Turn, replicas: Replicas): void {
  if (!replicas.isUpdating || replicas.definition.spec.rimrock.step) return;
  if (staysInPlace(replicas.definition.spec)) updateInPlace(turn, replicas);
  else replace(turn, replicas);
}

function judgeRollout(turn: Turn, replicas: Replicas): void {
  const { state } = turn;
  const { target, definition } = replicas;
  const { id, rollout } = target;
  if (rollout === undefined) return;
  const deployment = defined(state.deployments.get(rollout.deploymentId), "a rollout is deployed");
  const failure = whyHopeless(state, replicas);
  if (isReached(state, replicas) && rollout.canaries === undefined) {
    // The update is over, so an old instance must not return from a lost agent.
    if (replicas.isUpdating) dropLostOld(turn, replicas);
    state.targets.put({ ...target, rollout: undefined });
    advanceDeployment(turn, deployment);
  } else if (target.count > 0 && !target.awaits && runStateOf(definition, target) === "FAILED") {
    const reason = `${id}: ${failedRunText(target)}`;
    failDeployment(turn, deployment, { culprit: definition, reason });
  } else if (target.backoff?.isCrashLoop) {
    failDeployment(turn, deployment, {
      culprit: definition,
      reason: `${id}: ${crashLoopText(target)}`,
    });
  } else if (failure && replacesWorking(state, replicas)) {
    failDeployment(turn, deployment, { culprit: definition, reason: `${id}: ${failure}` });
  } else if (failure !== rollout.failure) {
    // There is nothing to return to, so the other services finish their updates, as with Compose.
    state.targets.put({ ...target, rollout: { ...rollout, failure } });
    advanceDeployment(turn, deployment);
  } else if (!rollout.isPaused && haveCanariesProved(state, replicas, rollout)) {
    state.targets.put({
      ...target,
      rollout: { ...rollout, isPaused: true, deadlineMs: undefined },
    });
    notify(turn, deployment.scopes, { type: "DEPLOYMENT_PAUSED", deployment });
    const canaries = formatCount(replicas.fresh.filter(isDone).length, "canary", "canaries");
    announce(
      turn,
      definition,
      "service.paused",
      `The update of ${id} is paused with ${canaries} ready. To continue, run: rimrock service promote ${id}`,
    );
  } else if (hasPassed(state, rollout.deadlineMs)) {
    judgeDeadline(turn, replicas, rollout, deployment);
  } else return;
  turn.dirty.add(id);
}

function judgeDeadline(
  turn: Turn,
  { target, definition }: Replicas,
  rollout: Rollout,
  deployment: DeploymentRow,
): void {
  const { state, nowMs } = turn;
  const { id } = target;
  const { spec } = (target.awaits && state.services.get(id)) || definition;
  const allowedMs = allowedMsOf(state, spec, target);
  const deadlineMs = rollout.startedMs + allowedMs;
  // The master may have reported its fleets only after the start.
  if (!hasPassed(state, deadlineMs)) {
    state.targets.put({ ...target, rollout: { ...rollout, deadlineMs } });
    return;
  }
  const span = formatSpan(allowedMs);
  const goal =
    spec.rimrock.step || isRequiredTo(state, id, "completed")
      ? `complete within ${span}; to allow more time, raise rimrock.deadlineSeconds`
      : `become healthy within ${span}`;
  const reason = `${id} did not ${goal}. ${whyUnfinished(state, id, nowMs)}`;
  failDeployment(turn, deployment, { culprit: definition, reason });
}

function judgeRecovery(turn: Turn, replicas: Replicas): void {
  // A one-off task that was given up has no instance, and never reaches its target.
  if (replicas.target.isAlerting && (replicas.all.length === 0 || isReached(turn.state, replicas)))
    announceRecovery(turn, replicas);
}

function judgeFailure(turn: Turn, replicas: Replicas): void {
  const { state } = turn;
  const { id, isFailureOpen } = replicas.target;
  // The master ends the alert after a deletion, or after a deployment that succeeds.
  if (!isFailureOpen || !state.services.has(id) || lockOf(state, id)) return;
  if (replicas.old.length === 0 && isReached(state, replicas)) resolveFailure(turn, replicas);
}

function replacesWorking(state: State, { target, definition }: Replicas): boolean {
  const { id, provedVersion, provedExit, awaits } = target;
  if (provedVersion === undefined || provedExit || awaits) return false;
  const { revision, spec } = definitionAt(state, id, provedVersion);
  return revision !== definition.revision && instancesOf(spec) > 0;
}

function isReached(state: State, replicas: Replicas): boolean {
  const { target, definition, old, leaving, isUpdating } = replicas;
  if (target.awaits || leaving.length > 0 || (isUpdating && old.length > 0)) return false;
  if (definition.spec.rimrock.step)
    return target.count === 0 || runStateOf(definition, target) === "DONE";
  const counted = [...awaitedOf(replicas), ...old];
  // A pool's deployment waits neither for busy surplus instances, nor for room to grow.
  if (target.pool?.isOn) {
    const needed = Math.min(target.count, definition.spec.rimrock.pool?.min || 1);
    const launched = counted.filter((it) => it.incarnation > 0);
    return launched.length >= needed && launched.every(isDone);
  }
  const mustComplete = mayExit(definition.spec) && isRequiredTo(state, target.id, "completed");
  const isOver = (it: InstanceRow): boolean => isCompleted(it) || (!mustComplete && isDone(it));
  // The successors of displaced instances may never find room.
  if (replicas.displaced.size > 0) return counted.filter(isOver).length === target.count;
  if (replicas.nowMs >= awaitsFleetsFromMs(state, replicas, target.queuedMs)) return true;
  const isOpenEnded = definition.spec.rimrock.everyAgent && target.count > 0;
  return (
    (isOpenEnded ? counted.length > 0 : counted.length === target.count) && counted.every(isOver)
  );
}

function haveCanariesProved(state: State, replicas: Replicas, { canaries }: Rollout): boolean {
  if (canaries === undefined) return false;
  const { target, definition, fresh } = replicas;
  const wanted = definition.spec.rimrock.everyAgent ? canaries : Math.min(canaries, target.count);
  return fresh.filter(isDone).length >= wanted || isReached(state, replicas);
}

function dropLostOld(turn: Turn, { all, definition }: Replicas): void {
  if (staysInPlace(definition.spec)) return;
  for (const instance of all) if (instance.revision !== definition.revision) retire(turn, instance);
}

/** Nothing is left to do now: stores what the service waits for. */
function rest(turn: Turn, replicas: Replicas): void {
  const { state, nowMs } = turn;
  const { target, definition, all, active, old } = replicas;
  const { id } = target;
  const scopes = [ownedOf(definition)];
  const reviewed = { ...target, ...reviewProblem(turn, replicas) };
  if (all.length === 0 && !state.services.has(id)) {
    state.targets.delete(id);
    if (definition.oneOffOf) forgetOneOff(state, definition);
    else schedulePurge(state, id);
    if (isInProject(definition.spec)) wakeGroup(turn, parentOf(id));
    // The release of a shared volume may have waited for this service's tasks.
    if (state.index.releasesOfRole.has(definition.spec.role))
      state.session.revive(definition.spec.role);
    notify(turn, scopes, { type: "SERVICE_TERMINATED", definition });
    return;
  }
  const isEmpty = active.length === 0 && target.count > 0 && !definition.spec.rimrock.step;
  const isQueued = replicas.pending.some(isWaiting) || isEmpty;
  const queuedMs = isQueued ? (target.queuedMs ?? nowMs) : undefined;
  const gatheredMs = gatheringEndMs(replicas, queuedMs);
  const times = replicas.unsettled
    .filter(needsTending)
    .flatMap((instance) => timesOf(state, replicas, instance));
  times.push(gatheredMs, expiryMsOf(definition), recoveryMsOf(replicas));
  if (target.rollout) times.push(awaitsFleetsFromMs(state, replicas, queuedMs));
  const kept = keptOf(state, replicas);
  times.push(...problemTimesOf(state, reviewed, replicas), kept?.untilMs ?? Infinity);
  for (const ms of [
    ...roomTimesOf(state, replicas),
    ...poolTimesOf(replicas),
    ...gaugeTimesOf(replicas),
    ...policyTimesOf(replicas),
  ])
    times.push(ms);
  for (const ms of backupTimesOf(state, id)) times.push(ms);
  const isProved =
    old.length === 0 && lockOf(state, id) === undefined && isReached(state, replicas);
  if (isProved && target.provedVersion !== target.version) wakeWaiters(turn, id);
  for (const { id: waiter } of rowsOf(state.targets, state.index.waitersOfService.get(id)))
    if (state.services.get(waiter)?.spec.rimrock.dependsOn) turn.dirty.add(waiter);
  const rested = {
    ...reviewed,
    queuedMs,
    kept,
    fleetSite: fleetSiteOf(state, replicas),
    home: isInProject(definition.spec)
      ? (replicas.home?.agentId ?? [...replicas.cutOff].filter((it) => state.peers.has(it)).join())
      : undefined,
    isUninformed: isInformed(state) ? undefined : true,
    provedVersion: isProved ? target.version : target.provedVersion,
    want: wantOf(turn, replicas, { isGathering: nowMs < gatheredMs }),
    dueMs: least(times.filter((ms) => nowMs < ms && ms < Infinity)),
  };
  if (isSameJson(target, rested)) return;
  state.targets.put(rested);
  if (rested.home !== target.home) wakeGroup(turn, parentOf(id));
  if (!isQueued && target.queuedMs !== undefined) state.cold.offers.delete(id);
  if (rested.want?.digest !== target.want?.digest) {
    for (const role of rested.want?.roles ?? []) state.session.revive(role);
    turn.reviving.add(id);
  }
  notify(turn, scopes, { type: "WAIT_CHANGED", id });
}
