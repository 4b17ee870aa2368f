/** How the commands on an agent's page name it. */

import { shortId } from "../../../protocol/ids.ts";
import type { ListedAgent } from "../../../protocol/records/lists.ts";
import { isConnected } from "../../text/agent-verdict.ts";

export type NamedAgent = Pick<ListedAgent, "id" | "hostname" | "state">;

/** A newer agent may have the hostname of one that has left, or the short ID of a removed one. */
export function operandOf(agent: NamedAgent): string {
  if (agent.state === "GONE" || agent.state === "REMOVED") return agent.id;
  return (isConnected(agent) && agent.hostname) || shortId(agent.id);
}
