/**
 * Sets aside a part of a team's limit for claims that cannot take it yet, because a hold needs room
 * and quota at once. The team's later work would otherwise use all quota that becomes free. Its
 * first claim would then starve, and a claim that preempts would stop its victims in vain.
 */

import {
  addQuantities,
  containsQuantities,
  isEmptyQuantities,
  meteredIn,
  quantityOf,
  scaleQuantities,
} from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { prng } from "../../std/prng.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { unusedOf } from "../allocator/kept-quota.ts";
import { isOwed, unitOf } from "../facts/claim.ts";
import { countedSizeOf } from "../facts/gpus.ts";
import { holdsResources } from "../facts/task.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import { preemptorOf } from "../state/index.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, clientKey, keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { lastEndOf } from "./blockers.ts";
import { Entitlement } from "./candidates.ts";
import { creditOf } from "./kept-quota.ts";
import { STALL_MS } from "./plans.ts";
import { areRelated, clientsAhead, ORDER_WORK } from "./precedence.ts";
import { isBefore, meteredOf } from "./quota.ts";
import { contendersOf } from "./slots.ts";

/** Call it after the queue has been ordered. */
export function reviewSetAside(
  turn: Turn,
  { isReordered }: { readonly isReordered: boolean },
): void {
  const { state } = turn;
  const { claims, tables } = state;
  const wanted = new Map<string, Quantities>();
  const teams = new Set<string>();
  for (const [key, claim] of contendersOf(state)) {
    if (isEmptyQuantities(limitsOf(state, claim))) continue;
    if (!claims.starts.has(key) && !mayGetPlan(state, claim)) continue;
    const isPreempting = state.index.hasVictims(key) || isOwed(state, key);
    if (!isPreempting && (teams.has(topRole(claim.role)) || !isNext(turn, claim))) continue;
    teams.add(topRole(claim.role));
    wanted.set(key, lackingOf(state, claim, (isPreempting ? owedTo : unitFor)(state, claim)));
  }
  for (const key of new Set([...wanted.keys(), ...withQuotaSetAside(state)])) {
    const [claim, plan] = [tables.claim.get(key), tables.plan.get(key)];
    const quota = wanted.get(key) ?? {};
    const setAside = claim && !isEmptyQuantities(quota) ? { role: claim.role, quota } : undefined;
    if (!plan || JSON.stringify(setAside) === JSON.stringify(plan.setAside)) continue;
    tables.plan.put({ ...plan, setAside });
    claims.isQuotaFreed = true;
  }
  // A claim that has moved ahead of another may use what is set aside for that one.
  claims.isQuotaFreed ||= isReordered && wanted.size > 0;
}

/** Call it when a victim has got its notice or has ended. Either changes what its claim is owed. */
export function noteVictim(
  state: MasterState,
  victim: TaskRow,
  { hasEnded }: { readonly hasEnded: boolean },
): void {
  const claim = state.tables.claim.get(preemptorOf(victim));
  if (claim === undefined || isEmptyQuantities(limitsOf(state, claim))) return;
  // In a large cluster, the other victims' ends wait for the next regular ordering.
  if (!hasEnded || !state.index.hasVictims(keyOf.claim(claim))) state.claims.queueChanged();
}

function limitsOf({ tables }: MasterState, { role }: ClaimRow): Quantities {
  return tables.role.get(topRole(role))?.quota?.limits ?? {};
}

/**
 * At its team's limit, a claim is behind other teams' claims and may find no room. It keeps the
 * next quota that becomes free until it has looked again.
 */
function mayGetPlan(state: MasterState, claim: ClaimRow): boolean {
  const { atLimit, tried } = state.claims;
  const key = keyOf.claim(claim);
  const { obstacle, setAside, offered = 0, served = 0 } = state.tables.plan.get(key) ?? {};
  if (obstacle?.type !== "NO_ROOM" || offered + served > 0) return false;
  return atLimit.has(key) || (setAside !== undefined && !tried.has(key));
}

/**
 * Whether the claim may start within the hour, which an unknown start allows, and no teammate that
 * makes no claims goes before it.
 */
function isNext({ state, nowMs }: Turn, claim: ClaimRow): boolean {
  const { claims, index, tables } = state;
  const isLate = (claims.starts.get(keyOf.claim(claim)) ?? 0) > nowMs + STALL_MS;
  if (isLate && !new Entitlement(state, { ...claim, count: unitOf(claim) }).hasTargets())
    return false;
  claims.work -= ORDER_WORK * tables.framework.size;
  return !clientsAhead(state, claim, prng(0)).some(
    (it) =>
      areRelated(it, claim) &&
      !index.claimsOfFramework(it.frameworkId).some(({ role }) => role === it.role) &&
      (claims.contestAnswers.get(clientKey(it))?.type ?? "USED") === "USED",
  );
}

