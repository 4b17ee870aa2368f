/**
 * How much the master should keep of what a service's ended tasks have left, and for how long
 * (docs/internals/claims.md#kept-resources). Only the master knows what it has actually kept.
 */

import {
  CLAIM_AMOUNT_MAX,
  KEPT_MAX_MS,
  KEPT_MS,
  serviceClaimId,
} from "../../../../protocol/claim-limits.ts";
import type * as sharing from "../../../../protocol/rimrock/sharing.ts";
import { instancesOf, schedulingOf } from "../../../../protocol/services/run-spec.ts";
import { isAway, isTerminal } from "../../../../protocol/task-state.ts";
import type * as mesos from "../../../../protocol/v1/mesos.ts";
import { type Needs, totalScalars } from "../../../../sdk/placement/needs.ts";
import { labelOf } from "../../../../sdk/placement/reservations.ts";
import type { PartShare } from "../../../../sdk/placement/share.ts";
import type { Site } from "../../../../sdk/placement/site.ts";
import { parseTaskId } from "../../model/ids.ts";
import { needsOf } from "../../model/needs.ts";
import { isTied, possibleAgents } from "../facts/home.ts";
import { pausedUntilMs } from "../facts/writers.ts";
import { loanOf } from "../instances/loans.ts";
import { countWithRoom, launchedCount } from "../instances/reclaiming.ts";
import type { Replicas } from "../lifecycle/replicas.ts";
import { reserves } from "../rows/bounds.ts";
import { isWaiting } from "../rows/instance-facts.ts";
import type { Kept } from "../rows/room.ts";
import type { InstanceRow, Reservation, TargetRow, Version } from "../rows.ts";
import { definitionAt, instancesOfService, lockOf, rowsOf } from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";

/** After a backoff, a deadline or a pause, the next launch needs this long at most. */
const MARGIN_MS = 60_000;
/** Within this time, a returned agent's instances end if they were replaced or have crashed. */
const RETURN_MS = 60_000;
/** Well within the share of one built-in framework. */
const KEEPS_MAX = 5_000;

/** Call it with each status update, before that is handled. */
export function noteEnd(turn: Turn, status: mesos.TaskStatus): void {
  const { state } = turn;
  const { task_id, agent_id, rimrock_preempted_by } = status;
  const hasEnded = isTerminal(status.state) || isAway(status.state);
  if (!hasEnded && status.reason !== "REASON_AGENT_REREGISTERED") return;
  const { specId: serviceId = "", instanceId = "" } = parseTaskId(task_id.value) ?? {};
  const target = state.targets.get(serviceId);
  const instance = state.instances.get(instanceId);
  if (target === undefined || agent_id === undefined || rimrock_preempted_by) return;
  if (!hasEnded) {
    const { agentIds = [] } = returnOf(target, turn.nowMs) ?? {};
    const hadCount = countAfterReturn(turn, target, agentIds[0]) ?? target.hadCount;
    if (!hadCount || agentIds.includes(agent_id.value)) return;
    const counts = { hadCount, launched: launchedCount(instancesOfService(state, serviceId)) };
    const returned = { ...counts, agentIds: [...agentIds, agent_id.value], atMs: turn.nowMs };
    state.targets.put({ ...target, returned });
    return;
  }
  const { spec } = definitionAt(state, serviceId, instance?.version ?? target.version);
  const isLost = isAway(status.state) || status.state === "TASK_GONE_BY_OPERATOR";
  if (instance && isProtected(instance) && !isLost) return;
  // If the service needs nothing more, the REQUEST ends the master's wait at once.
  state.session.claims.repeat();
  // Only quota is kept on a lost agent, which leaves no machine idle.
  const forMs = isLost ? KEPT_MAX_MS : KEPT_MS;
  const isDrained =
    status.reason === "REASON_AGENT_DRAINING" || state.index.closuresOfAgent.has(agent_id.value);
  const isPaused = instance && pausedUntilMs(state, instance) > turn.nowMs;
  const isReplaced = !instance && !target.kept && target.hadCount === undefined;
  if (spec.rimrock.step || isReplaced) return;
  if ((isLost || isDrained || isPaused) && target.hadCount === undefined) {
    const all = instancesOfService(state, serviceId);
    // A drain's deadline may pass while the successor starts, and the two must count once.
    const isSuccessor = (it: InstanceRow): boolean =>
      it.incarnation === 1 && !it.launch?.isProved && it.site?.agentId !== agent_id.value;
    const isShort = all.some(({ incarnation }) => incarnation === 0);
    const counted = isDrained && isShort ? all.filter((it) => !isSuccessor(it)) : all;
    const hadCount = countWithRoom(state, target, counted, isLost ? agent_id.value : undefined);
    state.targets.put({ ...target, hadCount });
  }
  keepFrom(turn, serviceId, { role: spec.role, agentId: agent_id.value }, forMs);
}

function returnOf({ returned }: TargetRow, nowMs: number): TargetRow["returned"] {
  return returned && nowMs < returned.atMs + RETURN_MS ? returned : undefined;
}

