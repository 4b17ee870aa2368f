/** What the runs framework must know to share a role between people. */

import type { OfferTerms } from "../../protocol/rimrock/sharing.ts";
import type { ClaimRow, PlanRow } from "../state/claim-rows.ts";
import type { Client } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import { isOwed } from "./claim.ts";

/** Undefined without a half-life and a limit for each person. */
export function peopleTermsOf(
  state: MasterState,
  { frameworkId, role }: Client,
): OfferTerms | undefined {
  const { tables, index } = state;
  const halfLifeMs = tables.cluster.get("cluster")?.sharing?.halfLifeMs;
  const common = halfLifeMs ? { half_life_seconds: halfLifeMs / 1_000 } : undefined;
  const limit = tables.role.get(role)?.personLimit;
  if (limit === undefined) return common;
  const planOf = (claim: ClaimRow): PlanRow | undefined => tables.plan.get(keyOf.claim(claim));
  const claims = index.claimsOfFramework(frameworkId).filter((it) => it.role === role);
  const preempting = claims
    .filter((it) => planOf(it)?.isOwed)
    .filter((it) => index.hasVictims(keyOf.claim(it)) || isOwed(state, keyOf.claim(it)))
    .map((it) => [it.id, Math.max(0, it.count - (planOf(it)?.served ?? 0))]);
  const holding = claims
    .filter((it) => state.claims.starts.has(keyOf.claim(it)) || planOf(it)?.offered)
    .map(({ id }) => id);
  return {
    ...common,
    person_limit: Object.fromEntries(Object.entries(limit).map(([name, it]) => [name, it / 1_000])),
    ...(preempting.length > 0 && { preempting: Object.fromEntries(preempting) }),
    ...(holding.length > 0 && { holding }),
  };
}
