/** What time and the target do to a single instance. */

import { schedulingOf, tasksOf } from "../../../../protocol/services/run-spec.ts";
import { formatSpan } from "../../../../std/readable.ts";
import { FLEET_NEWS_MS } from "../../../core/unreachable.ts";
import { provenOf } from "../autoscaling/pool.ts";
import { putInstance, removeInstance } from "../lifecycle/instances.ts";
import { inactiveMsOf, launchMsOf, patienceEndMs, type Replicas } from "../lifecycle/replicas.ts";
import { staysInPlace } from "../rows/bounds.ts";
import {
  hasVolumes,
  isServing,
  isWaiting,
  mayHaveData,
  startedMsOf,
} from "../rows/instance-facts.ts";
import type { InstanceRow } from "../rows.ts";
import { agentOf, definitionOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { announce, type Turn } from "../turn.ts";
import { detach } from "../volumes/scheduling.ts";

/** An instance of `everyAgent` has no successor, so there is no hurry to forget it. */
const EVERY_AGENT_KEPT_MS = 86_400_000;

export function tendAll(turn: Turn, replicas: Replicas): void {
  const tended = replicas.unsettled.filter(needsTending);
  const kept = awaitingReplacement(replicas, tended);
  for (const instance of tended) {
    const isExpired = expungeMsOf(replicas, instance) <= turn.nowMs && !kept.has(instance);
    if (isExpired) expunge(turn, replicas, instance);
    else tend(turn, replicas, instance);
  }
}

/**
 * An unreachable instance may return and serve, so it is kept while its service is short of
 * instances. A service that stays short keeps only the newest `count` of them.
 */
function awaitingReplacement(
  { definition, target, active }: Replicas,
  instances: readonly InstanceRow[],
): ReadonlySet<InstanceRow> {
  const lost = instances.filter(
    (it) => it.goal === "RUNNING" && it.lostSinceMs !== undefined && it.launch && !it.launch.stop,
  );
  if (lost.length === 0 || staysInPlace(definition.spec)) return new Set();
  // While a site falls silent, replacements go to agents that are cut off too, and never start.
  const hasRun = (it: InstanceRow): number => Number(it.launch?.tasks[0]?.startedMs !== undefined);
  lost.sort((a, b) => hasRun(a) - hasRun(b));
  return new Set(active.filter(isServing).length < target.count ? lost.slice(-target.count) : []);
}

function tend(turn: Turn, replicas: Replicas, instance: InstanceRow): void {
  const { state, nowMs } = turn;
  const { launch } = instance;
  if (launch === undefined) followTarget(turn, replicas, instance);
  else if (killMsOf(state, instance) <= nowMs) {
    putInstance(turn, { ...instance, launch: { ...launch, stop: { state: "KILLING" } } });
  } else if (proofMsOf(state, instance) <= nowMs) {
    putInstance(turn, { ...instance, launch: { ...launch, isProved: true } });
  }
}

/** Most instances are at rest: only a status or a decision changes them. */
export function needsTending(instance: InstanceRow): boolean {
  const { launch, lostSinceMs, member } = instance;
  if (member !== undefined && !isServing(instance)) return true;
  return !launch?.isProved || launch.stop !== undefined || lostSinceMs !== undefined;
}

/** The times at which something changes for the instance. Some are past, or infinite. */
export function timesOf(
  state: State,
  replicas: Replicas,
  instance: InstanceRow,
): readonly number[] {
  const { spec } = replicas.definition;
  return [
    inactiveMsOf(spec, instance),
    expungeMsOf(replicas, instance),
    patienceEndMs(spec, instance),
    routineUntilMs(state, instance),
    killMsOf(state, instance),
    proofMsOf(state, instance),
    isWaiting(instance) ? launchMsOf(replicas, instance) : Infinity,
  ];
}

/** Until then, the fleet of a lost temporary machine may still report that it was taken back. */
export function routineUntilMs(state: State, instance: InstanceRow): number {
  const { lostSinceMs } = instance;
  const isRoutine =
    lostSinceMs !== undefined && agentOf(state, instance)?.fleetKind === "TEMPORARY";
  return isRoutine ? lostSinceMs + FLEET_NEWS_MS : 0;
}

/** When an instance on a lost agent is given up. */
export function expungeMsOf(replicas: Replicas, instance: InstanceRow): number {
  const { spec } = replicas.definition;
  const { lostSinceMs, goal, launch } = instance;
  if (lostSinceMs === undefined || goal === "STOPPED") return Infinity;
  if (replicas.keepsUnreachable && launch !== undefined) return Infinity;
  if (goal === "DECOMMISSIONED") return lostSinceMs;
  const { set, everyAgent } = spec.rimrock;
  const after = (seconds = Infinity) => lostSinceMs + Math.ceil(seconds * 1_000);
  if (set !== undefined) return after(set.replaceAfterSeconds);
  if (hasVolumes(instance)) return Infinity;
  if (everyAgent) return lostSinceMs + (launch ? EVERY_AGENT_KEPT_MS : 0);
  if (launch === undefined || launch.stop !== undefined) return lostSinceMs;
  const { unreachableStrategy } = schedulingOf(spec);
  return unreachableStrategy === "disabled"
    ? Infinity
    : after(unreachableStrategy.expungeAfterSeconds);
}

/** A drain does not end while the master is away: it starts over with the next subscription. */
function killMsOf({ session }: State, { launch }: InstanceRow): number {
  const isConnected = session.frameworkId !== undefined;
  return isConnected && launch?.stop?.state === "DRAINING" ? launch.stop.dueMs : Infinity;
}

function proofMsOf(state: State, instance: InstanceRow): number {
  if (instance.launch?.isProved || !isServing(instance)) return Infinity;
  const { spec } = definitionOf(state, instance);
  if (tasksOf(spec).some((task) => task.healthChecks + task.readinessChecks > 0)) return 0;
  return startedMsOf(instance) + Math.ceil(spec.rimrock.proofSeconds * 1_000);
}

function expunge(turn: Turn, { definition }: Replicas, instance: InstanceRow): void {
  const { member, goal, site, reservation, lostSinceMs = 0 } = instance;
  // If the launch still waits for the agent, it then arrives with its kill, and never starts.
  for (const { id, startedMs } of instance.launch?.tasks ?? [])
    if (startedMs === undefined)
      turn.effects.push({ type: "CALL", call: { type: "KILL", kill: { task_id: { value: id } } } });
  if (reservation?.isConfirmed && mayHaveData(instance)) detach(turn, instance);
  else removeInstance(turn, instance);
  if (member === undefined || goal !== "RUNNING") return;
  const away = `agent ${site?.hostname} has been unreachable for ${formatSpan(turn.nowMs - lostSinceMs)}`;
  announce(
    turn,
    definition,
    "service.member_replaced",
    `Member ${member} is being replaced by a new instance: ${away}.`,
  );
}

/** During an update, an old instance that died returns as it was until its turn comes. */
function followTarget(turn: Turn, replicas: Replicas, instance: InstanceRow): void {
  const { spec, version, revision } = replicas.definition;
  const { goal, incarnation, isUpdating, reservation, site } = instance;
  if (goal !== "RUNNING" || (instance.version === version && !isUpdating)) return;
  const isOld = instance.revision !== revision;
  const awaitsTurn = replicas.isUpdating && (incarnation > 0 || !staysInPlace(spec));
  if (isOld && !isUpdating && (awaitsTurn || provenOf(turn.state, replicas))) return;
  const keepsPlace = reservation
    ? reservation.role === spec.role
    : site === undefined || staysInPlace(spec);
  if (!keepsPlace) {
    if (mayHaveData(instance)) detach(turn, instance, "CURRENT");
    else removeInstance(turn, instance);
    return;
  }
  putInstance(turn, {
    ...instance,
    version,
    revision,
    isUpdating: undefined,
    retryMs: undefined,
    firstRunMs: isOld ? undefined : instance.firstRunMs,
  });
}
