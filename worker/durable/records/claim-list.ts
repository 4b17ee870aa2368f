/** The query behind `GET /claims`. Places count the claims that the caller may not see, too. */

import { sightOf } from "../../api/authorizer.ts";
import { isRoleSeen } from "../../api/rights/seen-roles.ts";
import { claimStandings } from "../../core/claim/standing.ts";
import { ClaimView } from "../../core/records/claim.ts";
import type {
  ClaimFilter,
  ClaimList,
  ClaimRecord,
  ListedClaim,
} from "../../protocol/records/claims.ts";
import { ok } from "../../std/result.ts";
import type { QueryContext, Querying } from "./query.ts";

const DEFAULT_LIMIT = 1_000;

export function* listClaims(
  { state, nowMs, principal, followers }: QueryContext,
  filter: ClaimFilter,
): Querying<ClaimList> {
  const sees = sightOf(principal);
  const view = new ClaimView(state, sees);
  const claims: ListedClaim[] = [];
  let count = 0;
  for (const standing of claimStandings(state, nowMs)) {
    const record = view.record(standing.claim);
    if (record && matches(filter, record) && ++count <= (filter.limit ?? DEFAULT_LIMIT))
      claims.push({ ...record, ...view.details(standing, nowMs) });
    yield;
  }
  const roles = followers.alerts.shares.listed().filter(({ role }) => isRoleSeen(sees, role));
  return ok({ claims, count, ...(roles.length > 0 && { below_share: roles }) });
}

function matches({ id, role, framework }: ClaimFilter, claim: ClaimRecord): boolean {
  return (
    (id === undefined || id === claim.id) &&
    (role === undefined || `${claim.role}/`.startsWith(`${role}/`)) &&
    (framework === undefined || [claim.framework.id, claim.framework.name].includes(framework))
  );
}
