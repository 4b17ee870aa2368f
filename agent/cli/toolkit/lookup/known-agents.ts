/** Lists and looks up a cluster's agents, including those that Mesos' lists omit. */

import { agentLabel, shortId } from "../../../../worker/protocol/ids.ts";
import type * as rimrock from "../../../../worker/protocol/rimrock/operator.ts";
import type * as master from "../../../../worker/protocol/v1/master.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { stateWord } from "../../../../worker/sdk/views/states.ts";
import { fail, orFail } from "../command.ts";
import { errorText } from "../terminal/error-line.ts";
import {
  attributeText,
  type PlainResources,
  plainResources,
  plainTime,
} from "../terminal/print.ts";
import { matching, type Named, type Noun, nearestName, onlyOne } from "./names.ts";

/** For `--help`. */
export const AGENT_HELP = "AGENT is a hostname, an agent ID, a short ID (S1) or an ID prefix.";

export interface KnownAgent {
  readonly id: string;
  readonly hostname: string;
  readonly ip: string | undefined;
  /** A fault takes precedence over the state that an operator set. */
  readonly state: string;
  /** What an operator set. */
  readonly service: string;
  /** For a fault: when it began, and the reason if known. */
  readonly since: string | undefined;
  readonly why: string | undefined;
  /** Mesos' lists omit it, so `knownAgents` has it only for an agent that is unavailable. */
  readonly fleet?: string;
  /** Its fleet has switched the machine off. `state` is then DRAINED. */
  readonly off?: true;
  readonly version: string;
  readonly resources: PlainResources;
  readonly allocated: PlainResources;
  readonly offered: PlainResources;
  readonly attributes: Readonly<Record<string, string>>;
  readonly registered_at: string | null;
}

/** Unavailable agents come last. `report` is called if the list is incomplete. */
export async function knownAgents(
  operator: Operator,
  report: (sentence: string) => void = () => {},
): Promise<readonly KnownAgent[]> {
  const problems: string[] = [];
  const [{ get_agents }, { agents: unavailable = [], left_out: more = 0 }] = await Promise.all([
    operator.ask({ type: "GET_AGENTS" }),
    unavailableAgents(operator, (problem) => problems.push(problem)),
  ]);
  // Warn only now: if the master does not answer at all, that is the only error to print.
  problems.forEach(report);
  if (more > 0) report(`this list omits the ${more} agents that have been unreachable the longest`);
  const outages = new Map(unavailable.map((agent) => [agent.id, agent]));
  const listed = (get_agents?.agents ?? []).map((agent) => {
    const id = agent.agent_info.id?.value ?? "";
    const outage = outages.get(id);
    outages.delete(id);
    return { ...listedAgent(agent), ...(outage !== undefined && outageOf(outage)) };
  });
  return [...listed, ...[...outages.values()].map(awayAgent)];
}

/** Statuses of an overloaded master. Any other means that it does not know the call. */
const BUSY: ReadonlySet<number> = new Set([429, 503]);

/** Empty for a Mesos master or an older Rimrock, which also answers during a deploy. */
export async function unavailableAgents(
  operator: Operator,
  report: (sentence: string) => void,
): Promise<rimrock.UnavailableAgents> {
  try {
    return await operator.unavailableAgents();
  } catch (error) {
    if (!SchedulerError.is(error) || error.status === undefined) throw error;
    if (BUSY.has(error.status))
      report(`unreachable agents are missing from this list: ${errorText(error)}`);
    return {};
  }
}

function listedAgent(agent: master.ResponseGetAgentsAgent): KnownAgent {
  const { agent_info: info, active, deactivated, drain_info, version, pid } = agent;
  const service = drain_info?.state ?? (deactivated ? "DEACTIVATED" : "ACTIVE");
  return {
    id: info.id?.value ?? "",
    hostname: info.hostname,
    ip: /@(.+):\d+$/.exec(pid ?? "")?.[1],
    state: service === "ACTIVE" && !active ? "INACTIVE" : service,
    since: undefined,
    why: undefined,
    service,
    version,
    resources: plainResources(agent.total_resources ?? info.resources),
    allocated: plainResources(agent.allocated_resources),
    offered: plainResources(agent.offered_resources),
    attributes: plainAttributes(info.attributes),
    registered_at: plainTime(agent.registered_time),
  };
}

