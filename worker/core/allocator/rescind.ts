/**
 * Offers that the allocator takes back: those that stand against a quota, the youngest first, and
 * those of agents of which more is held than they have.
 *
 * Both come from outside: a limit was lowered, or a task that was thought lost runs after all, on
 * resources that have been offered meanwhile.
 */

import type { AgentId } from "../../protocol/ids.ts";
import { meteredIn, quantityOf } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import { rescindOffer, rescindOffersOfAgent } from "../offer/offer.ts";
import type { AgentRow, ExecutorRow, OfferRow, TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";
import { allocationOf } from "./allocation.ts";

/**
 * A role over its limit keeps no offer that adds to it. An excess comes from outside: a limit was
 * lowered, an agent came back with tasks, an operator reserved something.
 */
export function rescindOverLimits(turn: Turn): void {
  const quota = allocationOf(turn.state).quota();
  const roles = quota?.rolesOverLimit() ?? [];
  if (quota === undefined || roles.length === 0) return;
  for (const offer of youngestFirst(turn.state)) {
    const top = topRole(offer.role);
    if (!roles.includes(top)) continue;
    const adds = Object.entries(meteredIn(offer.resources));
    if (adds.some(([kind, amount]) => amount > 0 && quota.isOverLimit(top, kind))) {
      rescindOffer(turn, offer);
    }
  }
}

/**
 * Until as much is free as is guaranteed and not yet had: offers of roles that have more than they
 * are guaranteed.
 */
export function rescindForGuarantees(turn: Turn): void {
  const quota = allocationOf(turn.state).quota();
  if (quota === undefined) return;
  for (const offer of youngestFirst(turn.state)) {
    const short = quota.shortfall();
    if (short.length === 0) return;
    const top = topRole(offer.role);
    const metered = meteredIn(offer.resources);
    const helps = short.some(
      (kind) => quantityOf(metered, kind) > 0 && quota.isAboveGuarantee(top, kind),
    );
    if (helps) rescindOffer(turn, offer);
  }
}

function youngestFirst({ tables }: MasterState): readonly OfferRow[] {
  return [...tables.offer.values()].reverse();
}

/** Looks at the agents that the turn touched; what is left of them can be offered again. */
export function rescindOverCommitted(turn: Turn): void {
  const allocation = allocationOf(turn.state);
  const { index, tables } = turn.state;
  for (const id of touchedAgents(turn)) {
    const agent = tables.agent.get(id);
    if (agent === undefined || index.offersOfAgent(id).length === 0) continue;
    if (allocation.free(agent) === undefined) rescindOffersOfAgent(turn, id);
  }
}

function touchedAgents({ state }: Turn): ReadonlySet<AgentId> {
  const ids = new Set<AgentId>();
  for (const { table, after } of state.changes) {
    if (after === undefined) continue;
    // A change's row is one of its table.
    if (table === "agent") ids.add((after as AgentRow).id);
    else if (table === "task" || table === "executor") {
      ids.add((after as TaskRow | ExecutorRow).agentId);
    }
  }
  return ids;
}
