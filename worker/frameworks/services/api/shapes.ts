/** Turns the rows of services and instances into answers. */

import { isTenant } from "../../../api/identity.ts";
import type { Time } from "../../../protocol/records/records.ts";
import type {
  Failure,
  InstanceCounts,
  InstanceState,
  ListedService,
  ServiceInstance,
  ServiceState,
  Stray,
} from "../../../protocol/services/answers.ts";
import { APP_TASK, instancesOf, isPod, sizesOf } from "../../../protocol/services/run-spec.ts";
import { wantedCount } from "../core/facts/queue.ts";
import { exitCodeOf, exitsOf, isFailure } from "../core/instances/exits.ts";
import { hasOldRelapses, hasSurvivor, relapsingUntilMs } from "../core/instances/relapses.ts";
import { restartsOf } from "../core/instances/restart-count.ts";
import { isAdvancing } from "../core/instances/stalls.ts";
import { hasFailed, runStateOf } from "../core/instances/steps.ts";
import { replicasOf } from "../core/lifecycle/replicas.ts";
import {
  healthOf,
  isRunning,
  isServing,
  isWaiting,
  shownState,
  startedMsOf,
  taskHealth,
} from "../core/rows/instance-facts.ts";
import type { StrayRow } from "../core/rows/volumes.ts";
import type * as rows from "../core/rows.ts";
import { containerIpOf, instancesOfService, isOutdated, lockOf } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { needsOperator } from "../core/why.ts";
import { poolStatus } from "./pool.ts";

/** A deployment without a deadline may wait for ever, and must not look as if it were moving. */
const STUCK_MS = 10_000;

export function timeOf(ms: number): Time {
  return new Date(ms).toISOString();
}

export function listedService(
  state: State,
  service: rows.ServiceRow,
  nowMs: number,
): ListedService {
  const { id, spec, version } = service;
  const restarts = instancesOfService(state, id).reduce((sum, it) => sum + restartsOf(it), 0);
  return {
    id,
    kind: isPod(spec) ? "pod" : "app",
    state: stateOf(state, id, nowMs),
    role: spec.role,
    ...(isTenant(service.author) && { is_tenant: true }),
    version,
    counts: countsOf(state, id),
    ...(restarts > 0 && { restarts }),
    pool: poolStatus(state, id, nowMs),
    resources: sizesOf(spec),
    labels: spec.labels,
    deployment: lockOf(state, id)?.id,
    ...(needsOperator(state, id, nowMs) && { needs_operator: true }),
  };
}

export function stateOf(state: State, id: string, nowMs: number): ServiceState {
  const { backoff, rollout, pool, awaits, queuedMs, count = 0 } = state.targets.get(id) ?? {};
  const { wanted, ready, waiting } = countsOf(state, id);
  if (backoff?.isCrashLoop && waiting > 0) return "stopped";
  if (rollout?.isPaused) return "paused";
  const looping = wanted > 0 ? crashLoopStateOf(state, id, nowMs) : undefined;
  if (looping) return looping;
  if (backoff && waiting > 0 && nowMs < backoff.failedMs + backoff.delayMs) return "failing";
  // An update replaces pending instances, which must not hide that the service is still down.
  const downSinceMs = ready === 0 ? queuedMs : undefined;
  const isStuck = (it: rows.InstanceRow) =>
    isWaiting(it) && !it.site && nowMs - (downSinceMs ?? it.sinceMs) >= STUCK_MS;
  if (lockOf(state, id) && !instancesOfService(state, id).some(isStuck)) return "deploying";
  if (rollout && isAdvancing(state, replicasOf(state, id, nowMs))) return "deploying";
  if (waiting > 0 || awaits) return "waiting";
  const service = state.services.get(id);
  if (service?.spec.rimrock.step && instancesOf(service.spec) > 0) {
    if (hasFailed(service, state.targets.get(id))) return "failed";
    return wanted > 0 ? "deploying" : "completed";
  }
  const exits = service ? exitsOf(state, service) : [];
  if (exits.length > 0 && ready === 0 && exits.filter(isFailure).length === wanted)
    return wanted > 0 ? "failed" : "completed";
  if (ready < wanted) return "degraded";
  const followsAgents = service?.spec.rimrock.everyAgent && count > 0;
  return wanted === 0 && !pool?.isOn && !followsAgents ? "suspended" : "running";
}

