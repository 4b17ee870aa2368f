import { type AgentFeature, FEATURE_NAMES } from "../../../../worker/protocol/abilities.ts";
import { shortId } from "../../../../worker/protocol/ids.ts";
import { isTerminal } from "../../../../worker/protocol/task-state.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { changeEach, yesFlag } from "../../toolkit/change.ts";
import { defineCommand, oneOperand } from "../../toolkit/command.ts";
import { agentIdOf, findAgent, type KnownAgent } from "../../toolkit/known-agents.ts";
import { defineList } from "../../toolkit/list/list-command.ts";
import { printListing } from "../../toolkit/list/listing.ts";
import { searchFlags, searchIn } from "../../toolkit/list/search.ts";
import {
  firstRows,
  type Next,
  type Page,
  printPage,
  resourcesText,
  scalarIn,
  span,
} from "../../toolkit/print.ts";
import { allTasks, longName } from "../../toolkit/task-place.ts";
import { agentDrain } from "./drain.ts";
import { agentLogs } from "./logs.ts";
import { listAgents } from "./search.ts";
import { agentUpgrade } from "./upgrade.ts";

const agentList = defineList({
  name: "agent list",
  changedBy: ["agent", "task"],
  summary: "List the agents with their resources and usage",
  description: `Also lists agents that are away, and for how long. Their tasks may still be running, and
reappear when the agents return.`,
  flags: searchFlags.agents,
  examples: [
    "rimrock agent list --watch",
    "rimrock agent list --attribute rack=7 --sort free.cpus -o name",
    "rimrock agent list --json",
  ],
  run: async (values, context) => {
    const { url } = context.master;
    const search = searchIn("agents", values);
    const agents = await listAgents(context, search);
    return printListing(context, {
      items: agents.map(plainAgent),
      columns: {
        ID: ({ id }) => id,
        HOSTNAME: ({ hostname }) => hostname,
        STATE: ({ state }) => state,
        "CPUS (USED)": (agent) => usage(agent, "cpus"),
        "MEM MB (USED)": (agent) => usage(agent, "mem"),
        ATTRIBUTES: attributesText,
        // Add this column only if an agent has a problem.
        ...(agents.some(({ since }) => since !== undefined) && { SINCE: sinceText }),
      },
      wide: {
        IP: ({ ip }) => ip ?? "-",
        "DISK MB (USED)": (agent) => usage(agent, "disk"),
        VERSION: ({ version }) => version,
        REGISTERED: ({ registered_at }) => registered_at ?? "-",
      },
      empty: search
        ? "no agent matches"
        : `no agent has joined ${url}: start one with: rimrock-agent --master ${url}`,
    });
  },
});

type PlainAgent = ReturnType<typeof plainAgent>;

function attributesText({ attributes }: Pick<KnownAgent, "attributes">): string {
  const pairs = Object.entries(attributes).map(([name, value]) => `${name}=${value}`);
  return pairs.join(" ");
}

/** An agent as `agent list --json` prints it. */
function plainAgent({ service: _service, ...agent }: KnownAgent) {
  return agent;
}

function sinceText({ since, why }: PlainAgent): string {
  if (since === undefined) return "";
  const ago = `${span((Date.now() - Date.parse(since)) / 1_000)} ago`;
  return why === undefined ? ago : `${ago}: ${why}`;
}

function usage({ resources, allocated }: PlainAgent, name: string): string {
  return `${scalarIn(resources, name)} (${scalarIn(allocated, name)})`;
}

const agentShow = defineCommand({
  name: "agent show",
  summary: "Show one agent: its state, resources and tasks",
  description: `AGENT is an id, its last part (S1), an id prefix, or a host name.`,
  operands: { kind: "words", placeholder: "AGENT" },
  examples: ["rimrock agent show S1", "rimrock agent show node-7.example --json"],
  run: async (_values, context) => {
    const { operator } = context;
    const agent = await findAgent(operator, oneOperand(context, "name one agent"));
    const tasks = (await allTasks(operator)).filter(
      ({ agent_id, state }) => agent_id.value === agent.id && !isTerminal(state),
    );
    // Mesos and older releases cannot say.
    const listed = await operator.records
      .search("agents", { agent: agent.id, fields: ["lacks"] })
      .catch(() => undefined);
    return printPage(pageOf(agent, tasks, listed?.agents[0]?.lacks), context);
  },
});

