/** The life of a deployment. Each step hands its services new targets, and waits for them. */

import { instancesOf } from "../../../../protocol/services/run-spec.ts";
import { defined } from "../../../../std/assert.ts";
import { uuid } from "../../../../std/uuid.ts";
import { mayExit } from "../../model/lifecycle.ts";
import { aimPool, releaseSource } from "../autoscaling/pool.ts";
import { standaloneOf } from "../facts/copies.ts";
import { clearExits } from "../instances/exits.ts";
import { hasOldRelapses } from "../instances/relapses.ts";
import { recordRun, runStateOf } from "../instances/steps.ts";
import { createInstance, decommission, putInstance, retire } from "../lifecycle/instances.ts";
import { isWaiting, mayHaveData } from "../rows/instance-facts.ts";
import type { Action, Definition, Deployment, DeploymentRow, Ending, TargetRow } from "../rows.ts";
import {
  affectedIds,
  definitionAt,
  instancesOfService,
  ownedOf,
  pendingTargets,
  rowsOf,
  targetOf,
} from "../selectors.ts";
import { announce, notify, type Turn } from "../turn.ts";
import { killOrphanedTasks } from "../volume-store/orphaned-tasks.ts";
import { destroyCopy } from "../volume-store/transitions.ts";
import { allowedMsOf } from "./allowed-time.ts";
import { awaitedServices, keepsOrder, unmetDependency } from "./awaited.ts";
import { recordDeployment } from "./history.ts";
import { isUpdatedWriter } from "./newer-data.ts";
import { type ChangePlan, hasOutdated } from "./plan.ts";
import { entryBefore } from "./versions.ts";

export function draftDeployment(
  turn: Turn,
  plan: ChangePlan,
  facts: Pick<Deployment, "version" | "author" | "traceparent" | "isRollBack" | "rollBackOf">,
): Deployment {
  const scopes = plan.services
    .flatMap(({ id, before }) => turn.state.services.get(id) ?? before ?? [])
    .map(ownedOf);
  return {
    ...facts,
    id: uuid(turn.random.fork(facts.version)),
    startedMs: turn.nowMs,
    steps: plan.steps,
    step: 0,
    groupIds: [...plan.groups.map(({ id }) => id), ...plan.removedGroups],
    scopes: [...new Map(scopes.map((owned) => [JSON.stringify(owned), owned])).values()],
  };
}

export function startDeployment(turn: Turn, deployment: Deployment): void {
  const row = turn.state.deployments.put({ ...deployment, seq: turn.state.tables.newSeq() });
  notify(turn, row.scopes, { type: "DEPLOYMENT_STARTED", deployment });
  beginStep(turn, row, 0);
}

/** Goes on to the next step if no service of this one is pending, and fails if none can succeed. */
export function advanceDeployment(turn: Turn, deployment: DeploymentRow): void {
  const { state } = turn;
  for (const id of state.index.rolloutsOfDeployment.get(deployment.id))
    if (!targetOf(state, id).rollout?.failure) return;
  const failed = pendingTargets(state, deployment.id);
  const culprit = failed.find(({ awaits }) => !awaits) ?? failed[0];
  if (culprit) {
    const reason = `${culprit.id}: ${culprit.rollout?.failure}`;
    endDeployment(turn, deployment, { outcome: "FAILED", reason });
    return;
  }
  notify(turn, deployment.scopes, { type: "STEP_DONE", deployment });
  beginStep(turn, deployment, deployment.step + 1);
}

/**
 * Lifts the locks. Services whose step never began now follow their definitions, unless the
 * `successor` takes them over or they must wait for a dependency. Old instances stay as they are.
 */
