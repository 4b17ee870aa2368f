/** Keeps a hold that lacks quota from blocking the holds that could start an instance. */

import type { AgentId } from "../../protocol/ids.ts";
import { add, common, contains, equals, isEmpty, subtract } from "../../resources/algebra.ts";
import {
  addQuantities,
  isEmptyQuantities,
  isMetered,
  meteredIn,
  quantitiesOf,
  quantityOf,
} from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { hasSpare } from "../../resources/spare.ts";
import { hasBegun, isOwed, unitOf } from "../facts/claim.ts";
import { countedSizeOf } from "../facts/gpus.ts";
import { noticeOf, outranks } from "../facts/role.ts";
import { holdsResources } from "../facts/task.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import { preemptorOf } from "../state/index.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";
import { Entitlement, stayingUnits } from "./candidates.ts";
import { quotaVictimsOf } from "./early-room.ts";
import { claimKeyOf, Fitter, without } from "./openings.ts";
import { instancesOf } from "./place.ts";
import { isOwedFirst, yieldsQuota } from "./quota.ts";
import { isCoveredByQuota, leftByLimit } from "./quota-victims.ts";
import { holdersOf } from "./slots.ts";

/** With more holds, a claim searches them in vain only once in a turn. */
const FEW_HOLDS = 100;

/**
 * The part of `room` that its team's limit may let the hold take. The rest is for the `later` holds
 * on its agent, or the allocator would offer it to the work that their claims have just stopped.
 */
export function reachableOf(
  state: MasterState,
  hold: HoldRow,
  room: Resources,
  later: readonly HoldRow[],
): Resources {
  const { tables, index } = state;
  const team = topRole(hold.role);
  if (Object.keys(tables.role.get(team)?.quota?.limits ?? {}).length === 0) return room;
  const key = claimKeyOf(hold);
  // A teammate that has preempted gets its quota first, even if it is later in the queue.
  const ofTeam = later.filter(
    (it) => topRole(it.role) === team && !isOwedFirst(state, claimKeyOf(it), key),
  );
  if (ofTeam.length === later.length) return room;
  const claim = tables.claim.get(key);
  if (claim === undefined || contains(hold.resources, room)) return room;
  state.claims.work -= tables.hold.size;
  const left = leftByLimit(state, claim, quotaVictimsOf(state, hold), "NOW");
  const elsewhere = index.holdsOfClaim(key).filter(({ agentId }) => agentId !== hold.agentId);
  // On other agents, its team's later claims give up their quota if that completes the hold.
  const donors = (): readonly HoldRow[] => {
    const fitter = new Fitter(state, claim);
    if (!isComplete(fitter, { ...hold, resources: room })) return [];
    // `left` already includes what less urgent roles hold.
    return laterDonors(state, fitter, without(room, hold.resources))
      .filter(({ role, agentId }) => topRole(role) === team && agentId !== hold.agentId)
      .filter(({ role }) => !outranks(state, claim.role, role));
  };
  return room.flatMap((it): Resources => {
    if (it.kind !== "SCALAR" || !isMetered(it) || !Object.hasOwn(left, it.name)) return [it];
    const heldBy = (holds: readonly HoldRow[]): number =>
      quantityOf(meteredIn(holds.flatMap(({ resources }) => resources)), it.name);
    const pooled = quantityOf(left, it.name) + heldBy(ofTeam);
    // The claim's other holds give up their quota only for a whole instance (`donorsOf`).
    const each = quantityOf(claim.resources, it.name);
    const mayPool = !claim.together && pooled >= each;
    const own = mayPool ? pooled : pooled - heldBy(elsewhere);
    const whole = claim.together ? hold.instances * each : each;
    const isCompleted = own < whole && (claim.together ? own : pooled) + heldBy(donors()) >= whole;
    const most = isCompleted ? whole : own;
    const thousandths = Math.min(it.thousandths, Math.max(most, heldBy([hold])));
    return thousandths > 0 ? [{ ...it, thousandths }] : [];
  });
}

/**
 * The other holds that give up their quota, so that this one completes an instance. Quota
 * for one instance could otherwise be split between two holds, and neither would ever start it.
 */