/** For an agent that has just returned: the count before that, and the instances added since. */
function countAfterReturn(
  { state, nowMs }: Turn,
  target: TargetRow,
  agentId = "",
): number | undefined {
  const returned = returnOf(target, nowMs);
  if (!returned?.agentIds.includes(agentId)) return undefined;
  const added = launchedCount(instancesOfService(state, target.id)) - returned.launched;
  return returned.hadCount + Math.max(0, added);
}

export function withUnprotected(
  { unprotected: _, ...reservation }: Reservation,
  revision: Version,
  parts: readonly PartShare[],
): Reservation {
  const open = parts
    .flatMap(({ resources }) => resources)
    .flatMap((it) =>
      it.scalar && !labelOf(it) ? { scalars: { [it.name]: it.scalar.value } } : [],
    );
  const scalars = Object.fromEntries(totalScalars({ parts: open }));
  return open.length > 0 ? { ...reservation, unprotected: { revision, scalars } } : reservation;
}

/** Another revision may have to resize its reservation, which takes an ordinary offer. */
export function unprotectedOf({ reservation, revision }: InstanceRow): Kept["resources"] {
  const { unprotected } = reservation ?? {};
  return unprotected?.revision === revision ? unprotected.scalars : undefined;
}

/** Whether its reservation gives the instance its resources and quota, running or not. */
function isProtected(it: InstanceRow): boolean {
  return it.reservation !== undefined && it.lostSinceMs === undefined && !unprotectedOf(it);
}

/** An `everyAgent` service that could not use an agent's first offer yet asks to keep it. */
export function noteInvitation(
  turn: Turn,
  id: string,
  where: Pick<Kept, "role" | "agentId">,
): void {
  const { index, targets } = turn.state;
  if (!index.everyAgent.has(id) || targets.get(id)?.kept) return;
  const isPending = (it: InstanceRow) => isWaiting(it) && it.site?.agentId === where.agentId;
  if (instancesOfService(turn.state, id).some(isPending)) keepFrom(turn, id, where, KEPT_MS);
}

function keepFrom(
  turn: Turn,
  id: string,
  where: Pick<Kept, "role" | "agentId">,
  forMs: number,
): void {
  const { state, nowMs, dirty } = turn;
  const target = state.targets.get(id);
  dirty.add(id);
  if (target === undefined) return;
  // With earlier ends, the service may have had room for more instances than it has launched.
  const known =
    countAfterReturn(turn, target, where.agentId) ?? target.kept?.hadCount ?? target.hadCount;
  const hadCount = state.index.everyAgent.has(id) ? undefined : known;
  const kept = { endedMs: nowMs, untilMs: nowMs + forMs, ...where, ...(hadCount && { hadCount }) };
  state.targets.put({ ...target, kept });
}

export function keepsOf({ index, targets }: State): readonly sharing.Keep[] {
  return rowsOf(targets, index.keeping)
    .sort((a, b) => (b.kept?.endedMs ?? 0) - (a.kept?.endedMs ?? 0) || a.seq - b.seq)
    .slice(0, KEEPS_MAX)
    .flatMap(({ id, kept }) => {
      const { role, resources } = kept ?? {};
      return role ? { id: serviceClaimId(id), role, ...(resources && { resources }) } : [];
    });
}

