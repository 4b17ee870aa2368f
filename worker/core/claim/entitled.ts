/**
 * Lets a client's later claims into the queue while they may preempt. Otherwise each size of work
 * would need a notice of its own, and a first claim without that right would block them all.
 */

import { topRole } from "../../resources/roles.ts";
import { groupsOf } from "../../std/groups.ts";
import { hasBegun, unitOf } from "../facts/claim.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import { clientKey, keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { Entitlement, preemptibleClaimants, startsLate } from "./candidates.ts";
import { Fitter } from "./openings.ts";
import { instancesOf } from "./place.ts";
import { release, STALL_MS } from "./plans.ts";
import { isCoveredByQuota } from "./quota-victims.ts";
import type { Proposal } from "./resize.ts";
import { HOLDING_MAX, holdersOf } from "./slots.ts";
import { passedAmong } from "./swap.ts";
import { countIn } from "./team-choice.ts";

export function reviewEntitled(turn: Turn): void {
  const { state } = turn;
  const { claims, index, tables } = state;
  const before = claims.entitled;
  claims.entitled = new Map();
  const preemptible = preemptibleClaimants(state);
  for (const own of claims.mayPreempt ? groupsOf(tables.claim.values(), clientKey) : []) {
    own.sort((a, b) => a.position - b.position);
    // A claim that has become the first stays ahead of those that it has passed for its victims.
    for (const key of own.slice(0, 1).map(keyOf.claim)) {
      const level = before.get(key);
      const isUnderWay = index.hasVictims(key) || claims.starts.get(key) === 0;
      if (level && isUnderWay) claims.entitled.set(key, level);
    }
    for (const [at, claim] of own.slice(1, HOLDING_MAX).entries()) {
      const [key, earlier] = [keyOf.claim(claim), own.slice(0, at + 1)];
      const isUnderWay = index.hasVictims(key) || (before.has(key) && claims.starts.get(key) === 0);
      if (!isUnderWay && earlier.some((it) => isOverdue(turn, it))) {
        if (!before.has(key)) continue;
        release(state, key);
        claims.precedences.delete(key);
        continue;
      }
      const entitlement = new Entitlement(state, { ...claim, count: unitOf(claim) });
      if (isUnderWay || entitlement.hasTargets()) {
        claims.entitled.set(key, before.get(key) ?? 0);
        if (tables.plan.get(key)?.obstacle?.type === "NO_ROOM")
          raiseAbove(state, claim, earlier.filter((it) => isStuck(turn, it)).map(keyOf.claim));
      } else if (preemptible.some((role) => entitlement.groundOf(role))) {
        // That role would otherwise get the next free room, and be preempted at once.
        claims.entitled.set(key, 0);
      }
    }
  }
  if ([...before].join() !== [...claims.entitled].join()) claims.queueChanged();
}

/**
 * Lets a claim pass its client's claims among these, which may have passed others. A client's first
 * claim needs that only against those that have passed it.
 */
export function raiseAbove(
  { claims, tables }: MasterState,
  claim: ClaimRow,
  keys: Iterable<string>,
): void {
  const own = claims.entitled.get(keyOf.claim(claim));
  const levels = [...keys]
    .flatMap((key) => tables.claim.get(key) ?? [])
    .filter((it) => clientKey(it) === clientKey(claim))
    .map((it) => claims.entitled.get(keyOf.claim(it)) ?? 0);
  if (own === undefined && !levels.some(Boolean)) return;
  claims.entitled.set(keyOf.claim(claim), Math.max(own ?? 0, ...levels.map((it) => it + 1)));
}

/** The keys of the team's earlier claims that would get the room of this claim's victims. */
export function stuckBefore(turn: Turn, claim: ClaimRow): ReadonlySet<string> {
  const { state } = turn;
  const { claims, index, tables } = state;
  const key = keyOf.claim(claim);
  if (index.hasVictims(key) || claims.starts.get(key) === 0) return new Set();
  const earlier = holdersOf(state)
    .filter((it) => (claims.ranks.get(it) ?? 0) < (claims.ranks.get(key) ?? 0))
    .flatMap((it) => tables.claim.get(it) ?? [])
    .filter((it) => topRole(it.role) === topRole(claim.role))
    .filter((it) => (isStuck(turn, it) || startsLate(turn, it)) && !isOverdue(turn, it));
  const smallest = { ...claim, count: unitOf(claim) };
  if (earlier.length === 0 || !new Entitlement(state, smallest).hasTargets()) return new Set();
  const keys = earlier.map(keyOf.claim);
  return whileAbove(state, claim, keys, () => passedAmong(state, key, keys));
}

/** Asks a question as if `raiseAbove` had let the claim pass these claims. */
export function whileAbove<T>(
  state: MasterState,
  claim: ClaimRow,
  keys: Iterable<string>,
  ask: () => T,
): T {
  const [{ entitled }, key] = [state.claims, keyOf.claim(claim)];
  const level = entitled.get(key);
  raiseAbove(state, claim, keys);
  const answer = ask();
  if (level === undefined) entitled.delete(key);
  else entitled.set(key, level);
  return answer;
}

/**
 * Whether the claim is about to pass its client's later claims, and they have collected all that it
 * needs. Ahead of them it moves to that room, so its victims would end for nothing.
 */
export function regainsRoom({ state, nowMs }: Turn, { claim, choice }: Proposal): boolean {
  const { claims, index, tables } = state;
  const isLater = (it: ClaimRow | undefined): boolean =>
    it !== undefined && clientKey(it) === clientKey(claim) && it.position > claim.position;
  const later = [...claims.passed].filter((key) => isLater(tables.claim.get(key)));
  if (later.length === 0) return false;
  const [fitter, count] = [new Fitter(state, claim), countIn(choice)];
  let fitting = 0;
  for (const { agentId, resources } of later.flatMap((key) => index.holdsOfClaim(key))) {
    const agent = tables.agent.get(agentId);
    if (agent && fitter.mayHold(agent, nowMs))
      fitting += Math.min(fitter.capacityOf(agent), fitter.instancesIn(resources));
  }
  return fitting >= count && isCoveredByQuota(state, claim, { count, horizon: "NOW" });
}

/** Whether the claim holds room that it cannot free, and need not be waited for. */
function isStuck({ state: { claims, index }, nowMs }: Turn, claim: ClaimRow): boolean {
  const key = keyOf.claim(claim);
  if (!claims.starts.has(key) || index.hasVictims(key)) return false;
  const startMs = claims.starts.get(key);
  // Holds for more than its count would otherwise block every agent that has victims.
  const holdsForMore = instancesOf(index.holdsOfClaim(key)) > claim.count;
  return startMs === undefined || (holdsForMore && startMs > nowMs);
}

/** Later claims take what a large one collects, so they must not pass it forever. */
function isOverdue({ state: { tables, index }, nowMs }: Turn, claim: ClaimRow): boolean {
  const key = keyOf.claim(claim);
  const { waitsSinceMs = claim.createdMs } = tables.plan.get(key) ?? {};
  return nowMs >= waitsSinceMs + STALL_MS && index.holdsOfClaim(key).some(hasBegun);
}