/** One instance or the whole gang. Holds on reserved resources need less. */
function unitFor(state: MasterState, claim: ClaimRow): Quantities {
  const holds = state.index.holdsOfClaim(keyOf.claim(claim));
  const unit = scaleQuantities(countedSizeOf(state, claim), unitOf(claim));
  const most = holds.length > 0 ? meteredOf(state, holds) : unit;
  return Object.fromEntries(
    Object.entries(unit).map(([kind, it]) => [kind, Math.min(it, quantityOf(most, kind))]),
  );
}

/** What its holds need when the notices end, less what its own team's victims will free. */
function owedTo(state: MasterState, claim: ClaimRow): Quantities {
  const { allocation, index } = state;
  const key = keyOf.claim(claim);
  const victims = index.victims(key).filter(holdsResources);
  const [freeing, endMs] = [new Set(victims.map(({ agentId }) => agentId)), lastEndOf(victims)];
  const due = index
    .holdsOfClaim(key)
    .filter((it) => claim.together || freeing.has(it.agentId) || (it.readyMs ?? Infinity) <= endMs);
  const own = victims.filter(({ role }) => topRole(role) === topRole(claim.role));
  const freed = meteredIn(own.flatMap((it) => allocation.counted(it).resources));
  return addQuantities(meteredOf(state, due), scaleQuantities(freed, -1));
}

/** The limited kinds of `needed`, less the room and the quota that are kept for the claim. */
function lackingOf(state: MasterState, claim: ClaimRow, needed: Quantities): Quantities {
  const kept = state.index
    .keptOfClaim(keyOf.claim(claim))
    .map((it) => addQuantities(meteredIn(state.allocation.counted(it).resources), it.quota ?? {}))
    .reduce(addQuantities, {});
  const amounts = Object.keys(limitsOf(state, claim)).map(
    (kind) => [kind, quantityOf(needed, kind) - quantityOf(kept, kind)] as const,
  );
  return Object.fromEntries(amounts.filter(([, amount]) => amount > 0));
}

function withQuotaSetAside(state: MasterState): readonly string[] {
  const claims = allocationOf(state).setAside()?.claims() ?? [];
  return claims.map(({ frameworkId, claimId }) => claimKey(frameworkId, claimId));
}

/** What is set aside in the team for the chosen claims, and not in their holds or offers yet. */
export function setAsideIn(
  state: MasterState,
  team: string,
  isChosen: (key: string) => boolean,
): Quantities {
  return (allocationOf(state).setAside()?.claims() ?? [])
    .filter((it) => topRole(it.role) === team && isChosen(claimKey(it.frameworkId, it.claimId)))
    .flatMap((it) => Object.keys(it.kept).map((kind) => ({ [kind]: unusedOf(it, kind) })))
    .reduce(addQuantities, {});
}

/** Whether the claim must leave the other's quota. A lost instance's replacement may use it. */
export function leavesSetAside(state: MasterState, claim: ClaimRow, other: string): boolean {
  const key = keyOf.claim(claim);
  return other !== key && !isBefore(state, key, other) && !creditOf(state, claim);
}

/** During `act`, which may be repeated, the team may use the chosen claims' quota. */
export function withSetAside<T>(
  state: MasterState,
  { role, isChosen }: { readonly role: string; readonly isChosen: (key: string) => boolean },
  act: () => T,
): T {
  const [quota, team] = [allocationOf(state).quota(), topRole(role)];
  const usable = setAsideIn(state, team, isChosen);
  const result =
    quota && !isEmptyQuantities(usable) ? quota.withSetAside(team, usable, act) : act();
  // If `act` has emptied a sibling's hold, more is set aside for that sibling, so it runs again.
  const isSettled = containsQuantities(usable, setAsideIn(state, team, isChosen));
  return isSettled ? result : withSetAside(state, { role, isChosen }, act);
}

/** During `act`, the ledger allows the claim all that is not set aside for earlier claims. */
export function asClaimant<T>(state: MasterState, claim: ClaimRow, act: () => T): T {
  const isChosen = (key: string): boolean => !leavesSetAside(state, claim, key);
  return withSetAside(state, { role: claim.role, isChosen }, act);
}

/** Whether unused quota is set aside for the claim, and little else is left for its team. */
export function keepsQuotaIdle(state: MasterState, claim: ClaimRow): boolean {
  const [quota, team] = [allocationOf(state).quota(), topRole(claim.role)];
  const own = setAsideIn(state, team, (key) => key === keyOf.claim(claim));
  return Object.entries(own).some(([kind, amount]) => {
    const left = (): number => quota?.leftOf(team, quota.kinds.numberOf(kind)) ?? 0;
    return left() < Math.min(amount, asClaimant(state, claim, left));
  });
}
