/**
 * Lets a claim replace tasks of its own team although other teams' claims wait for those tasks. The
 * swap changes no team's share, so the claim passes them, and leaves them what they have collected,
 * except for some memory (`openings.ts`). Behind them, it would have to preempt for them too.
 * A claim that reclaims passes in the same way the claims whose team has beaten it in a contest.
 */

import { topRole } from "../../resources/roles.ts";
import { unitOf } from "../facts/claim.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { AgentRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { clientKey, keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { Entitlement } from "./candidates.ts";
import { countOf, Fitter } from "./openings.ts";
import { keepPrecedence } from "./precedence.ts";
import { queueOf } from "./queue.ts";
import type { Proposal } from "./resize.ts";
import { HOLDING_MAX, holdersOf } from "./slots.ts";

/** The keys of the holders that `pass` would put behind the claim. */
export function passedBySwap(state: MasterState, claim: ClaimRow): ReadonlySet<string> {
  const { claims } = state;
  const key = keyOf.claim(claim);
  const earlier = holdersOf(state).filter(
    (it) => (claims.ranks.get(it) ?? 0) < (claims.ranks.get(key) ?? 0),
  );
  if (earlier.length === 0) return new Set();
  const entitlement = new Entitlement(state, { ...claim, count: unitOf(claim) });
  if (entitlement.hasTargets(topRole(claim.role))) return passedAmong(state, key, earlier);
  // These go before its right to reclaim only while it finds no victims (`followWinner`).
  const winners = earlier.filter((it) => claims.precedences.get(it)?.beaten?.has(clientKey(claim)));
  return winners.length > 0 && entitlement.hasTargets()
    ? passedAmong(state, key, winners)
    : new Set();
}

/** Those of the `earlier` claims that `pass` would put behind the claim with this key. */
export function passedAmong(
  state: MasterState,
  key: string,
  earlier: readonly string[],
): ReadonlySet<string> {
  const { claims } = state;
  const precedences = new Map(claims.precedences);
  pass(state, key);
  const queue = queueOf(state, key).map(keyOf.claim);
  claims.precedences = precedences;
  claims.work -= state.tables.claim.size;
  return new Set(earlier.filter((it) => queue.indexOf(it) > queue.indexOf(key)));
}

/** The agents on which a proposal with victims meets the holds of `claims.passed`. */
export function passedAgentsOf(
  { claims, index, tables }: MasterState,
  { choice }: Proposal,
): readonly AgentRow[] {
  const holds =
    choice.victims.length > 0 ? [...claims.passed].flatMap((it) => index.holdsOfClaim(it)) : [];
  const ids = new Set(holds.map(({ agentId }) => agentId).filter((id) => choice.places.has(id)));
  return [...ids].flatMap((id) => tables.agent.get(id) ?? []);
}

/**
 * Whether the room on `agents` would go to a claim that has no plan only because of the passed
 * holds, and that `claim` cannot pass. Call it while `claims.passed` is set.
 */
export function letsOthersIn(
  { state, nowMs }: Turn,
  claim: ClaimRow,
  agents: readonly AgentRow[],
): boolean {
  const { claims, tables } = state;
  const key = keyOf.claim(claim);
  const waiting = [...claims.ranks.keys()]
    .slice(0, agents.length > 0 ? claims.ranks.get(key) : 0)
    .filter((it) => tables.plan.get(it)?.obstacle?.type === "NO_ROOM")
    .slice(0, HOLDING_MAX);
  const behind = waiting.length > 0 ? passedAmong(state, key, waiting) : new Set();
  return waiting.some((it) => {
    const other = behind.has(it) ? undefined : tables.claim.get(it);
    if (other === undefined) return false;
    const fitter = new Fitter(state, other);
    const open = agents.filter((agent) => fitter.mayHold(agent, nowMs));
    return countOf(open.flatMap((agent) => fitter.openingsOf(agent))) >= other.count;
  });
}

/** Gives the claim an earlier precedence than all claims that preempt nothing. */
export function pass(state: MasterState, key: string): void {
  keepPrecedence(state, key);
  postpone(state, (other) => other !== key);
}

/** A later claim with an older precedence must not take the victims' room once its tier rises. */
export function stayAhead(state: MasterState, key: string): void {
  const { ranks, precedences } = state.claims;
  const rank = ranks.get(key) ?? 0;
  const isLater = (other: string): boolean => (ranks.get(other) ?? Infinity) > rank;
  const keys = [...precedences.keys()];
  if (keys.slice(0, keys.indexOf(key)).some(isLater)) postpone(state, isLater);
}

/** Makes these precedences the latest, except those of claims that preempt. */
function postpone({ claims, index }: MasterState, isMeant: (key: string) => boolean): void {
  for (const [other, precedence] of [...claims.precedences]) {
    if (!isMeant(other) || index.hasVictims(other)) continue;
    claims.precedences.delete(other);
    claims.precedences.set(other, { ...precedence, number: ++claims.lastPrecedenceNumber });
  }
}
