/** Groups findings by reason, counting agents and clients and naming the first few. */
import type * as rimrock from "../../../../protocol/rimrock/operator.ts";
import { type Explained, type Finding, keyOf, merged } from "./finding.ts";

/** Further groups are only counted. */
const GROUPS_MAX = 60;
/** Agents and clients named in each, unless the question asks for more agents. */
const NAMED = 5;

interface Group {
  finding: Finding;
  agentCount: number;
  lastAgent: string | undefined;
  readonly agents: rimrock.AgentName[];
  readonly clientKeys: Set<string>;
  readonly clients: rimrock.ClientName[];
}

interface ClientId {
  readonly frameworkId: string;
  readonly role: string;
}

export class Groups {
  readonly #nameOf: (client: ClientId) => rimrock.ClientName;
  readonly #agentsNamed: number;
  readonly #groups = new Map<string, Group>();
  readonly #leftOut = new Set<string>();

  /** `nameOf` is called only for the few clients that are named. */
  constructor(nameOf: (client: ClientId) => rimrock.ClientName, agentsNamed = NAMED) {
    this.#agentsNamed = Math.max(agentsNamed, NAMED);
    this.#nameOf = nameOf;
  }

  /** Findings must come agent by agent. Without `agent`, the finding applies to all. */
  add(finding: Finding, agent: rimrock.AgentName | undefined, client: ClientId): void {
    const key = keyOf(finding);
    let group = this.#groups.get(key);
    if (group === undefined) {
      if (this.#groups.size >= GROUPS_MAX) {
        if (this.#leftOut.size < GROUPS_MAX) this.#leftOut.add(key);
        return;
      }
      group = emptyGroup(finding);
      this.#groups.set(key, group);
    } else group.finding = merged(group.finding, finding);
    if (agent !== undefined && group.lastAgent !== agent.id) {
      group.lastAgent = agent.id;
      group.agentCount++;
      if (group.agents.length < this.#agentsNamed) group.agents.push(agent);
    }
    const clientKey = `${client.frameworkId}/${client.role}`;
    if (group.clientKeys.has(clientKey)) return;
    group.clientKeys.add(clientKey);
    if (group.clients.length < NAMED) group.clients.push(this.#nameOf(client));
  }

  /** Groups with more agents come first; ties stay in the order in which they were found. */
  list(): readonly Explained[] {
    return [...this.#groups.values()]
      .map(({ finding, agentCount, agents, clients, clientKeys }) => ({
        ...finding,
        agent_count: agentCount,
        client_count: clientKeys.size,
        agents,
        clients,
      }))
      .sort((a, b) => b.agent_count - a.agent_count);
  }

  /** Reasons that are not in the list, up to a bound. */
  get leftOut(): number {
    return this.#leftOut.size;
  }
}

function emptyGroup(finding: Finding): Group {
  return {
    finding,
    agentCount: 0,
    lastAgent: undefined,
    agents: [],
    clientKeys: new Set(),
    clients: [],
  };
}
