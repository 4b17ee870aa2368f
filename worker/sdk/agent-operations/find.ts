/** Looks up the agent that an operation is about. */

import type { ListedAgent } from "../../protocol/records/lists.ts";
import { SchedulerError } from "../error.ts";
import { fail, failOption } from "../operation.ts";
import type { Operator } from "../operator.ts";

const FIELDS = ["id", "hostname", "state", "service", "drain", "maintenance"] as const;

export type FoundAgent = Pick<ListedAgent, (typeof FIELDS)[number] | "off">;

/** `name` is an ID or a hostname, which means the current agent if the machine has joined again. */
export async function findAgent({ records }: Operator, name: string): Promise<FoundAgent> {
  // The master would ignore an empty filter, and list every agent.
  if (!name) failOption("specify the agent by its hostname or ID");
  const search = { agent: name, sort: "-registered", fields: FIELDS } as const;
  const { agents } = await records.search("agents", search);
  const current = agents.filter(({ state }) => state !== "GONE" && state !== "REMOVED");
  if (current.length > 1) {
    const ids = current.map(({ id }) => id).join(", ");
    fail(`${current.length} agents are named ${name}; specify one of: ${ids}`);
  }
  const found = current[0] ?? agents[0];
  if (found) return found;
  const message = `there is no agent '${name}', or you may not see it; see: rimrock agent list`;
  throw new SchedulerError("NOT_FOUND", message);
}
