import { FEATURE_NAMES } from "../../../../worker/protocol/agents/abilities.ts";
import {
  GPU_MEMORY_ATTRIBUTE,
  GPU_MODEL_ATTRIBUTE,
  GPU_SHARE,
  GPU_SHARED_ATTRIBUTE,
} from "../../../../worker/protocol/agents/gpu-attributes.ts";
import { agentLabel } from "../../../../worker/protocol/ids.ts";
import type { ListedAgent } from "../../../../worker/protocol/records/lists.ts";
import { isTerminal } from "../../../../worker/protocol/task-state.ts";
import { describeNetworks } from "../../../../worker/protocol/tasks/networks.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { agentWord, attributesText } from "../../../../worker/sdk/views/agent.ts";
import { gpusText } from "../../../../worker/sdk/views/resources.ts";
import type { Next } from "../../../../worker/sdk/views/view.ts";
import { changeEach } from "../../toolkit/change.ts";
import { type CommandContext, defineCommand, oneOperand } from "../../toolkit/command.ts";
import { defineList } from "../../toolkit/list/list-command.ts";
import { printListing } from "../../toolkit/list/listing.ts";
import { searchFlags, searchIn } from "../../toolkit/list/search.ts";
import {
  AGENT_HELP,
  agentAmong,
  type KnownAgent,
  knownAgents,
  namedAgent,
  uniqueIdAmong,
} from "../../toolkit/lookup/known-agents.ts";
import { hasFleets } from "../../toolkit/lookup/known-fleets.ts";
import { shownName } from "../../toolkit/lookup/task-aliases.ts";
import { allTasks, uniqueName } from "../../toolkit/tasks/task-place.ts";
import {
  firstRows,
  type Page,
  printPage,
  resourcesText,
  scalarIn,
  span,
} from "../../toolkit/terminal/print.ts";
import { agentLogs } from "./logs.ts";
import { listAgents, type VersionedAgent } from "./search.ts";

/** The column GPUS shows these. */
const GPU_ATTRIBUTES = new Set([GPU_MODEL_ATTRIBUTE, GPU_MEMORY_ATTRIBUTE, GPU_SHARED_ATTRIBUTE]);

const agentList = defineList({
  name: "agent list",
  changedBy: ["agent", "task"],
  summary: "List the agents (worker machines) and their resources",
  description: `The CPU, memory and GPU columns show each agent's total, with the amount allocated to tasks in
parentheses. Unreachable agents are listed too: their tasks may still be running, and reappear
when the agent reconnects. Besides an agent state, --state accepts live, off (switched off by its
fleet), away (unreachable, stopped or off), ended (permanently removed) and faulty (unreachable,
or unable to start tasks).`,
  flags: searchFlags.agents,
  examples: [
    "rimrock agent list --watch",
    "rimrock agent list --attribute rack=7 --sort free.cpus -o name",
    "rimrock agent list --json",
  ],
  run: async (values, context) => {
    const search = searchIn("agents", values);
    const agents = await listAgents(context, search);
    return printListing(context, {
      items: agents.map(plainAgent),
      columns: {
        ID: ({ id }) => id,
        HOSTNAME: ({ hostname }) => hostname,
        STATE: stateText,
        ...(agents.some(({ fleet }) => fleet) && {
          FLEET: ({ fleet }: PlainAgent) => fleet ?? "-",
        }),
        "CPUS (ALLOCATED)": (agent) => usage(agent, "cpus"),
        "MEM MB (ALLOCATED)": (agent) => usage(agent, "mem"),
        ...(agents.some((agent) => gpusOf(agent)) && {
          "GPUS (ALLOCATED)": (agent: PlainAgent) =>
            gpusOf(agent) ? `${gpusOf(agent)} (${allocatedGpus(agent)})` : "-",
        }),
        ...(agents.some(({ rimrock_version }) => rimrock_version !== undefined) && {
          VERSION: ({ rimrock_version }: PlainAgent) => rimrock_version ?? "-",
        }),
        ATTRIBUTES: ({ attributes }) => {
          const others = Object.entries(attributes).filter(([name]) => !GPU_ATTRIBUTES.has(name));
          return attributesText({ attributes: Object.fromEntries(others) });
        },
        // Add this column only if an agent has a problem.
        ...(agents.some(({ since }) => since !== undefined) && {
          SINCE: (agent: PlainAgent) => sinceText(agent, context.operator.clock.now()),
        }),
      },
      wide: {
        IP: ({ ip }) => ip ?? "-",
        "DISK MB (ALLOCATED)": (agent) => usage(agent, "disk"),
        "MESOS API": ({ version }) => version,
        REGISTERED: ({ registered_at }) => registered_at ?? "-",
      },
      empty: search || agents.length > 0 ? "no agents match the filters" : await noAgents(context),
    });
  },
});

async function noAgents({ operator, master: { url }, json }: CommandContext): Promise<string> {
  return !json && (await hasFleets(operator))
    ? "no machine is on; fleets start them when work waits. See: rimrock fleet list"
    : `no agent has joined ${url}; start one with: rimrock-agent --master ${url}`;
}

/** An agent as `agent list --json` prints it. */
type PlainAgent = Omit<VersionedAgent, "service">;

function plainAgent({ service: _service, ...agent }: VersionedAgent): PlainAgent {
  return agent;
}

function sinceText({ since, why }: PlainAgent, nowMs: number): string {
  if (since === undefined) return "";
  const ago = `${span((nowMs - Date.parse(since)) / 1_000)} ago`;
  return why === undefined ? ago : `${ago}: ${why}`;
}

