/**
 * A claim whose team has used up its limit cannot start before the team's own work ends. Until then
 * it holds nothing and is last in the queue, so that other teams can have the room.
 */

import { quantityOf } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import { unitOf } from "../facts/claim.ts";
import { countedSizeOf } from "../facts/gpus.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import { Entitlement } from "./candidates.ts";
import { keptFrom } from "./kept-quota.ts";
import { meteredOf } from "./quota.ts";

/** Call it before the queue is ordered. */
export function reviewLimits(state: MasterState): void {
  const { tables, index, allocation, claims } = state;
  const before = claims.atLimit;
  const preemptsByRole = new Map<string, boolean>();
  // Such a claim can free the quota itself.
  const preemptsOwnTeam = (claim: ClaimRow): boolean => {
    const preempts =
      preemptsByRole.get(claim.role) ??
      new Entitlement(state, { ...claim, count: unitOf(claim) }).hasTargets(topRole(claim.role));
    preemptsByRole.set(claim.role, preempts);
    return preempts;
  };
  const all = allocation.hasQuota() ? tables.claim.rows() : [];
  const found = all.filter((it) => lacksQuota(state, it) && !preemptsOwnTeam(it));
  claims.atLimit = new Set(found.map(keyOf.claim));
  for (const key of claims.starts.keys())
    if (before.has(key) !== claims.atLimit.has(key))
      for (const { agentId } of index.holdsOfClaim(key)) claims.roomChanged(agentId);
}

/** Unlike `claims.atLimit`, this also notices quota that was freed since the queue was ordered. */
export function isAtLimit(state: MasterState, key: string): boolean {
  const claim = state.claims.atLimit.has(key) ? state.tables.claim.get(key) : undefined;
  return claim !== undefined && lacksQuota(state, claim);
}

/** Claims need their places back before other teams' holds take the room that their team freed. */
export function noteFreedQuota(state: MasterState): void {
  const { atLimit, starts } = state.claims;
  for (const key of atLimit.size > 0 ? starts.keys() : [])
    if (atLimit.has(key) && !isAtLimit(state, key)) state.claims.queueChanged();
}

/** Reserved and kept resources need no further quota, and the team's spare work gives way. */
function lacksQuota(state: MasterState, claim: ClaimRow): boolean {
  const { tables, index, allocation } = state;
  const team = topRole(claim.role);
  const limits = tables.role.get(team)?.quota?.limits;
  if (limits === undefined) return false;
  const use = allocation.roleUse();
  const isUsedUp = (kind: string): boolean =>
    use.usedBy(team, kind) -
      quantityOf(use.bySpareWork(team), kind) +
      keptFrom(state, claim, kind) >=
    (limits[kind] ?? Infinity);
  const kinds = Object.keys(countedSizeOf(state, claim)).filter(isUsedUp);
  const key = keyOf.claim(claim);
  if (kinds.length === 0 || index.hasVictims(key)) return false;
  if (index.keptOfClaim(key).some(({ resources }) => resources.length > 0)) return false;
  const holds = index.holdsOfClaim(key);
  return holds.every((hold) => kinds.some((it) => quantityOf(meteredOf(state, [hold]), it) > 0));
}