export function donorsOf(
  state: MasterState,
  claim: ClaimRow,
  growth: { readonly hold: HoldRow; readonly target: Resources; readonly allowed: Resources },
  exhausted: Set<string>,
): readonly HoldRow[] {
  const { hold, target, allowed } = growth;
  const granted = add(hold.resources, allowed);
  if (equals(granted, target)) return [];
  const fitter = new Fitter(state, claim);
  const completes = (resources: Resources) => isComplete(fitter, { ...hold, resources });
  const freeing = new Set(
    state.index
      .victims(fitter.key)
      .filter(holdsResources)
      .map(({ agentId }) => agentId),
  );
  if (completes(granted) || !(completes(target) || freeing.has(hold.agentId))) return [];
  const holds = claim.together ? [] : state.index.holdsOfClaim(fitter.key);
  state.claims.work -= holds.length;
  // A hold that waits for victims yields only to one that has room, or the two would take turns.
  const yields = ({ agentId }: HoldRow): boolean =>
    agentId !== hold.agentId && (completes(target) || !freeing.has(agentId));
  const own = holds.filter((it) => yields(it) && !isComplete(fitter, it));
  const denied = subtract(target, granted);
  const search = `${fitter.key} ${JSON.stringify(quantitiesOf(denied))}`;
  const donors = [...own, ...(exhausted.has(search) ? [] : laterDonors(state, fitter, denied))];
  const pooled = addQuantities(
    quantitiesOf(granted),
    meteredIn(donors.flatMap(({ resources }) => resources)),
  );
  const count = claim.together ? hold.instances : 1;
  const isEnough = denied.every(
    ({ name }) => quantityOf(pooled, name) >= count * quantityOf(claim.resources, name),
  );
  if (!isEnough && state.tables.hold.size > FEW_HOLDS) exhausted.add(search);
  return isEnough ? donors.filter((it) => !isEmpty(common(it.resources, denied))) : [];
}

/**
 * Whether the claim could not start on an agent's room for `free` instances, while other work
 * could. It may lack quota, or be a gang whose other members would still wait.
 */
export function displacesInVain(
  state: MasterState,
  fitter: Fitter,
  { agentId, free }: { readonly agentId: AgentId; readonly free: number },
): boolean {
  const { claim, key } = fitter;
  const holds = state.index.holdsOfAgent(agentId);
  const ready = holds
    .filter(({ readyMs }) => readyMs === 0)
    .map(({ frameworkId, claimId }) => claimKey(frameworkId, claimId))
    .filter((other) => other !== key);
  const rankOf = (it: string): number => state.claims.ranks.get(it) ?? Infinity;
  if (claim.together && ready.some((it) => isOwed(state, it) && rankOf(it) > rankOf(key))) {
    const own = state.index.holdsOfClaim(key);
    state.claims.work -= own.length >> 2;
    if (instancesOf(own.filter((it) => it.readyMs !== 0 || holds.includes(it))) > free) return true;
  }
  if (!state.allocation.hasQuota()) return false;
  const collecting = holds.find((it) => topRole(it.role) !== topRole(claim.role) && hasBegun(it));
  // At its limit, it would end another team's collecting each time that has room for it.
  if (collecting && !isWithinLimit(state, claim, "LATER")) {
    moveWithQuota(state, key, collecting.agentId);
    return true;
  }
  // With a part of an instance's quota, it would split each large task's room as that ends.
  if (collectsInVain(state, fitter, agentId)) {
    moveWithQuota(state, key, agentId);
    return true;
  }
  // Victims exit one by one, so some room is free before their preemptor's hold is ready.
  const freeing = holds.flatMap(({ frameworkId, claimId, agentId, readyMs }) => {
    const other = claimKey(frameworkId, claimId);
    if (other === key || readyMs === 0 || !state.index.hasVictims(other)) return [];
    const isVictim = (it: TaskRow) => it.preemption !== undefined && preemptorOf(it) === other;
    return state.index.tasksOfAgent(agentId).some(isVictim) ? other : [];
  });
  if (ready.length + freeing.length === 0) return false;
  const isCovered = (it: ClaimRow, horizon: "NOW" | "IN_ORDER"): boolean => {
    state.claims.work -= (state.tables.hold.size + state.tables.offer.size) >> 2;
    return isCoveredByQuota(state, it, { count: unitOf(it), horizon });
  };
  if (isCovered(claim, "NOW")) return false;
  // A notice can last for hours, and the claim may get its quota meanwhile.
  if (freeing.length > 0 && holds[0]) moveWithQuota(state, key, holds[0].agentId);
  const yields = (it: ClaimRow): boolean =>
    wouldBePreempted(state, it, claim) &&
    isWithinLimit(state, claim, "NOW") &&
    holds
      .filter(({ frameworkId, claimId }) => claimKey(frameworkId, claimId) === keyOf.claim(it))
      .flatMap(({ resources }) => resources.filter(isMetered))
      .some((held) => yieldsQuota(state, keyOf.claim(it), claim, [held]));
  // If the others lack quota too, only the move can bring enough of it together.
  const others = [...ready, ...freeing].flatMap((it) => state.tables.claim.get(it) ?? []);
  return others.some((it) => !yields(it) && (isCovered(it, "NOW") || isCovered(it, "IN_ORDER")));
}

