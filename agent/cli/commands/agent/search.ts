/** The agents of `agent list`. A search costs a fraction of GET_AGENTS, but has no ports. */

import type { ListedAgent } from "../../../../worker/protocol/records/lists.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { AnyFlagValues, CommandContext } from "../../toolkit/command.ts";
import { searchAll } from "../../toolkit/list/search.ts";
import { type KnownAgent, knownAgents } from "../../toolkit/lookup/known-agents.ts";
import { warn } from "../../toolkit/terminal/print.ts";

const tableFields = [
  "id",
  "hostname",
  "state",
  "service",
  "since",
  "obstacle",
  "total",
  "allocated",
  "attributes",
] as const;
const allFields = [...tableFields, "ip", "version", "offered", "registered"] as const;

export async function listAgents(
  context: CommandContext,
  search: AnyFlagValues | undefined,
): Promise<readonly KnownAgent[]> {
  const { operator, json, output } = context;
  const whole = () => knownAgents(operator, (sentence) => warn(context, sentence));
  if (search === undefined && (json || output?.form === "template")) return await whole();
  const fields = json || output ? allFields : tableFields;
  try {
    const found = (
      await searchAll(operator, "agents", {
        state: ["live", "away"],
        sort: "id",
        ...search,
        fields,
      })
    ).map(knownAgent);
    const isAway = ({ state }: KnownAgent): number => Number(state === "UNREACHABLE");
    return search?.sort ? found : found.sort((a, b) => isAway(a) - isAway(b));
  } catch (error) {
    // Mesos and older releases have no search.
    if (search !== undefined || !SchedulerError.is(error)) throw error;
    return await whole();
  }
}

function knownAgent(agent: Pick<ListedAgent, (typeof allFields)[number]>): KnownAgent {
  const {
    id,
    hostname,
    ip,
    state,
    service = "ACTIVE",
    version = "",
    allocated,
    offered,
    attributes,
  } = agent;
  return {
    id,
    hostname,
    ip,
    state: state === "STOPPED" ? "LEFT" : state,
    since: state === service ? undefined : agent.since,
    why: agent.obstacle,
    service,
    version,
    resources: agent.total,
    allocated,
    offered,
    attributes,
    registered_at: agent.registered ?? null,
  };
}
