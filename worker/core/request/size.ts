/**
 * Sizes a claim to the guarantee that its role has lent. Only a claim that is wholly within the
 * guarantee can take it back, so a larger one is served in parts, and one with a backlog grows.
 */

import { quantityOf } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";

type Sizable = Pick<ClaimRow, "role" | "resources" | "together" | "count" | "asked">;

export function sized<Claim extends Sizable>(state: MasterState, claim: Claim): Claim {
  const top = topRole(claim.role);
  const role = state.tables.role.get(top);
  if (claim.together || (!role?.lends && claim.asked === undefined)) return claim;
  const asked = claim.asked ?? { count: claim.count, most: claim.count };
  let part = Number.POSITIVE_INFINITY;
  const isLent = role?.lends && state.tables.role.rows().some((it) => it.noticeMs !== undefined);
  for (const [kind, guarantee] of Object.entries((isLent && role.quota?.guarantees) || {})) {
    const each = quantityOf(claim.resources, kind);
    const unused = guarantee - state.allocation.roleUse().usedBy(top, kind);
    if (each > 0) part = Math.min(part, Math.floor(unused / each));
  }
  const count = part > 0 && Number.isFinite(part) ? Math.min(part, asked.most) : asked.count;
  return count === claim.count && asked === claim.asked ? claim : { ...claim, count, asked };
}
