/**
 * A claim whose team has used up its limit cannot start before the team's own work ends. Until then
 * it holds nothing and is last in the queue, so that other teams can have the room.
 */

import { quantityOf } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import { unitOf } from "../facts/claim.ts";
import { countedSizeOf } from "../facts/gpus.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";
import { Entitlement } from "./candidates.ts";
import { keptFrom } from "./kept-quota.ts";
import { meteredOf } from "./quota.ts";

/** Call it before the queue is ordered. */
export function reviewLimits(state: MasterState): void {
  const { tables, index, allocation, claims } = state;
  const before = claims.atLimit;
  const preemptsByRole = new Map<string, boolean>();
  // Such a claim can free the quota itself. Only its right to reclaim depends on its size.
  const preemptsOwnTeam = (claim: ClaimRow): boolean => {
    const mayReclaim = claim.reclaims || tables.belowDue.has(claim.role);
    const known = mayReclaim ? undefined : preemptsByRole.get(claim.role);
    const preempts =
      known ??
      new Entitlement(state, { ...claim, count: unitOf(claim) }).hasTargets(topRole(claim.role));
    if (!mayReclaim) preemptsByRole.set(claim.role, preempts);
    return preempts;
  };
  const isStuck = (claim: ClaimRow): boolean => {
    const kinds = usedUpKinds(state, claim);
    if (kinds.length === 0) return false;
    const holds = index.holdsOfClaim(keyOf.claim(claim));
    claims.work -= holds.length;
    return holds.every((hold) => needsQuota(state, hold, kinds)) && !preemptsOwnTeam(claim);
  };
  const found = allocation.hasQuota() ? tables.claim.rows().filter(isStuck) : [];
  claims.atLimit = new Set(found.map(keyOf.claim));
  for (const key of claims.starts.keys())
    if (before.has(key) !== claims.atLimit.has(key))
      for (const { agentId } of index.holdsOfClaim(key)) {
        claims.roomChanged(agentId);
        // The claims that are now ahead of this one may use its room.
        if (!before.has(key)) claims.toMoveTo.add(agentId);
      }
}

/** Unlike `claims.atLimit`, this also notices quota that was freed since the queue was ordered. */
export function waitsForLimit(state: MasterState, hold: HoldRow): boolean {
  const key = claimKey(hold.frameworkId, hold.claimId);
  const claim = state.claims.atLimit.has(key) ? state.tables.claim.get(key) : undefined;
  return claim !== undefined && needsQuota(state, hold, usedUpKinds(state, claim));
}

/** Claims need their places back before other teams' holds take the room that their team freed. */
export function noteFreedQuota(state: MasterState): void {
  const { claims, tables } = state;
  for (const key of claims.atLimit.size > 0 ? claims.starts.keys() : []) {
    const claim = claims.atLimit.has(key) ? tables.claim.get(key) : undefined;
    if (claim && usedUpKinds(state, claim).length === 0) claims.queueChanged();
  }
}

/** Reserved resources count toward the limit already. */
function needsQuota(state: MasterState, hold: HoldRow, kinds: readonly string[]): boolean {
  const metered = meteredOf(state, [hold]);
  return kinds.some((kind) => quantityOf(metered, kind) > 0);
}

/** The team's spare work gives way. A claim with victims or kept room brings its own quota. */
function usedUpKinds(state: MasterState, claim: ClaimRow): readonly string[] {
  const { tables, index, allocation } = state;
  const team = topRole(claim.role);
  const limits = tables.role.get(team)?.quota?.limits;
  if (limits === undefined) return [];
  const use = allocation.roleUse();
  const takenOf = (kind: string): number =>
    use.usedBy(team, kind) - quantityOf(use.bySpareWork(team), kind) + keptFrom(state, claim, kind);
  const kinds = Object.keys(countedSizeOf(state, claim)).filter(
    (kind) => takenOf(kind) >= (limits[kind] ?? Infinity),
  );
  const key = keyOf.claim(claim);
  if (kinds.length === 0 || index.hasVictims(key)) return [];
  return index.keptOfClaim(key).some(({ resources }) => resources.length > 0) ? [] : kinds;
}
