/**
 * Rescinds offers that conflict with a quota or with an agent's total. The cause is always outside
 * the allocator: a new limit, a reservation, a lost task that turns out to be running, or a lower
 * estimate of spare CPUs.
 */

import type { AgentId } from "../../protocol/ids.ts";
import { meteredIn, quantityOf } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import { hasSpare } from "../../resources/spare.ts";
import { groupBy } from "../../std/groups.ts";
import { isOfferForSuccessors, returnedIdleOf } from "../facts/kept.ts";
import { rescindOffer, rescindOffersOfAgent } from "../offer/offer.ts";
import type { AgentRow, ExecutorRow, OfferRow, TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";
import { allocationOf } from "./allocation.ts";

/** A role over its limit keeps no offer that adds to the excess. */
export function rescindOverLimits(turn: Turn): void {
  const quota = allocationOf(turn.state).quota();
  if (!quota?.isAnyOverLimit()) return;
  const spared = restartsWithinLimits(turn.state);
  rescindWhere(turn, (top, kind, offer) => quota.leftOf(top, kind) < 0 && !spared.has(offer));
}

/** The offers that restart services which would be within their limit without batch work. */
function restartsWithinLimits(state: MasterState): ReadonlySet<OfferRow> {
  const { tables, allocation, index } = state;
  const offers = tables.offer.rows().filter((it) => isOfferForSuccessors(state, it));
  const fitting = [...groupBy(offers, ({ role }) => topRole(role))].filter(([top, own]) => {
    const limits = tables.role.get(top)?.quota?.limits ?? {};
    const offered = meteredIn(own.flatMap((it) => allocation.counted(it).resources));
    const rows = own.flatMap(({ id, agentId }) =>
      index.keptOfAgent(agentId).filter(({ offerId }) => offerId === id),
    );
    const returned = returnedIdleOf(state, rows);
    return Object.entries(offered).every(
      ([kind, amount]) =>
        !Object.hasOwn(limits, kind) ||
        allocation.roleUse().lastingOrKeptIn(top, kind) + amount <=
          quantityOf(limits, kind) + quantityOf(returned, kind),
    );
  });
  return new Set(fitting.flatMap(([, own]) => own));
}

/** Frees the headroom for unmet guarantees, at the expense of roles above their own guarantee. */
export function rescindForGuarantees(turn: Turn): void {
  const quota = allocationOf(turn.state).quota();
  if (!quota?.isShortOfHeadroom()) return;
  rescindWhere(
    turn,
    (top, kind, { role }) => quota.surplusOf(kind, role) < 0 && quota.isAboveGuarantee(top, kind),
  );
}

/** Rescinds, newest first, the offers with a kind of which their top-level role has too much. */
function rescindWhere(
  turn: Turn,
  isExcess: (top: string, kind: number, offer: OfferRow) => boolean,
): void {
  const { kinds } = allocationOf(turn.state).agents;
  for (const offer of turn.state.tables.offer.rows().toReversed()) {
    const top = topRole(offer.role);
    const names = Object.keys(meteredIn(turn.state.allocation.counted(offer).resources));
    if (names.some((name) => isExcess(top, kinds.numberOf(name), offer))) rescindOffer(turn, offer);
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
