/**
 * The order in which claims are served: those within their role's guarantee, then by the role's
 * priority, then by ticket. Shares play no part, because they change and holds would flap.
 */

import type { ClaimRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";

/** Of each framework's claims in a role, the first that can ever fit. */
export function lineOf(state: MasterState): readonly ClaimRow[] {
  const firsts = new Map<string, ClaimRow>();
  for (const claim of state.tables.claim.values()) {
    const client = `${claim.frameworkId}/${claim.role}`;
    const first = firsts.get(client);
    if (first === undefined || claim.position < first.position) firsts.set(client, claim);
  }
  return [...firsts.values()].sort((a, b) => (a.ticket ?? a.seq) - (b.ticket ?? b.seq));
}
