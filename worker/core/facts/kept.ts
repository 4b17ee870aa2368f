/** Facts about kept resources that both the planner and the allocator need. */

import { reservedRole } from "../../resources/algebra.ts";
import { isReservedForInstance } from "../../resources/conversion.ts";
import { quantitiesOf } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import type { KeptRow } from "../state/kept-rows.ts";
import type { OfferRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { runsServices } from "./framework.ts";

/** How long after its return an agent may still have instances that were replaced elsewhere. */
export const RETURN_MS = 60_000;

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

/**
 * The reservations that have returned with the agents of one team's rows. No quota is kept for an
 * idle one, so other services may have taken it. That excess must not cost an instance its room.
 */
export function returnedReservationsOf(
  { tables }: MasterState,
  rows: readonly KeptRow[],
): Quantities {
  const team = topRole(rows[0]?.role ?? "");
  const returned = rows.flatMap(({ agentId, createdMs }) => {
    const agent = tables.agent.get(agentId);
    return agent?.returnedMs !== undefined && createdMs < agent.returnedMs + RETURN_MS ? agent : [];
  });
  return quantitiesOf(
    [...new Set(returned)]
      .flatMap(({ total }) => total)
      .filter((it) => isReservedForInstance(it) && topRole(reservedRole(it) ?? "") === team),
  );
}