function pageOf(
  agent: KnownAgent,
  tasks: readonly mesos.Task[],
  lacks: readonly AgentFeature[] | undefined,
): Page {
  const { id, hostname, ip, state, since, why, version, resources, allocated, offered } = agent;
  const ago = since && ` for ${span((Date.now() - Date.parse(since)) / 1_000)}`;
  return {
    title: `${shortId(id)} on ${hostname}`,
    facts: {
      state: `${state}${ago ?? ""}${why === undefined ? "" : `: ${why}`}`,
      "set to": agent.service === state || agent.service === "ACTIVE" ? undefined : agent.service,
      id,
      machine: ip && `${hostname}/${ip}`,
      has: resourcesText(resources),
      used: resourcesText(allocated),
      offered: resourcesText(offered),
      attributes: attributesText(agent),
      lacks: lacks?.map((feature) => FEATURE_NAMES[feature]).join(", ") || undefined,
      version,
      registered: agent.registered_at ?? undefined,
    },
    tables: [
      {
        title: "tasks",
        rows: firstRows(tasks.map((task) => [longName(task), task.name, task.state])),
      },
    ],
    next: nextOf(agent),
    json: {
      ...agent,
      lacks,
      tasks: tasks.map(({ task_id, framework_id, name, state: taskState }) => {
        return { id: task_id.value, framework_id: framework_id.value, name, state: taskState };
      }),
    },
  };
}

function nextOf({ id, state, service }: KnownAgent): readonly Next[] {
  const name = shortId(id);
  if (state === "UNREACHABLE") {
    return [[`agent gone ${name}`, "if it never comes back: its tasks count as lost"]];
  }
  if (state === "LEFT") return [["task list", "what may still run there"]];
  const drain: Next = [`agent drain ${name}`, "move its services, then stop its other tasks"];
  const reactivate: Next = [`agent reactivate ${name}`, "offer it again"];
  const why: Next = [`why agent ${name}`, "who is offered it, and who is not"];
  return service === "ACTIVE" ? [why, drain] : [why, reactivate];
}

const agentDeactivate = defineCommand({
  name: "agent deactivate",
  summary: "Stop offering agents; their tasks keep running",
  operands: { kind: "words", placeholder: "AGENT..." },
  examples: ["rimrock agent deactivate S1"],
  run: (_values, context) =>
    changeEach(context, {
      noun: "agent",
      idOf: agentIdOf,
      done: "is deactivated",
      call: (value) => ({ type: "DEACTIVATE_AGENT", deactivate_agent: { agent_id: { value } } }),
    }),
});

const agentReactivate = defineCommand({
  name: "agent reactivate",
  summary: "Resume offering deactivated or drained agents",
  description: "Also cancels a drain that is still moving services.",
  operands: { kind: "words", placeholder: "AGENT..." },
  examples: ["rimrock agent reactivate S1"],
  run: (_values, context) =>
    changeEach(context, {
      noun: "agent",
      idOf: agentIdOf,
      done: "is active again",
      call: (value) => ({ type: "REACTIVATE_AGENT", reactivate_agent: { agent_id: { value } } }),
    }),
});

const agentGone = defineCommand({
  name: "agent gone",
  summary: "Declare that agents will never come back; this cannot be undone",
  description: `Their tasks count as gone. A connected agent shuts down, and an agent that returns later
is refused.`,
  flags: yesFlag,
  operands: { kind: "words", placeholder: "AGENT..." },
  examples: ["rimrock agent gone S1"],
  run: ({ yes }, context) =>
    changeEach(context, {
      noun: "agent",
      idOf: agentIdOf,
      done: "is gone",
      question: (ids) => `Declare ${ids.join(", ")} gone for good, with all tasks there?`,
      call: (value) => ({ type: "MARK_AGENT_GONE", mark_agent_gone: { agent_id: { value } } }),
      yes,
    }),
});

export const agentCommands = [
  agentList,
  agentShow,
  agentLogs,
  agentDeactivate,
  agentDrain,
  agentReactivate,
  agentGone,
  agentUpgrade,
];
