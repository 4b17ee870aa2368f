/** Facts about kept resources that both the planner and the allocator need. */

import type { KeptRow } from "../state/kept-rows.ts";
import type { OfferRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { runsServices } from "./framework.ts";

/** Within this time, an agent that has returned reports what has ended in its absence. */
const REPORT_MS = 5_000;

/**
 * Batch work can put a team above its limit, as when a lost agent returns. The successor of a
 * service's task adds nothing to that excess, unless its agent has been away meanwhile.
 */
export function isForSuccessor({ tables }: MasterState, row: KeptRow): boolean {
  const { returnedMs = -Infinity } = tables.agent.get(row.agentId) ?? {};
  const wasAway = row.quota !== undefined || row.createdMs <= returnedMs + REPORT_MS;
  if (wasAway || row.taskId === undefined) return false;
  return runsServices(tables.framework.get(row.frameworkId));
}

export function isOfferForSuccessors(state: MasterState, offer: OfferRow): boolean {
  if (!offer.delivery?.isKept) return false;
  const rows = state.index.keptOfAgent(offer.agentId).filter(({ offerId }) => offerId === offer.id);
  return rows.length > 0 && rows.every((row) => isForSuccessor(state, row));
}
