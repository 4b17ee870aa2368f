/**
 * Asks agents for their estimates of spare CPUs, but only while a framework wants them
 * (docs/internals/claims.md#spare-cpus). Agents stop by themselves when their lease runs out.
 */

import {
  SPARE_FEATURE,
  SPARE_LEASE_MS,
  SPARE_RENEW_MS,
  SPARE_STEP,
} from "../../protocol/agents/spare.ts";
import type * as link from "../../protocol/link/messages.ts";
import { quantitiesOf, quantityOf } from "../../resources/quantities.ts";
import { hasSpare } from "../../resources/spare.ts";
import type { AgentRow } from "../state/rows.ts";
import type { SpareLeaseRow } from "../state/spare-rows.ts";
import { newSeq } from "../state/state.ts";
import { sendCommands, type Turn } from "../state/turn.ts";

/** One relay's agents are asked at a time, so that turns stay short and answers spread out. */
const RELAY_PAUSE_MS = 20;

/** Begins the lease for the first taker, and follows the agents that came or went in this turn. */
export function settleSpare(turn: Turn): void {
  const { state } = turn;
  const { spare, spareLease } = state.tables;
  if (spareLease.size === 0) {
    if (state.allocation.isSpareWanted()) askRelay(turn, { seq: newSeq(state), unasked: [] });
    return;
  }
  for (const { table, key, before, after } of state.changes) {
    if (table !== "agent") continue;
    // The table name determines the row type.
    const [old, now] = [before as AgentRow | undefined, after as AgentRow | undefined];
    const isEstimating = now !== undefined && canEstimate(now);
    const isSame = old?.sessionId === now?.sessionId && old?.reregisteredMs === now?.reregisteredMs;
    if (!isEstimating || !isSame) spare.delete(key);
    if (isEstimating && !(isSame && isListening(old))) ask(turn, now);
  }
}

/** The lease's row is due. Demand that comes and goes in between costs nothing. */
export function spareLeaseDue(turn: Turn, lease: SpareLeaseRow): void {
  const { spare, spareLease } = turn.state.tables;
  if (lease.unasked.length > 0 || turn.state.allocation.isSpareWanted()) {
    askRelay(turn, lease);
    return;
  }
  spareLease.delete("spareLease");
  for (const { agentId } of spare.rows()) spare.delete(agentId);
}

/** A fall kills nothing: only the agent knows whether a task starves. */
export function spareReported(turn: Turn, agent: AgentRow, estimate: link.SpareEstimate): void {
  const { spare, spareLease } = turn.state.tables;
  const known = spare.get(agent.id);
  const { number, cpus } = estimate;
  if (spareLease.size === 0 || !canEstimate(agent) || number < (known?.number ?? 0)) return;
  const most = quantityOf(quantitiesOf(agent.total), "cpus");
  const reported = cpus > 0 ? Math.min(most, Math.round(cpus * 1_000)) : 0;
  const thousandths = reported - (reported % SPARE_STEP);
  spare.put({ seq: known?.seq ?? newSeq(turn.state), agentId: agent.id, number, thousandths });
}

/** An agent that declares revocable CPUs offers those instead. */
export function canEstimate({ connection, features, total }: AgentRow): boolean {
  const hasFeature = features?.includes(SPARE_FEATURE) === true;
  return hasFeature && connection.state === "CONNECTED" && !hasSpare(total);
}

function askRelay(turn: Turn, { seq, unasked: left }: Omit<SpareLeaseRow, "dueMs">): void {
  const { tables, index } = turn.state;
  const [next, ...unasked] = left.length > 0 ? left : tables.relay.rows().map(({ id }) => id);
  if (next !== undefined) for (const agent of index.agentsOfRelay(next)) ask(turn, agent);
  const dueMs = turn.nowMs + (unasked.length > 0 ? RELAY_PAUSE_MS : SPARE_RENEW_MS);
  tables.spareLease.put({ seq, unasked, dueMs });
}

function ask(turn: Turn, agent: AgentRow): void {
  if (!canEstimate(agent) || !isListening(agent)) return;
  sendCommands(turn, agent, [{ type: "UNKNOWN", estimate_spare_ms: SPARE_LEASE_MS }]);
}

function isListening(agent: AgentRow | undefined): boolean {
  return agent?.connection.state === "CONNECTED" && agent.connection.disconnectedMs === undefined;
}