/** The target's `kept`, with what the service can use now. Undefined if that is nothing. */
export function keptOf(state: State, replicas: Replicas): Kept | undefined {
  const { target, definition, all, pending, nowMs } = replicas;
  const { kept, id, version, provedVersion = version } = target;
  const untilMs = kept ? keptUntilMs(replicas, kept) : 0;
  if (kept === undefined || nowMs >= untilMs) return undefined;
  const { spec } = definition;
  const sizeOf = sizesOf(state, id);
  // Such an instance makes no claim, so kept room might be in its way. A lost one keeps only quota.
  const isOnlyForLost = pending.some((it) => isWaiting(it) && isProtected(it));
  const lost = all.filter((it) => it.goal === "RUNNING" && it.lostSinceMs !== undefined);
  if (isOnlyForLost && lost.length === 0) return undefined;
  // The master spends the amount on other waiting instances' room first, so it must cover them too.
  const withRoom = pending.filter(
    (it) => isWaiting(it) && it.incarnation > 0 && !isProtected(it) && !lost.includes(it),
  );
  const wanted = spec.rimrock.everyAgent
    ? all.filter(({ goal }) => goal === "RUNNING").length
    : target.count;
  const settled = all.filter((it) => it.exit || (isProtected(it) && it.goal === "RUNNING"));
  // The master may yet refuse a launch, or never get it, and then has no task to keep from.
  const mayBeRefused = ({ launch }: InstanceRow): boolean =>
    launch?.tasks[0]?.state === "TASK_STAGING";
  const sharesRoom = (it: InstanceRow): boolean => {
    const lender = loanOf(state, it)?.lender;
    return lender !== undefined && isOccupying(lender);
  };
  const running = all.filter(
    (it) => !isProtected(it) && isOccupying(it) && !mayBeRefused(it) && !sharesRoom(it),
  );
  const staying = running.filter((it) => !replicas.displaced.has(it));
  const waiting = pending.filter(isWaiting);
  const sumOf = (instances: readonly InstanceRow[], kind: string): number =>
    instances.reduce((sum, it) => sum + (sizeOf(it.version).get(kind) ?? 0), 0);
  const sizes = [sizeOf(version)];
  if (!reserves(spec) && keepsForRollback(state, target)) sizes.push(sizeOf(provedVersion));
  const amounts = [...new Set(sizes.flatMap((it) => [...it.keys()]))].flatMap((kind) => {
    const each = Math.max(...sizes.map((it) => it.get(kind) ?? 0));
    const lacking = (wanted - settled.length) * each - sumOf(running, kind);
    const unmet = Math.max(lacking, sumOf(waiting, kind));
    // The room of a replaced instance would go to one that never had any, with another's quota.
    const most = (kept.hadCount ?? Infinity) * each - sumOf(staying, kind);
    const needed = isOnlyForLost ? sumOf([...lost, ...withRoom], kind) : Math.min(unmet, most);
    const amount = Math.round(needed * 1_000) / 1_000;
    return amount > 0 ? [[kind, Math.min(amount, CLAIM_AMOUNT_MAX)] as const] : [];
  });
  // What was kept in another role is of no use, and might be in the way.
  const role = waiting.some((it) => definitionAt(state, id, it.version).spec.role === kept.role)
    ? kept.role
    : spec.role;
  return amounts.length > 0
    ? { ...kept, role, untilMs, resources: Object.fromEntries(amounts) }
    : undefined;
}

/**
 * Until a smaller version has proved itself, a rollback may need the difference. Once it is ready,
 * the deployment's services that grow come first, or the deployment would wait for itself.
 */
function keepsForRollback(
  state: State,
  { id, version, provedVersion, rollout }: TargetRow,
): boolean {
  if (provedVersion === undefined || provedVersion === version) return false;
  const others = rollout ? [] : (lockOf(state, id)?.steps.flat() ?? []);
  return !others.some((other) => other.id !== id && grows(state, other.id));
}

/** Whether the service's newest definition needs more than the one that has run. */
function grows(state: State, id: string): boolean {
  const [service, proved] = [state.services.get(id), state.targets.get(id)?.provedVersion];
  if (service === undefined || proved === undefined) return service !== undefined;
  const old = definitionAt(state, id, proved).spec;
  const had = totalScalars(needsOf(old));
  const isLarger = ([kind, amount]: [string, number]) => amount > (had.get(kind) ?? 0);
  return (
    instancesOf(service.spec) > instancesOf(old) ||
    [...totalScalars(needsOf(service.spec))].some(isLarger)
  );
}

function sizesOf(state: State, id: string): (version: Version) => ReadonlyMap<string, number> {
  const known = new Map<Version, ReadonlyMap<string, number>>();
  return (version) => {
    const size = known.get(version) ?? withVolumes(needsOf(definitionAt(state, id, version).spec));
    known.set(version, size);
    return size;
  };
}

function withVolumes({ parts, volumes = [] }: Needs): ReadonlyMap<string, number> {
  const disks = volumes.map(({ sizeMb }) => ({ scalars: { disk: sizeMb } }));
  return totalScalars({ parts: [...parts, ...disks] });
}

function isOccupying({ launch, lostSinceMs }: InstanceRow): boolean {
  if (launch === undefined || launch.stop || lostSinceMs !== undefined) return false;
  return !launch.tasks.some(({ state }) => isTerminal(state));
}

/** The service keeps resources through its own backoff, its deployment, and a restore's pause. */
function keptUntilMs(replicas: Replicas, { endedMs, untilMs }: Kept): number {
  const { target, definition, pending } = replicas;
  const { maxLaunchDelay } = schedulingOf(definition.spec).backoff;
  const backoffMs = Math.min(maxLaunchDelay * 1_000, target.backoff?.delayMs ?? 0);
  const pausedMs = pending.reduce((ms, it) => Math.max(ms, replicas.pausedUntilMs(it)), 0);
  const ownMs = Math.max(endedMs + backoffMs, target.rollout?.deadlineMs ?? 0, pausedMs);
  return Math.ceil(Math.max(untilMs, ownMs + MARGIN_MS));
}

/**
 * A project that must stay on one agent has none once all its tasks have ended. Its services then
 * return one by one to where their resources are kept.
 */
export function keptHomeOf(state: State, { target, definition }: Replicas): Site | undefined {
  const agentId = target.kept?.agentId ?? "";
  if (!isTied(state, definition.spec) || state.index.closuresOfAgent.has(agentId)) return undefined;
  // A larger version may need another agent.
  if (target.rollout && grows(state, target.id)) return undefined;
  return possibleAgents(state, definition.spec).find((it) => it.agentId === agentId);
}
