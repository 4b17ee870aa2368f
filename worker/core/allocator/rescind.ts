/**
 * Rescinds offers that conflict with a quota or with an agent's total. The cause is always outside
 * the allocator: a new limit, a reservation, a lost task that turns out to be running, or a lower
 * estimate of spare CPUs.
 */

import type { AgentId } from "../../protocol/ids.ts";
import { meteredIn } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import { hasSpare } from "../../resources/spare.ts";
import { isKeptForService } from "../facts/framework.ts";
import { rescindOffer, rescindOffersOfAgent } from "../offer/offer.ts";
import type { AgentRow, ExecutorRow, TaskRow } from "../state/rows.ts";
import type { Turn } from "../state/turn.ts";
import { allocationOf } from "./allocation.ts";

/** A role over its limit keeps no offer that adds to the excess. */
export function rescindOverLimits(turn: Turn): void {
  const quota = allocationOf(turn.state).quota();
  if (quota?.isAnyOverLimit()) rescindWhere(turn, (top, kind) => quota.leftOf(top, kind) < 0);
}

/** Frees the headroom for unmet guarantees, at the expense of roles above their own guarantee. */
export function rescindForGuarantees(turn: Turn): void {
  const quota = allocationOf(turn.state).quota();
  if (!quota?.isShortOfHeadroom()) return;
  rescindWhere(
    turn,
    (top, kind, role) => quota.surplusOf(kind, role) < 0 && quota.isAboveGuarantee(top, kind),
  );
}

/** Rescinds, newest first, the offers with a kind of which their top-level role has too much. */
function rescindWhere(
  turn: Turn,
  isExcess: (top: string, kind: number, role: string) => boolean,
): void {
  const { kinds } = allocationOf(turn.state).agents;
  for (const offer of turn.state.tables.offer.rows().toReversed()) {
    if (isKeptForService(turn.state.tables, offer)) continue;
    const top = topRole(offer.role);
    const names = Object.keys(meteredIn(turn.state.allocation.counted(offer).resources));
    if (names.some((name) => isExcess(top, kinds.numberOf(name), offer.role)))
      rescindOffer(turn, offer);
  }
}

/** Checks the agents that the turn touched. What is left of them is then offered again. */
export function rescindOverCommitted(turn: Turn): void {
  const allocation = allocationOf(turn.state);
  const { index, tables } = turn.state;
  for (const id of touchedAgents(turn)) {
    const agent = tables.agent.get(id);
    if (agent === undefined || index.offersOfAgent(id).length === 0) continue;
    if (allocation.free(agent) === undefined) rescindOffersOfAgent(turn, id);
    if (allocation.spareLeft(id) >= 0) continue;
    for (const offer of index.offersOfAgent(id).reverse())
      if (hasSpare(offer.resources) && allocation.spareLeft(id) < 0) rescindOffer(turn, offer);
  }
}

function touchedAgents({ state }: Turn): ReadonlySet<AgentId> {
  const ids = new Set<AgentId>();
  for (const { table, key, after } of state.changes) {
    if (table === "spare") ids.add(key as AgentId);
    if (after === undefined) continue;
    // The table name determines the row type.
    if (table === "agent") ids.add((after as AgentRow).id);
    else if (table === "task" || table === "executor") {
      ids.add((after as TaskRow | ExecutorRow).agentId);
    }
  }
  return ids;
}