/** A service that crashes again and again keeps its state while it is briefly up. */
function crashLoopStateOf(state: State, id: string, nowMs: number): ServiceState | undefined {
  const target = state.targets.get(id);
  const { relapses, lastFailure } = target ?? {};
  // A series may also consist of failed health checks, which end no task.
  if (!target || !relapses || !lastFailure || lastFailure.atMs < relapses.lastMs) return undefined;
  const replicas = replicasOf(state, id, nowMs);
  if (nowMs >= relapsingUntilMs(replicas) || hasOldRelapses(target, replicas.definition))
    return undefined;
  if (replicas.all.every(({ exit }) => exit)) return undefined;
  return hasSurvivor(target, replicas.all) ? "degraded" : "failing";
}

/** Also for a deleted service whose tasks still run. */
export function countsOf(state: State, id: string, isReady = isServing): InstanceCounts {
  const instances = instancesOfService(state, id);
  const count = (holds: (instance: rows.InstanceRow) => unknown) => instances.filter(holds).length;
  const [service, target] = [state.services.get(id), state.targets.get(id)];
  const spec = service?.spec;
  const hasEnded = service?.spec.rimrock.step && runStateOf(service, target) !== "DUE";
  const completed = count(({ exit }) => exit && !isFailure(exit));
  const defined = spec && !hasEnded ? Math.max(0, instancesOf(spec) - completed) : 0;
  return {
    wanted:
      target && (spec?.rimrock.everyAgent || spec?.rimrock.pool)
        ? wantedCount(state, target)
        : defined,
    running: count(isRunning),
    ready: count(isReady),
    unhealthy: count((it) => isRunning(it) && healthOf(it) === false),
    waiting: count(isWaiting),
    outdated: count((it) => it.launch && isOutdated(state, it)),
  };
}

export function shownInstance(state: State, instance: rows.InstanceRow): ServiceInstance {
  const { id, member, version, site, reservation, launch, lostSinceMs, exit } = instance;
  return {
    id,
    member,
    state: instanceState(instance),
    since: timeOf(lostSinceMs ?? startedMsOf(instance)),
    version,
    outdated: launch !== undefined && isOutdated(state, instance),
    agent_id: site?.agentId,
    hostname: (site ?? exit)?.hostname,
    ip: containerIpOf(state, instance),
    ports: site?.hostPorts ?? [],
    volumes: reservation?.volumeIds ?? [],
    exit_code: exit && exitCodeOf(exit),
    tasks: exit
      ? [{ id: exit.taskId, state: exit.state }]
      : (launch?.tasks ?? []).map((task) => ({
          id: task.id,
          container: task.name === APP_TASK ? undefined : task.name,
          state: shownState(instance, task),
          healthy: taskHealth(task),
        })),
  };
}

function instanceState(instance: rows.InstanceRow): InstanceState {
  const { launch, lostSinceMs } = instance;
  if (lostSinceMs !== undefined || launch?.isPresumedLost) return "unreachable";
  if (instance.exit) return "exited";
  if (launch === undefined) return isWaiting(instance) ? "waiting" : "stopped";
  if (launch.stop) return launch.stop.state === "DRAINING" ? "draining" : "stopping";
  if (isServing(instance)) return "running";
  if (launch.tasks.some((task) => task.unreachable)) return "unhealthy";
  return healthOf(instance) === false ? "unhealthy" : "starting";
}

export function shownFailure({ atMs, taskId, state, message, hostname }: rows.Failure): Failure {
  return { at: timeOf(atMs), task_id: taskId, state, message, hostname };
}

export function shownStray({ id, kind, serviceId, agentId, sinceMs }: StrayRow): Stray {
  return {
    id,
    kind: kind === "TASK" ? "task" : "volume",
    service: serviceId,
    agent_id: agentId,
    since: timeOf(sinceMs),
  };
}