function usage({ resources, allocated }: PlainAgent, name: string): string {
  return `${scalarIn(resources, name)} (${scalarIn(allocated, name)})`;
}

function allocatedGpus({ allocated }: PlainAgent): number {
  return scalarIn(allocated, "gpus") + scalarIn(allocated, GPU_SHARE);
}

function gpusOf({ resources, attributes }: PlainAgent): string {
  return gpusText(scalarIn(resources, "gpus"), attributes, scalarIn(resources, GPU_SHARE));
}

const agentShow = defineCommand({
  name: "agent show",
  summary: "Show an agent's state, resources and tasks",
  description: AGENT_HELP,
  operands: { kind: "words", placeholder: "AGENT" },
  examples: ["rimrock agent show S1", "rimrock agent show node-7.example --json"],
  run: async (_values, context) => {
    const { operator } = context;
    const word = oneOperand(
      context,
      "specify one agent, by hostname or ID; see: rimrock agent list",
    );
    const known = await knownAgents(operator);
    const agent = agentAmong(known, word);
    const tasks = (await allTasks(operator)).filter(
      ({ agent_id, state }) => agent_id.value === agent.id && !isTerminal(state),
    );
    // Mesos and older releases cannot say.
    const listed = await operator.records
      .search("agents", { agent: agent.id })
      .catch(() => undefined);
    const page = pageOf(agent, tasks, operator.clock.now(), listed?.agents[0]);
    return printPage({ ...page, next: nextOf(agent, uniqueIdAmong(known, agent.id)) }, context);
  },
});

function pageOf(
  agent: KnownAgent,
  tasks: readonly mesos.Task[],
  nowMs: number,
  { lacks, networks, rimrock_version, fleet }: Partial<ListedAgent> = {},
): Omit<Page, "next"> {
  const { id, hostname, ip, state, since, why, version, resources, allocated, offered } = agent;
  const ago = since && ` for ${span((nowMs - Date.parse(since)) / 1_000)}`;
  return {
    title: `agent ${agentLabel(agent)}`,
    facts: {
      state: `${stateText(agent)}${ago ?? ""}${why === undefined ? "" : `: ${why}`}`,
      "desired state":
        agent.service === state || agent.service === "ACTIVE" ? undefined : agent.service,
      fleet,
      id,
      machine: ip && `${hostname}/${ip}`,
      total: resourcesText(resources),
      GPUs: gpusOf(agent) || undefined,
      allocated: resourcesText(allocated),
      offered: resourcesText(offered),
      attributes: attributesText(agent),
      "missing features": lacks?.map((feature) => FEATURE_NAMES[feature]).join(", ") || undefined,
      networks: describeNetworks(networks) || undefined,
      version: rimrock_version ? `${rimrock_version} (Mesos API ${version})` : version,
      registered: agent.registered_at ?? undefined,
    },
    tables: [
      {
        title: "tasks",
        rows: firstRows(
          tasks.map((task) => [
            uniqueName(task),
            shownName({ id: task.task_id.value, name: task.name }),
            task.state,
          ]),
        ),
      },
    ],
    json: {
      ...agent,
      rimrock_version,
      fleet,
      lacks,
      networks,
      tasks: tasks.map(({ task_id, framework_id, name, state: taskState }) => {
        return { id: task_id.value, framework_id: framework_id.value, name, state: taskState };
      }),
    },
  };
}

function stateText({ state, why, off }: PlainAgent): string {
  return agentWord({ state, obstacle: why, off }).toUpperCase();
}

function nextOf({ state, service, off }: KnownAgent, name: string): readonly Next[] {
  if (off) return [["fleet list", "see its fleet, which switches it on when work waits"]];
  if (state === "UNREACHABLE") {
    return [[`agent gone ${name}`, "remove it permanently, and mark its tasks as gone"]];
  }
  if (state === "LEFT") return [["task list", "find tasks that may still be running on it"]];
  const drain: Next = [`agent drain ${name}`, "move its services, then stop its other tasks"];
  const reactivate: Next = [`agent reactivate ${name}`, "allow new tasks on it again"];
  const why: Next = [`why agent ${name}`, "see which frameworks can use it, and why others cannot"];
  return service === "ACTIVE" ? [why, drain] : [why, reactivate];
}

const agentDeactivate = defineCommand({
  name: "agent deactivate",
  summary: "Stop scheduling new tasks on agents (cordon)",
  description: `Running tasks keep running. To undo this, use "rimrock agent reactivate".

${AGENT_HELP}`,
  operands: { kind: "words", placeholder: "AGENT..." },
  examples: ["rimrock agent deactivate S1"],
  run: (_values, context) =>
    changeEach(context, {
      noun: "agent",
      resolve: namedAgent,
      done: "is deactivated: it gets no new tasks, and its running tasks continue",
      call: (value) => ({ type: "DEACTIVATE_AGENT", deactivate_agent: { agent_id: { value } } }),
    }),
});

const agentReactivate = defineCommand({
  name: "agent reactivate",
  summary: "Allow new tasks on deactivated or drained agents (uncordon)",
  description: `Also cancels a drain that is still waiting for services, jobs or runs.

${AGENT_HELP}`,
  operands: { kind: "words", placeholder: "AGENT..." },
  examples: ["rimrock agent reactivate S1"],
  run: (_values, context) =>
    changeEach(context, {
      noun: "agent",
      resolve: namedAgent,
      done: "is active and accepts new tasks",
      call: (value) => ({ type: "REACTIVATE_AGENT", reactivate_agent: { agent_id: { value } } }),
    }),
});

export const agentCommands = [agentList, agentShow, agentLogs, agentDeactivate, agentReactivate];
