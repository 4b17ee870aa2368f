/** Facts about kept resources that both the planner and the allocator need. */

import type { KeptRow } from "../state/kept-rows.ts";
import type { OfferRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { runsServices } from "./framework.ts";

/**
 * Batch work can put a team above its limit, as when a lost agent returns. The successor of a
 * service's task adds nothing to that excess.
 */
export function isForSuccessor({ tables }: MasterState, row: KeptRow): boolean {
  return row.taskId !== undefined && runsServices(tables.framework.get(row.frameworkId));
}

export function isOfferForSuccessors(state: MasterState, offer: OfferRow): boolean {
  if (!offer.delivery?.isKept) return false;
  const rows = state.index.keptOfAgent(offer.agentId).filter(({ offerId }) => offerId === offer.id);
  return rows.length > 0 && rows.every((row) => isForSuccessor(state, row));
}
