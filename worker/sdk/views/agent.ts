/** How people see an agent. */

import { agentStateWord } from "../../protocol/records/agent-state.ts";
import type { ListedAgent } from "../../protocol/records/lists.ts";
import { stateWord } from "./states.ts";

/** In lowercase. Unlike `stateWord`, it tells an unready agent from a disconnected one. */
export function agentWord(agent: Parameters<typeof agentStateWord>[0]): string {
  return stateWord(agentStateWord(agent));
}

export function agentTrouble({
  state,
  obstacle,
}: Pick<ListedAgent, "state" | "obstacle">): string | undefined {
  if (state === "UNREACHABLE")
    return obstacle ?? "The master has lost contact with the agent; its tasks may still be running";
  return state === "STOPPED"
    ? "The agent process was stopped; any remaining tasks keep running"
    : obstacle;
}

export function attributesText({ attributes }: { readonly attributes: object }): string {
  return Object.entries(attributes)
    .map(([name, value]) => `${name}=${value}`)
    .join(" ");
}
