/** Keeps an expected start from being shown while quota could delay the claim. */

import { addQuantities, quantityOf, scaleQuantities } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import { mostOf, unitOf } from "../facts/claim.ts";
import { countedSizeOf } from "../facts/gpus.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import { blockersOf, endMsOf } from "./blockers.ts";
import { membersOf } from "./candidates.ts";
import { overLimit } from "./quota.ts";
import { countedIn, isCoveredByQuota } from "./quota-victims.ts";

/**
 * Whether the claim may have its room before it has quota for so many instances. It can count on
 * the quota of the tasks in its way. Its team's other waiting work may take the rest of a limit.
 */
export function mayLackQuota(
  state: MasterState,
  claim: ClaimRow,
  { count, startMs }: { readonly count: number; readonly startMs: number },
): boolean {
  const { allocation, index, tables } = state;
  if (!allocation.hasQuota()) return false;
  const [key, team] = [keyOf.claim(claim), topRole(claim.role)];
  const holds = index.holdsOfClaim(key);
  const blockers = holds
    .flatMap((hold) => blockersOf(state, hold))
    .filter((it) => endMsOf(state, it) <= startMs);
  const victims = blockers.flatMap((it) => (it.preemption ? [] : membersOf(state, [it])));
  if (!isCoveredByQuota(state, claim, { count, victims, horizon: "IN_ORDER" })) return true;
  const ending = [...new Set([...blockers, ...index.victims(key)])];
  const sure = countedIn(state, [...holds, ...ending.filter((it) => topRole(it.role) === team)]);
  const others = tables.claim
    .rows()
    .filter((it) => it !== claim && topRole(it.role) === team)
    .filter((it) => overLimit(state, it, unitOf(it)) === undefined)
    .map((it) => scaleQuantities(countedSizeOf(state, it), mostOf(it)))
    .reduce(addQuantities, {});
  const wanted = scaleQuantities(countedSizeOf(state, claim), count);
  return Object.entries(tables.role.get(team)?.quota?.limits ?? {}).some(([kind, limit]) => {
    const [own, rest] = [quantityOf(wanted, kind), quantityOf(others, kind)];
    const isAtRisk = own > quantityOf(sure, kind) && rest > 0;
    return isAtRisk && allocation.roleUse().usedBy(team, kind) + own + rest > limit;
  });
}
