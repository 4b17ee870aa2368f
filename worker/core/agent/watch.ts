/** Asks an agent for frequent samples. A lost request is harmless: the watcher repeats it. */
import type { AgentId } from "../../protocol/ids.ts";
import { WATCH_MS } from "../../protocol/link/usage.ts";
import { sendCommands, type Turn } from "../state/turn.ts";

export function watchAgent(turn: Turn, agentId: AgentId): void {
  const agent = turn.state.tables.agent.get(agentId);
  // An older agent ignores UNKNOWN, whereas a new type would fail its whole poll.
  if (agent) sendCommands(turn, agent, [{ type: "UNKNOWN", watch_usage_ms: WATCH_MS }]);
}