export function endDeployment(
  turn: Turn,
  row: DeploymentRow,
  ending: Ending,
  successor?: Deployment,
): void {
  const { state } = turn;
  const { seq: _, ...deployment } = row;
  const takenOver = new Set(successor && affectedIds(successor));
  // A later rollback must not skip the version that has written the data.
  const proved = (ending.outcome === "SUCCEEDED" ? [] : affectedIds(row)).filter(
    (id) => !(ending.rolledBackBy && takenOver.has(id)) && isUpdatedWriter(state, id, row),
  );
  for (const id of proved)
    state.targets.put({ ...targetOf(state, id), provedVersion: row.version });
  const past = {
    ...deployment,
    ...ending,
    endedMs: turn.nowMs,
    ...(proved.length > 0 && { proved }),
  };
  state.deployments.delete(row.id);
  recordDeployment(state, past);
  notify(turn, row.scopes, { type: "DEPLOYMENT_ENDED", deployment: past });
  const later = new Set(affectedIds({ steps: row.steps.slice(row.step + 1) }));
  const staying = ending.rolledBackBy ? affectedIds(row).filter((id) => !takenOver.has(id)) : [];
  const needed = new Set(staying.flatMap((id) => [id, ...awaitedServices(state, id)]));
  for (const id of affectedIds(row)) {
    const target = state.targets.get(id);
    const service = state.services.get(id);
    if (target?.rollout) state.targets.put({ ...target, rollout: undefined });
    if (ending.outcome !== "SUCCEEDED") turn.dirty.add(id);
    if (service === undefined) continue;
    if (ending.outcome === "SUCCEEDED") {
      markDeployed(turn, service, row);
      continue;
    }
    // As in Marathon, canceling without a rollback gives up the order.
    const isOrdered = ending.outcome !== "CANCELLED" && (later.has(id) || target?.awaits);
    if (!takenOver.has(id))
      state.targets.put(isOrdered ? aimedInOrder(turn, service) : aimedAt(turn, service));
    // A new step must not run for services that have returned to their old versions. If the step
    // is rolled back itself, it must still hold back those that stay new.
    const step =
      successor && needed.has(id) && state.targets.has(id)
        ? entryBefore<Definition>(state.cold.definitions, id, successor.version)
        : undefined;
    if (step && runStateOf(step, target) === "DUE")
      recordRun(turn, id, { run: step.run, problem: "was canceled by a rollback" });
    if (ending.outcome === "FAILED" && state.targets.has(id))
      state.targets.put({ ...targetOf(state, id), isFailureOpen: !takenOver.has(id) || undefined });
    const type = ending.outcome === "FAILED" ? "service.failed" : "service.cancelled";
    announce(turn, service, type, ending.reason ?? "");
  }
}

export function deadlineOf(
  { state, nowMs }: Turn,
  { spec }: Definition,
  target?: Pick<TargetRow, "awaits">,
): number | undefined {
  const allowedMs = allowedMsOf(state, spec, target);
  return allowedMs > 0 ? nowMs + allowedMs : undefined;
}

function beginStep(turn: Turn, before: DeploymentRow, step: number): void {
  const actions = before.steps[step];
  if (actions === undefined) {
    endDeployment(turn, before, { outcome: "SUCCEEDED" });
    return;
  }
  const deployment = step === 0 ? before : turn.state.deployments.put({ ...before, step });
  notify(turn, deployment.scopes, { type: "STEP_STARTED", deployment });
  for (const action of actions) beginAction(turn, deployment, action);
  advanceDeployment(turn, deployment);
}

export function beginAction(turn: Turn, deployment: Deployment, action: Action): void {
  const { state } = turn;
  const { type, id, keepsVolumes } = action;
  const { isRollBack } = deployment;
  const rollout = { deploymentId: deployment.id, action: type, startedMs: turn.nowMs, isRollBack };
  turn.dirty.add(id);
  if (type === "STOP") {
    const target = state.targets.get(id);
    releaseSource(turn, target);
    wakeWaiters(turn, id);
    if (target) {
      const { seq, version, problem } = target;
      state.targets.put({ seq, id, version, count: 0, rollout, problem });
    }
    state.cold.offers.delete(id);
    for (const it of instancesOfService(state, id)) {
      if (keepsVolumes && mayHaveData(it)) retire(turn, it);
      else decommission(turn, it, deployment.author);
    }
    for (const it of standaloneOf(state, id))
      if (it.pending) destroyCopy(turn, it, deployment.author);
    killOrphanedTasks(turn, id);
    return;
  }
  const service = defined(state.services.get(id), "a locked service keeps its definition");
  const target = (keepsOrder(state, deployment, action) ? aimedInOrder : aimedAt)(turn, service);
  if (target.awaits) {
    // The action begins again when the dependency is ready.
    const deadlineMs = deadlineOf(turn, service, target);
    state.targets.put({ ...target, rollout: { ...rollout, action: "SCALE", deadlineMs } });
    return;
  }
  if (type === "START") {
    state.targets.put({ ...target, count: 0, pool: undefined });
    return;
  }
  if (deployment.rollBackOf && target.provedExit && mayExit(service.spec))
    for (let left = target.count; left > 0; left--)
      createInstance(turn, service, { exit: target.provedExit });
  if (type === "RESTART") handDownDelay(turn, id);
  const hasCanaries = type === "RESTART" && !isRollBack && hasOutdated(state, service);
  const canaries = (hasCanaries && service.spec.rimrock.canaries) || undefined;
  state.targets.put({
    ...target,
    backoff: type === "RESTART" || target.backoff?.isCrashLoop ? undefined : target.backoff,
    rollout: { ...rollout, canaries, deadlineMs: deadlineOf(turn, service) },
  });
  announce(turn, service, "service.deploying", `Deployment ${deployment.id} started.`);
}

