/**
 * Sizes a claim to the guarantee that its role has lent, or else to the fair share that it
 * reclaims. Only a claim that is wholly within that can take it back, so a larger one is served in
 * parts, and one with a backlog grows.
 */

import { contains } from "../../resources/algebra.ts";
import { containsQuantities, quantitiesOf, quantityOf } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import { reclaimOf } from "../share/reclaim.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";

type Sizable = Pick<ClaimRow, "role" | "resources" | "together" | "count" | "asked" | "similar"> &
  Partial<Pick<ClaimRow, "frameworkId" | "id">>;

/**
 * A claim that the planner has narrowed stays so while it holds resources. If the framework's next
 * REQUEST widened it, it would lose its holds, and its victims would have ended in vain.
 */
export function stillNarrowed<Claim extends Sizable>(
  { tables, index }: MasterState,
  sent: Claim,
  known: ClaimRow | undefined,
): Claim {
  if (!known?.asked?.isNarrowed || index.holdsOfClaim(keyOf.claim(known)).length === 0) return sent;
  const { count, most: wanted } = sent.asked ?? { count: sent.count, most: sent.count };
  const left = known.asked.most - (tables.plan.get(keyOf.claim(known))?.served ?? 0);
  const most = Math.min(left, wanted + (sent.similar ?? 0));
  if (most <= 0) return sent;
  const asked = { count: Math.min(count, most), most, isNarrowed: true };
  return { ...sent, asked, similar: undefined };
}

export function sized<Claim extends Sizable>(state: MasterState, claim: Claim): Claim {
  const top = topRole(claim.role);
  const role = state.tables.role.get(top);
  if (claim.together) return claim;
  const reclaimed = reclaimOf(state, claim)?.instances ?? heldCountOf(state, claim);
  if (!role?.lends && reclaimed === undefined && claim.asked === undefined) return claim;
  const asked = claim.asked ?? { count: claim.count, most: claim.count };
  let part = Number.POSITIVE_INFINITY;
  const isLent = role?.lends && state.tables.role.rows().some((it) => it.noticeMs !== undefined);
  for (const [kind, guarantee] of Object.entries((isLent && role.quota?.guarantees) || {})) {
    const each = quantityOf(claim.resources, kind);
    const unused = guarantee - state.allocation.roleUse().usedBy(top, kind);
    if (each > 0) part = Math.min(part, Math.floor(unused / each));
  }
  const fairShare = reclaimed && Math.min(reclaimed, asked.most + (claim.similar ?? 0));
  const count =
    part > 0 && Number.isFinite(part) ? Math.min(part, asked.most) : (fairShare ?? asked.count);
  return count === claim.count && asked === claim.asked ? claim : { ...claim, count, asked };
}

/**
 * What is left of a claim that was sized, while it holds room that has yet to be offered. Its
 * rivals are within their fair shares once its last victim has ended, but the room is still its
 * own.
 */
function heldCountOf({ tables, index }: MasterState, claim: Sizable): number | undefined {
  if (tables.cluster.get("cluster")?.sharing?.reclaimAfterMs === undefined) return undefined;
  const key = claimKey(claim.frameworkId ?? "", claim.id ?? "");
  const known = tables.claim.get(key);
  if (known?.asked === undefined || known.count === known.asked.count) return undefined;
  const fitsOne = ({ resources, wanted }: HoldRow): boolean =>
    containsQuantities(quantitiesOf(resources), known.resources) &&
    contains(
      resources,
      wanted.filter(({ kind }) => kind !== "SCALAR"),
    );
  const left = known.count - (tables.plan.get(key)?.served ?? 0);
  return left > 0 && index.holdsOfClaim(key).some(fitsOne) ? left : undefined;
}
