/**
 * After an import or a restore, the rows of an agent and its tasks describe the past. The agent is
 * *stale* until it registers again (docs/guides/backup.md).
 */

import type { SessionId } from "../../protocol/ids.ts";
import { keyOfSession, sessionUnder } from "../../protocol/link/keys.ts";
import type { AgentRow } from "../state/rows.ts";
import { agentSilenceMs } from "../state/settings.ts";
import type { Turn } from "../state/turn.ts";

/** Ends the session id of a stale agent. No agent can register an id with a backslash. */
const STALE = "\\stale";

/** Keeps the id of the machine's key, which is not secret. */
export function staleSession({ sessionId }: AgentRow, random: string): SessionId {
  return sessionUnder(keyOfSession(sessionId), `${random}${STALE}`);
}

export function isStale({ sessionId }: AgentRow): boolean {
  return sessionId.endsWith(STALE);
}

/**
 * Whether the agent may be about to register with tasks that the master does not know. So may an
 * unknown or unreachable one, which could have joined in the time that was lost.
 */
export function isAwaited({ state, nowMs }: Turn, agentId: string): boolean {
  const renewal = state.tables.cluster.get("cluster")?.renewal;
  if (renewal === undefined) return false;
  const agent = state.tables.agent.get(agentId);
  if (agent !== undefined && !isStale(agent)) return false;
  return (
    agent?.connection.state === "CONNECTED" || nowMs < renewal.atMs + agentSilenceMs(state.settings)
  );
}
