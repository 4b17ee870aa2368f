/** What a service or an instance waits for, in one sentence. */

import { formatSpan } from "../../../std/readable.ts";
import { crashLoopText, failureClause } from "./backoff.ts";
import { type Fleet, fleetOf, launchMsOf, memberAhead } from "./fleet.ts";
import { isDone, isRunning, isWaiting } from "./instance-facts.ts";
import { hasVolumes } from "./instances.ts";
import { offerStatisticsOf } from "./queue.ts";
import type { InstanceRow, Launch } from "./rows.ts";
import { isInformed } from "./scale.ts";
import { lockOf, pendingTargets } from "./selectors.ts";
import type { State } from "./state.ts";
import { expungeMsOf } from "./tend.ts";

/** Undefined if it waits for nothing, or for an offer that fits. */
export function whyWaiting(state: State, serviceId: string, nowMs: number): string | undefined {
  const target = state.targets.get(serviceId);
  const lock = lockOf(state, serviceId);
  if (lock !== undefined && target?.rollout === undefined) {
    const ids = pendingTargets(state, lock.id).map(({ id }) => id);
    return `Its deployment waits for ${ids.slice(0, 3).join(", ")}${ids.length > 3 ? " and others" : ""}.`;
  }
  if (target === undefined) return undefined;
  if (target.backoff?.isCrashLoop) return crashLoopText(target);
  if (target.rollout?.isPaused) return "The canaries run; promote the update, or cancel it.";
  const fleet = fleetOf(state, serviceId, nowMs);
  const stranded = fleet.keepsUnreachable ? fleet.stranded : [];
  const behind = [...fleet.fresh, ...fleet.leaving, ...stranded, ...fleet.old].filter(
    (it) => !isDone(it),
  );
  const first = behind.find((it) => !it.site || !memberAhead(fleet, it));
  const why = first && whyInFleet(fleet, first, nowMs);
  if (why !== undefined || isInformed(state) || (!first && !lock)) return why;
  return "The framework is catching up with the master.";
}

/** As `whyWaiting`, with what the offers have shown. */
export function whyUnfinished(state: State, serviceId: string, nowMs: number): string {
  const why = whyWaiting(state, serviceId, nowMs) ?? offerStatisticsOf(state, serviceId).sentence;
  return why ?? "No suitable agent has made an offer.";
}

/** As `whyWaiting`, for each of some instances of one service. */
export function whyInstancesWait(
  state: State,
  instances: readonly InstanceRow[],
  nowMs: number,
): readonly (string | undefined)[] {
  const fleet = instances[0] && fleetOf(state, instances[0].serviceId, nowMs);
  return instances.map((it) => (fleet && !isDone(it) ? whyInFleet(fleet, it, nowMs) : undefined));
}

/** For an instance whose agent an operator has taken out of service. */
export function pinnedText(instance: InstanceRow, agentState: string): string {
  const host = instance.site?.hostname;
  const pinned = `${nameOf(instance)} is pinned ${hasVolumes(instance) ? "by its volume" : "to its agent"}`;
  return `${pinned}, and ${host} is ${agentState}: rimrock agent reactivate ${host}`;
}

function nameOf({ member }: InstanceRow): string {
  return member === undefined ? "An instance" : `Member ${member}`;
}

function whyInFleet(fleet: Fleet, instance: InstanceRow, nowMs: number): string | undefined {
  const { site, launch, goal } = instance;
  const name = nameOf(instance);
  if (instance.lostSinceMs !== undefined && fleet.keepsUnreachable) {
    return `${name} may still be running on ${site?.hostname}, which is unreachable. If the machine is down for good, run: rimrock agent gone ${site?.agentId}`;
  }
  if (instance.lostSinceMs !== undefined && goal === "RUNNING") {
    const leftMs = expungeMsOf(fleet, instance) - nowMs;
    if (leftMs <= 0)
      return `${name} on ${site?.hostname} is unreachable, and is kept until its replacement runs.`;
    const host = site?.hostname;
    if (instance.isDrained) return pinnedText(instance, "drained");
    const waits = `${name} waits for ${host}, which is away`;
    if (leftMs < Infinity) return `${waits}; it is given up in ${formatSpan(leftMs)}.`;
    const data = hasVolumes(instance) ? " with its volumes" : "";
    return `${waits}${data}. It starts when the agent returns; see: rimrock agent show ${host}`;
  }
  if (launch !== undefined)
    return `${name} on ${site?.hostname} ${launchClause(instance, launch)}.`;
  if (!isWaiting(instance))
    return `${name} is stopped, and keeps its volumes on ${site?.hostname}.`;
  const delayMs = launchMsOf(fleet, instance) - nowMs;
  if (delayMs === Infinity) return crashLoopText(fleet.target);
  if (delayMs > 0) {
    return `The next launch is in ${formatSpan(delayMs)}${failureClause(fleet.target.lastFailure)}.`;
  }
  const ahead = site && memberAhead(fleet, instance);
  return (
    ahead &&
    `${name} starts once member ${ahead.member} ${ahead.site ? "is ready" : "has a place"}.`
  );
}

function launchClause(instance: InstanceRow, { stop, tasks }: Launch): string {
  if (stop?.state === "DRAINING") return "finishes its requests before it stops";
  if (stop !== undefined || tasks.some(({ state }) => state === "TASK_KILLING"))
    return "is stopping";
  if (!isRunning(instance)) return "is starting";
  const because = (cause: string | undefined) => (cause ? `: ${cause.replace(/\.$/, "")}` : "");
  const health = tasks.flatMap((task) => task.health).find(({ isAlive }) => !isAlive);
  if (health !== undefined) {
    const verb = health.isAlive === false ? "fails" : "has yet to pass";
    return `${verb} its health check${because(health.lastFailureCause)}`;
  }
  const unready = tasks.find(({ isReady }) => !isReady);
  if (unready === undefined) return "has yet to run long enough to prove itself";
  return `is not ready${because(unready.readiness?.find(({ ready }) => !ready)?.last_failure_cause)}`;
}
