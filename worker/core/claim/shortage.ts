/** Finds the quota that keeps a claim waiting. It only reads, and hides nothing. */

import { meteredIn, quantityOf } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import { allocationOf } from "../allocator/allocation.ts";
import type { KeptBack } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { keptBackOf, meteredOf } from "./quota.ts";
import { asClaimant } from "./set-aside.ts";
import type { ClaimStanding } from "./standing.ts";

/** Why the holds of a claim cannot become full. Amounts are thousandths. */
export type HoldShortage = {
  /** The top-level role. */
  readonly role: string;
  readonly kind: string;
  readonly wanted: number;
  readonly held: number;
} & (
  | { readonly type: "QUOTA_LIMIT"; readonly limit: number; readonly taken: number }
  | { readonly type: "QUOTA_HEADROOM"; readonly kept: KeptBack }
);

/** Undefined if quota will cover the holds once the tasks that they wait for have ended. */
export function holdShortage(
  state: MasterState,
  { claim, holds }: ClaimStanding,
  ending: readonly TaskRow[],
): HoldShortage | undefined {
  if (!holds.some(({ agentId }) => state.claims.capped.has(agentId))) return undefined;
  const quota = allocationOf(state).quota();
  if (quota === undefined) return undefined;
  const role = topRole(claim.role);
  const sumOf = (rows: readonly Pick<TaskRow, "resources">[]) =>
    meteredIn(rows.flatMap(({ resources }) => resources));
  const [has, freed] = [sumOf(holds), sumOf(ending)];
  const freedInRole = sumOf(ending.filter((task) => topRole(task.role) === role));
  for (const [kind, wanted] of Object.entries(meteredOf(state, holds))) {
    const [number, held] = [quota.kinds.numberOf(kind), quantityOf(has, kind)];
    const facts = { role, kind, wanted, held };
    const [left, consumed] = asClaimant(
      state,
      claim,
      () => [quota.leftOf(role, number), quota.consumedBy(role, number)] as const,
    );
    if (held >= wanted) continue;
    if (held + left + quantityOf(freedInRole, kind) < wanted)
      return { type: "QUOTA_LIMIT", ...facts, limit: left + consumed, taken: consumed - held };
    const surplus = quota.surplusOf(number, claim.role) + quantityOf(freed, kind);
    if (held + quota.unmetOf(role, number) + Math.max(0, surplus) >= wanted) continue;
    const unmet = [...quota.names()]
      .filter((name) => name !== role && !quota.lendsTo(name, claim.role))
      .map((name) => [name, quota.unmetOf(name, number)] as const);
    const kept = keptBackOf(state, unmet);
    if (kept.amount > 0) return { type: "QUOTA_HEADROOM", ...facts, kept };
  }
  return undefined;
}
