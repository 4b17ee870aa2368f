/** The agents of `agent list`. A search costs a fraction of GET_AGENTS, but has no ports. */

import type { ListedAgent } from "../../../../worker/protocol/records/lists.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { AnyFlagValues, CommandContext } from "../../toolkit/command.ts";
import { searchAll } from "../../toolkit/list/search.ts";
import { agentVersions } from "../../toolkit/lookup/agent-versions.ts";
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

/** Mesos and a control plane of 0.1.0 report no version of Rimrock. */
type Versioned = Pick<ListedAgent, "rimrock_version">;
export type VersionedAgent = KnownAgent & Versioned;

export async function listAgents(
  context: CommandContext,
  search: AnyFlagValues | undefined,
): Promise<readonly VersionedAgent[]> {
  const { operator, json, output } = context;
  const whole = () => knownAgents(operator, (sentence) => warn(context, sentence));
  if (search === undefined && (json || output?.form === "template")) {
    const [agents, versions] = await Promise.all([whole(), agentVersions(operator)]);
    return agents.map((agent) => ({
      ...agent,
      ...(versions.ok && versions.value.get(agent.id)),
    }));
  }
  const fields = json || output ? allFields : tableFields;
  const query = { state: ["live", "away"], sort: "id", ...search };
  try {
    const rows = await searchAll(operator, "agents", {
      ...query,
      fields: [...fields, "rimrock_version"],
    }).catch((error: unknown) => {
      // A control plane of 0.1.0 rejects that field.
      if (!SchedulerError.is(error) || error.code !== "INVALID_CALL") throw error;
      return searchAll(operator, "agents", { ...query, fields });
    });
    const found = rows.map(knownAgent);
    const isAway = ({ state }: KnownAgent): number => Number(state === "UNREACHABLE");
    return search?.sort ? found : found.sort((a, b) => isAway(a) - isAway(b));
  } catch (error) {
    // Mesos and older releases have no search.
    if (search !== undefined || !SchedulerError.is(error)) throw error;
    return await whole();
  }
}

function knownAgent(
  agent: Pick<ListedAgent, (typeof allFields)[number] | "fleet" | "off"> & Versioned,
): VersionedAgent {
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
    fleet: agent.fleet,
    off: agent.off,
    service,
    version,
    resources: agent.total,
    allocated,
    offered,
    attributes,
    registered_at: agent.registered ?? null,
    rimrock_version: agent.rimrock_version,
  };
}