/** The waiting instances of the old revision sit out its delay; the new revision has none. */
function handDownDelay(turn: Turn, id: string): void {
  const backoff = turn.state.targets.get(id)?.backoff;
  if (backoff === undefined) return;
  for (const instance of instancesOfService(turn.state, id).filter(isWaiting)) {
    putInstance(turn, { ...instance, retryMs: backoff.failedMs + backoff.delayMs });
  }
}

/** The target stays as it is while a dependency has not finished deploying. */
export function aimedInOrder(turn: Turn, service: Definition): TargetRow {
  const { state } = turn;
  const { id, version, spec } = service;
  const awaits = instancesOf(spec) > 0 ? unmetDependency(state, id) : undefined;
  if (awaits === undefined) return aimedAt(turn, service);
  return {
    ...(state.targets.get(id) ?? { seq: state.tables.newSeq(), id, version, count: 0 }),
    awaits,
  };
}

/** Call it when the service has been deployed or deleted. */
export function wakeWaiters({ state, dirty }: Turn, id: string): void {
  for (const waiter of rowsOf(state.targets, state.index.waitersOfService.get(id)))
    dirty.add(waiter.id);
}

/** A new definition starts without a backoff; a new count does not. */
function aimedAt(turn: Turn, service: Definition): TargetRow {
  const { state } = turn;
  const { id, version, spec, lastConfigChangeAt } = service;
  const target = state.targets.get(id);
  const aim = { id, version, awaits: undefined, ...aimPool(turn, target, spec) };
  if (target === undefined) return { ...aim, seq: state.tables.newSeq() };
  const isSame = definitionAt(state, id, target.version).lastConfigChangeAt === lastConfigChangeAt;
  const provedExit = target.version === version ? target.provedExit : clearExits(turn, target);
  return { ...target, ...aim, provedExit, backoff: isSame ? target.backoff : undefined };
}

function markDeployed(turn: Turn, service: Definition, { id, isRollBack }: Deployment): void {
  const { state } = turn;
  const target = defined(state.targets.get(service.id), "a deployed service has a target");
  if (!hasOutdated(state, service))
    state.targets.put({ ...target, provedVersion: service.version });
  if (target.isFailureOpen && !isRollBack)
    state.targets.put({ ...targetOf(state, service.id), isFailureOpen: undefined });
  if (hasOldRelapses(target, service)) {
    state.targets.put({ ...targetOf(state, service.id), relapses: undefined });
    turn.dirty.add(service.id);
  }
  wakeWaiters(turn, service.id);
  // All that was asked for runs now, so tasks from before a restore are surplus.
  killOrphanedTasks(turn, service.id);
  if (isRollBack) {
    announce(turn, service, "service.rolled_back", "Rolled back to an earlier version.");
    return;
  }
  const { number, version, lastScalingAt, lastConfigChangeAt } = service;
  const scaled = lastScalingAt === version && lastConfigChangeAt !== version;
  const deployed = { version_number: number, instances: target.count, scaled };
  announce(turn, service, "service.deployed", { message: `Deployment ${id} succeeded.`, deployed });
}
