/** How the commands on an agent's page name it. */

import { shortId } from "../../../protocol/ids.ts";
import type { ListedAgent } from "../../../protocol/records/lists.ts";
import { isConnected } from "../../text/agent-verdict.ts";

export type NamedAgent = Pick<ListedAgent, "id" | "hostname" | "state">;

/** A hostname may also belong to a newer agent than one that has left. */
export function operandOf(agent: NamedAgent): string {
  return (isConnected(agent) && agent.hostname) || shortId(agent.id);
}