function awayAgent(agent: rimrock.UnavailableAgent): KnownAgent {
  return {
    id: agent.id,
    hostname: agent.hostname,
    ip: agent.ip,
    ...outageOf(agent),
    service: agent.service,
    version: agent.version,
    resources: plainResources(agent.resources),
    allocated: {},
    offered: {},
    attributes: plainAttributes(agent.attributes),
    registered_at: new Date(agent.registered * 1_000).toISOString(),
  };
}

function outageOf({ state, since, why, fleet, off }: rimrock.UnavailableAgent) {
  const outage = { state, since: new Date(since * 1_000).toISOString(), why, fleet };
  return off ? ({ ...outage, state: "DRAINED", off } as const) : outage;
}

function plainAttributes(attributes: readonly mesos.Attribute[] = []): Record<string, string> {
  return Object.fromEntries(attributes.map((it) => [it.name, attributeText(it)]));
}

const agentNoun: Noun<KnownAgent> = {
  noun: "agent",
  list: "rimrock agent list",
  idsOf: ({ id }) => [id, shortId(id)],
  namesOf: ({ hostname }) => [hostname],
  textOf: ({ id, hostname, state, off }) =>
    `${id} (${hostname}, ${off ? "OFF" : stateWord(state).toUpperCase()})`,
};

/** Ends the command unless exactly one agent matches. */
export async function findAgent(operator: Operator, word: string): Promise<KnownAgent> {
  return agentAmong(await knownAgents(operator), word);
}

export function agentAmong(known: readonly KnownAgent[], word: string): KnownAgent {
  const found = orFail(matching(word, known, agentNoun));
  return onlyAgent(word, found);
}

/** For a suggested command. After an import, an old and a new agent can share their short ID. */
export function uniqueIdAmong(known: readonly KnownAgent[], id: string): string {
  return known.some((it) => it.id !== id && shortId(it.id) === shortId(id)) ? id : shortId(id);
}

/** If several agents match, the error lists their short ids, unless those are ambiguous too. */
function onlyAgent(word: string, found: readonly KnownAgent[]): KnownAgent {
  const areDistinct = new Set(found.map(({ id }) => shortId(id))).size === found.length;
  const textOf = (agent: KnownAgent): string =>
    agentNoun.textOf(areDistinct ? { ...agent, id: shortId(agent.id) } : agent);
  return orFail(onlyOne(word, found, { ...agentNoun, textOf }));
}

/**
 * Resolves a word to an agent id. A word that resembles no agent passes unchanged, because the
 * master may know it as a gone agent and report that.
 */
export async function namedAgent(operator: Operator, word: string): Promise<Named> {
  const asTyped = (id: string): Named => ({ id, label: `agent ${word}` });
  if (/.-S\d+$/.test(word)) return asTyped(word);
  const known = await knownAgents(operator);
  const found = matching(word, known, agentNoun);
  if (found.ok) {
    const agent = onlyAgent(word, found.value);
    return { id: agent.id, label: `agent ${agentLabel(agent)}` };
  }
  if (!/^S\d+$/.test(word))
    return nearestName(word, known, agentNoun) === undefined ? asTyped(word) : fail(found.error);
  const { get_master } = await operator.ask({ type: "GET_MASTER" });
  const cluster = get_master?.master_info?.id;
  return asTyped(cluster === undefined ? word : `${cluster}-${word}`);
}

export async function agentIdOf(operator: Operator, word: string): Promise<string> {
  return (await namedAgent(operator, word)).id;
}

/** The label for an id. It lacks the hostname if the master cannot search its agents. */
export async function agentLabelOf({ records }: Operator, id: string): Promise<string> {
  const page = await records.search("agents", { id, fields: ["hostname"] }).catch((error) => {
    if (!SchedulerError.is(error)) throw error;
  });
  return agentLabel({ id, hostname: page?.agents[0]?.hostname });
}
