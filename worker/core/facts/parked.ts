/** Agents whose machine a fleet has switched off or deleted. Neither is a fault. */

import type { CallError } from "../../api/master-errors.ts";
import type { AgentRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";

/** Whether the fleet that switches it on again has drained it, and it is no longer connected. */
export function isOff({ service, connection, fleet }: AgentRow): boolean {
  // A temporary machine is on for as long as its agent is known.
  if (fleet === undefined || fleet.isTemporary) return false;
  if (service.state !== "DRAINED" || !service.config.byFleet) return false;
  if (connection.state !== "CONNECTED") return true;
  return connection.disconnectedMs !== undefined || connection.standing?.state === "LEFT";
}

/** Why no call can reach the agent. A relay would wait 30 s for one that it still knows. */
export function stoppedByFleet({ tables }: MasterState, agentId: string): CallError | undefined {
  const agent = tables.agent.get(agentId);
  const fleet = agent ? isOff(agent) && agent.fleet?.name : tables.goneAgent.get(agentId)?.fleet;
  return fleet ? { code: agent ? "AGENT_OFF" : "AGENT_DELETED", agentId, fleet } : undefined;
}
