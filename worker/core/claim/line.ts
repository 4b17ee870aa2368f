/**
 * The order in which claims are served: those within their role's guarantee, then by the role's
 * priority, then by ticket. Shares play no part, because they change and holds would flap.
 */

import { quantityOf } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import { allocationOf } from "../allocator/allocation.ts";
import type { ClaimObstacle, ClaimRow } from "../state/claim-rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";

/** Of each framework's claims in a role, the first that can ever fit. */
export function lineOf(state: MasterState): readonly ClaimRow[] {
  const unfit = new Set<ClaimRow | undefined>();
  for (const plan of state.tables.plan.values()) {
    if (plan.obstacle && isFinal(plan.obstacle))
      unfit.add(state.tables.claim.get(keyOf.plan(plan)));
  }
  const firsts = new Map<string, Map<string, ClaimRow>>();
  for (const claim of state.tables.claim.values()) {
    if (unfit.has(claim)) continue;
    const ofRoles = firsts.get(claim.frameworkId) ?? new Map<string, ClaimRow>();
    const first = ofRoles.get(claim.role);
    if (first === undefined || claim.position < first.position)
      firsts.set(claim.frameworkId, ofRoles.set(claim.role, claim));
  }
  return [...firsts.values()]
    .flatMap((ofRoles) => [...ofRoles.values()])
    .map((claim) => ({
      claim,
      isGuaranteed: Number(isWithinGuarantee(state, claim)),
      priorities: prioritiesOf(state, claim.role),
      ticket: claim.ticket ?? Number.MAX_SAFE_INTEGER,
    }))
    .sort(
      (a, b) =>
        b.isGuaranteed - a.isGuaranteed ||
        comparePriorities(b.priorities, a.priorities) ||
        a.ticket - b.ticket ||
        a.claim.seq - b.claim.seq,
    )
    .map(({ claim }) => claim);
}

/** Whether only an operator can remove the obstacle, by adding agents or changing a quota. */
export function isFinal(obstacle: ClaimObstacle): boolean {
  if (obstacle.type === "QUOTA_LIMIT") return obstacle.wanted > obstacle.limit;
  return obstacle.type === "TOO_LARGE";
}

/** Whether the guarantee names a resource of the claim, and covers all that it names. */
export function isWithinGuarantee(state: MasterState, claim: ClaimRow): boolean {
  const top = topRole(claim.role);
  const guarantees = state.tables.role.get(top)?.quota?.guarantees;
  if (guarantees === undefined) return false;
  const count = Math.max(0, claim.count - (state.tables.plan.get(keyOf.claim(claim))?.served ?? 0));
  const named = Object.entries(claim.resources).filter(
    ([kind]) => quantityOf(guarantees, kind) > 0,
  );
  const use = allocationOf(state).roleUse();
  const fits = ([kind, each]: [string, number]): boolean =>
    use.usedBy(top, kind) + count * each <= quantityOf(guarantees, kind);
  return named.length > 0 && named.every(fits);
}

/** Puts the claim behind all others of its rank. */
export function drawTicket(state: MasterState, claim: ClaimRow): void {
  state.tables.claim.put({ ...claim, ticket: newSeq(state) });
}

/** From the top-level role down. */
function prioritiesOf({ tables }: MasterState, role: string): readonly number[] {
  if (tables.role.size === 0) return [];
  const parts = role.split("/");
  return parts.map((_, at) => tables.role.get(parts.slice(0, at + 1).join("/"))?.priority ?? 0);
}

function comparePriorities(a: readonly number[], b: readonly number[]): number {
  for (let at = 0; at < Math.max(a.length, b.length); at++) {
    const difference = (a[at] ?? 0) - (b[at] ?? 0);
    if (difference !== 0) return difference;
  }
  return 0;
}
