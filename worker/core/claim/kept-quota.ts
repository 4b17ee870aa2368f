/** Lets a claim use, on any agent, the quota that is kept for it while its own agent is away. */

import { VOLUME_CLAIM_PREFIX } from "../../protocol/claim-limits.ts";
import { isReservedForInstance } from "../../resources/conversion.ts";
import { addQuantities, containsQuantities, quantityOf } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { type Claimant, unusedOf } from "../allocator/kept-quota.ts";
import { countedSizeOf } from "../facts/gpus.ts";
import { noticeOf, outranks } from "../facts/role.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey } from "../state/tables.ts";

/** What is kept for the claim, and for the subroles of its team that it may preempt. */
function keptQuotaOf(state: MasterState, claim: ClaimRow): Quantities {
  let sum: Quantities = {};
  const claims = allocationOf(state).keptQuota()?.claims() ?? [];
  for (const it of claims)
    if (isKeptFor(claim, it) || mayPreemptSibling(state, claim, it))
      sum = addQuantities(sum, it.kept);
  return sum;
}

function isKeptFor(claim: ClaimRow, { frameworkId, claimId, role }: Claimant): boolean {
  // A restore claims the room of its service under the name of the new volume.
  const isNamed = claimId === claim.id || claim.id.startsWith(VOLUME_CLAIM_PREFIX);
  return isNamed && frameworkId === claim.frameworkId && role === claim.role;
}

/** A reservation returns with its agent whatever has started, so its quota is never taken. */
function mayPreemptSibling(state: MasterState, claim: ClaimRow, sibling: Claimant): boolean {
  const { frameworkId, claimId, role } = sibling;
  return (
    topRole(role) === topRole(claim.role) &&
    noticeOf(state.tables.role, role) !== undefined &&
    outranks(state, claim.role, role) &&
    !state.index
      .keptOfClaim(claimKey(frameworkId, claimId))
      .some(({ wanted }) => wanted.some(isReservedForInstance))
  );
}

/** What is withheld for the subroles that the claim may preempt, unless some is for the claim. */
function preemptibleQuotaOf(state: MasterState, claim: ClaimRow): Quantities | undefined {
  const claims = allocationOf(state).keptQuota()?.claims() ?? [];
  if (claims.some((it) => isKeptFor(claim, it))) return undefined;
  return claims
    .filter((it) => mayPreemptSibling(state, claim, it))
    .flatMap((it) => Object.keys(it.kept).map((kind) => ({ [kind]: unusedOf(it, kind) })))
    .reduce(addQuantities, {});
}

/** What the claim may still take of the withheld quota. Undefined if none is kept for it. */
export function creditOf(state: MasterState, claim: ClaimRow): Quantities | undefined {
  const own = keptQuotaOf(state, claim);
  const sums = allocationOf(state).keptQuota();
  if (sums === undefined || Object.keys(own).length === 0) return undefined;
  const { consumed } = sums.of({ ...claim, claimId: claim.id });
  // At least one instance, because the first service of a project claims for all of them.
  const amounts = Object.entries(countedSizeOf(state, claim)).map(([kind, each]) => [
    kind,
    Math.max(0, Math.max(each, quantityOf(own, kind)) - quantityOf(consumed, kind)),
  ]);
  return Object.fromEntries(amounts);
}

/** During `act`, which may be repeated, the ledger also allows what is kept for the claim. */
export function withKeptQuota<T>(state: MasterState, claim: ClaimRow, act: () => T): T {
  const [quota, credit] = [allocationOf(state).quota(), creditOf(state, claim)];
  if (!quota || !credit) return act();
  const [team, taken] = [topRole(claim.role), preemptibleQuotaOf(state, claim)];
  if (taken === undefined) return quota.withCredit(team, credit, act);
  // Credit would fall with all that the claim holds, also with what the limit had left anyway.
  for (const [kind, amount] of Object.entries(taken)) quota.withhold(team, kind, -amount);
  const result = act();
  for (const [kind, amount] of Object.entries(taken)) quota.withhold(team, kind, amount);
  // What `act` has taken from a sibling's hold has been withheld again.
  const isSettled = containsQuantities(taken, preemptibleQuotaOf(state, claim) ?? {});
  return isSettled ? result : withKeptQuota(state, claim, act);
}

/**
 * Thousandths of its team's limit that the claim must leave to the successors of lost tasks.
 * `countedFor`: what the caller has already counted for the successors' claim with this key.
 */
export function keptFrom(
  state: MasterState,
  claim: ClaimRow,
  kind: string,
  countedFor?: (key: string) => Quantities,
): number {
  const sums = allocationOf(state).keptQuota();
  if (!sums || (creditOf(state, claim) && !preemptibleQuotaOf(state, claim))) return 0;
  return sums.keptFrom(claim, kind, countedFor, (it) => mayPreemptSibling(state, claim, it));
}
