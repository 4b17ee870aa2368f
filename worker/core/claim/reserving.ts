/** A role cannot reserve what it has borrowed, so stopping tasks for such room would be in vain. */

import { quantityOf } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { noticeOf } from "../facts/role.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import { borrowedBy } from "./borrowed.ts";

/**
 * False if a lent guarantee would forbid one of the claim's reservations, even after preemption.
 * Fewer are of no use, because a set starts only once all its members have agents.
 */
export function canReserve(state: MasterState, claim: ClaimRow): boolean {
  if (!claim.reserves) return true;
  const quota = allocationOf(state).quota();
  const lent = [...(quota?.names() ?? [])]
    .filter((team) => quota?.lendsTo(team, claim.role))
    .flatMap((team) => Object.keys(state.tables.role.get(team)?.quota?.guarantees ?? {}));
  const team = topRole(claim.role);
  const count = claim.count - (state.tables.plan.get(keyOf.claim(claim))?.served ?? 0);
  return Object.entries(claim.resources).every(
    ([kind, each]) => !lent.includes(kind) || count * each <= reservableBy(state, team, kind),
  );
}

/**
 * The team's own guarantee, or what the others' guarantees leave, once all preemptible and spare
 * work has ended.
 */
function reservableBy(state: MasterState, own: string, kind: string): number {
  const { allocation, claims, tables } = state;
  const use = allocationOf(state).roleUse();
  const staying = new Map<string, number>();
  for (const [role, used] of use.byRole()) {
    const amounts = noticeOf(tables.role, role) === undefined ? used : use.reservedFor(role);
    staying.set(topRole(role), (staying.get(topRole(role)) ?? 0) + quantityOf(amounts, kind));
  }
  const teams = new Set([...staying.keys(), ...(allocationOf(state).quota()?.names() ?? [])]);
  claims.work -= teams.size;
  let left = quantityOf(allocation.total, kind);
  for (const team of teams) {
    const isPreemptible = noticeOf(tables.role, team) !== undefined;
    const spare = isPreemptible ? 0 : quantityOf(use.bySpareWork(team), kind);
    const guarantees = team === own ? {} : (tables.role.get(team)?.quota?.guarantees ?? {});
    left -= Math.max((staying.get(team) ?? 0) - spare, quantityOf(guarantees, kind));
  }
  left += borrowedBy(state, kind, (role) => noticeOf(tables.role, role) === undefined);
  const guarantee = quantityOf(tables.role.get(own)?.quota?.guarantees ?? {}, kind);
  return Math.max(left, guarantee - (staying.get(own) ?? 0));
}
