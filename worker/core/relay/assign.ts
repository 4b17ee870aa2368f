/** Assigns agents to relays, and watches the relays. */

import type { RelayId } from "../../protocol/ids.ts";
import { AGENTS_PER_RELAY, RELAY_SILENCE_MS } from "../state/constants.ts";
import type { AgentRow } from "../state/rows.ts";
import { newSeq } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";

/** The first relay with room, or a new one. */
export function assignRelay(turn: Turn): RelayId {
  const { relay } = turn.state.tables;
  for (const row of relay.values()) {
    if (turn.state.index.agentCountOfRelay(row.id) < AGENTS_PER_RELAY) return row.id;
  }
  const id = `relay-${relay.size + 1}` as RelayId;
  relay.put({ seq: newSeq(turn.state), id });
  watch(turn, id);
  return id;
}

export function removeFromRelay(turn: Turn, agent: AgentRow): void {
  const { relayId, id, sessionId } = agent;
  turn.effects.push({ type: "REMOVE_FROM_RELAY", relayId, agentId: id, sessionId });
}

/** Restarts the relay's silence timer. */
export function watch(turn: Turn, relayId: RelayId): void {
  const { relayWatch } = turn.state.tables;
  const seq = relayWatch.get(relayId)?.seq ?? newSeq(turn.state);
  const dueMs = turn.nowMs + RELAY_SILENCE_MS;
  relayWatch.put({ seq, relayId, heardMs: turn.nowMs, dueMs });
}