/**
 * Whether the claim holds something, but needs quota that only its team's ordinary work frees. That
 * quota must be set aside for it, or it might get none without the move.
 */
function collectsInVain(state: MasterState, fitter: Fitter, agentId: AgentId): boolean {
  const [{ claim, key }, { claims, index, tables }] = [fitter, state];
  const [team, agent] = [topRole(claim.role), tables.agent.get(agentId)];
  if (claim.together || !tables.plan.get(key)?.setAside || agent === undefined) return false;
  claims.work -= (tables.hold.size + tables.offer.size) >> 2;
  return (
    // Reserved room needs no quota.
    fitter.usableOf(agent).every(({ reservations }) => reservations.length === 0) &&
    index.holdsOfClaim(key).some(hasBegun) &&
    isEmptyQuantities(state.allocation.roleUse().bySpareWork(team)) &&
    !isWithinLimit(state, claim, "LATER") &&
    !new Entitlement(state, { ...claim, count: 1 }).hasTargets(team)
  );
}

function isWithinLimit(state: MasterState, claim: ClaimRow, horizon: "NOW" | "LATER"): boolean {
  return Object.entries(leftByLimit(state, claim, [], horizon)).every(
    ([kind, left]) => left >= quantityOf(countedSizeOf(state, claim), kind),
  );
}

/** Puts off the claim's move to the agent until it has quota. */
export function moveWithQuota({ claims }: MasterState, key: string, agentId: AgentId): void {
  const known = claims.toMoveWithQuota.get(key);
  if (!known?.has(agentId)) claims.toMoveWithQuota.set(key, new Set(known).add(agentId));
}

/** Repeats the moves that a lack of quota has put off, for the claims that have quota now. */
export function retryMoves(state: MasterState): void {
  const { claims, tables } = state;
  for (const [key, agentIds] of claims.toMoveWithQuota) {
    const claim = claims.starts.has(key) ? tables.claim.get(key) : undefined;
    claims.work -= (tables.hold.size + tables.offer.size) >> 2;
    const hasQuota = (it: ClaimRow): boolean =>
      isCoveredByQuota(state, it, { count: unitOf(it), horizon: "NOW" }) ||
      hasQuotaByEvicting(state, it, [...agentIds]);
    if (claim && !hasQuota(claim)) continue;
    claims.toMoveWithQuota.delete(key);
    for (const agentId of claim ? agentIds : []) claims.toMoveTo.add(agentId);
  }
}

/** Whether the agents have spare work, without which the claim has quota for an instance. */
function hasQuotaByEvicting(
  state: MasterState,
  claim: ClaimRow,
  agentIds: readonly AgentId[],
): boolean {
  state.claims.work -= agentIds.length;
  const victims = agentIds
    .filter((id) => state.index.spareKeys.size > 0 || hasSpare(state.allocation.held(id)))
    .flatMap((id) => stayingUnits(state, id));
  if (victims.length === 0) return false;
  return isCoveredByQuota(state, claim, { count: 1, victims, horizon: "IN_ORDER" });
}

/** Whether a task that `later` started with what `claim` lacks would be its next victim. */
export function wouldBePreempted(state: MasterState, later: ClaimRow, claim: ClaimRow): boolean {
  // A gang may still wait for the room of its other members.
  return (
    !claim.together &&
    outranks(state, claim.role, later.role) &&
    noticeOf(state.tables.role, later.role) !== undefined
  );
}

/** Whether the hold has room for an instance, or for all of its gang's members on the agent. */
export function isComplete(fitter: Fitter, hold: HoldRow): boolean {
  return fitter.instancesHeld(hold) >= (fitter.claim.together ? hold.instances : 1);
}

/** The holds of later claims that give up their quota. */
function laterDonors(
  state: MasterState,
  { claim, key }: Fitter,
  denied: Resources,
): readonly HoldRow[] {
  // A victim's successor may have got the freed quota first, on the victim's own agent.
  const takesAll = isOwed(state, key);
  return holdersOf(state)
    .filter((later) => yieldsQuota(state, later, claim, denied))
    .toReversed()
    .flatMap((later) => state.tables.claim.get(later) ?? [])
    .flatMap((later) => {
      const fitter = new Fitter(state, later);
      const holds = state.index.holdsOfClaim(fitter.key);
      state.claims.work -= holds.length;
      if (takesAll || wouldBePreempted(state, later, claim)) return holds;
      if (later.together) return holds.every((it) => isComplete(fitter, it)) ? [] : holds;
      return holds.filter((it) => !isEmpty(it.resources) && !isComplete(fitter, it));
    });
}
