/** Facts about kept resources that both the planner and the allocator need. */

import type { AgentId } from "../../protocol/ids.ts";
import { reservedRole } from "../../resources/algebra.ts";
import { isReservedForInstance } from "../../resources/conversion.ts";
import { quantitiesOf, quantityOf } from "../../resources/quantities.ts";
import type { Quantities, Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import type { KeptRow } from "../state/kept-rows.ts";
import type { OfferRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { runsServices } from "./framework.ts";
import { holdsResources } from "./task.ts";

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
 * The idle reservations that have returned with the agents of one team's rows. No quota was kept
 * for them, so other services may have taken it. They do not count against the rows' limit.
 */
export function returnedIdleOf(state: MasterState, rows: readonly KeptRow[]): Quantities {
  const team = topRole(rows[0]?.role ?? "");
  const returned = rows.flatMap(({ agentId, createdMs }) => {
    const agent = state.tables.agent.get(agentId);
    return agent?.returnedMs !== undefined && createdMs < agent.returnedMs + RETURN_MS ? agent : [];
  });
  const ofTeam = (resources: Resources): Resources =>
    resources.filter((it) => isReservedForInstance(it) && topRole(reservedRole(it) ?? "") === team);
  const users = (id: AgentId) => [
    ...state.index.tasksOfAgent(id).filter(holdsResources),
    ...state.index.executorsOfAgent(id),
  ];
  const agents = [...new Set(returned)];
  const used = quantitiesOf(
    agents.flatMap(({ id }) => users(id).flatMap(({ resources }) => ofTeam(resources))),
  );
  const reserved = Object.entries(quantitiesOf(agents.flatMap(({ total }) => ofTeam(total))));
  return Object.fromEntries(
    reserved.map(([kind, it]) => [kind, Math.max(0, it - quantityOf(used, kind))]),
  );
}
