/** `sinfo`, `sacctmgr` and `sshare`: agents as nodes in partitions, and roles as accounts. */

import { type CommandContext, fail } from "../../toolkit/command.ts";
import { type KnownAgent, knownAgents } from "../../toolkit/lookup/known-agents.ts";
import { scalarIn, warn } from "../../toolkit/terminal/print.ts";
import { type Field, namedFormat, percentFormat } from "./columns.ts";
import { ALL_PARTITION, HAS_FEATURE } from "./labels.ts";
import { printLines, type Tool } from "./tool.ts";
import { expandHosts } from "./values.ts";

const STATE_NAMES = {
  idle: "idle",
  mix: "mixed",
  alloc: "allocated",
  drain: "drained",
  down: "down",
};

/** One line of sinfo. */
interface Nodes {
  readonly partition: string;
  readonly agents: readonly KnownAgent[];
}

const total = ({ agents }: Nodes, side: "resources" | "allocated", name: string): number =>
  agents.reduce((sum, agent) => sum + scalarIn(agent[side], name), 0);
const hosts = ({ agents }: Nodes): string => agents.map(({ hostname }) => hostname).join();

/** Nodes share a line if these fields agree. */
const SHARED: readonly Field<Nodes>[] = [
  {
    names: "Partition",
    letter: "P",
    header: "PARTITION",
    value: ({ partition }) => partition + (partition === ALL_PARTITION ? "*" : ""),
  },
  { names: "PartitionName", letter: "R", header: "PARTITION", value: ({ partition }) => partition },
  { names: "Available", letter: "a", header: "AVAIL", value: () => "up" },
  { names: "Time", letter: "l", header: "TIMELIMIT", value: () => "infinite" },
  ofAgent("StateCompact", "t", "STATE", stateOf),
  ofAgent("StateLong", "T", "STATE", (agent) => STATE_NAMES[stateOf(agent)]),
  ofAgent("NodeHost", "n", "HOSTNAMES", ({ hostname }) => hostname),
  ofAgent("CPUs", "c", "CPUS", ({ resources }) => `${Math.floor(scalarIn(resources, "cpus"))}`),
  ofAgent("Memory", "m", "MEMORY", ({ resources }) => `${Math.floor(scalarIn(resources, "mem"))}`),
  ofAgent(
    "Features",
    "f",
    "AVAIL_FEATURES",
    ({ attributes }) =>
      Object.keys(attributes)
        .filter((name) => attributes[name] === HAS_FEATURE)
        .join() || "(null)",
  ),
  ofAgent("Gres", "G", "GRES", ({ resources }) =>
    scalarIn(resources, "gpus") ? `gpu:${scalarIn(resources, "gpus")}` : "(null)",
  ),
];
const FIELDS: readonly Field<Nodes>[] = [
  ...SHARED,
  { names: "Nodes", letter: "D", header: "NODES", value: ({ agents }) => `${agents.length}` },
  { names: "NodeList", letter: "N", header: "NODELIST", value: hosts },
  { names: "CPUsState", letter: "C", header: "CPUS(A/I/O/T)", value: cpuStates },
];

export const sinfo: Tool = {
  operands: "",
  syntax: { options: "partition|p= nodes|n= Node|N format|o= Format|O= noheader|h all|a" },
  async run({ given, items }, context) {
    const wanted = given.has("nodes") ? expandHosts(given.get("nodes") ?? "") : undefined;
    const partitions = (await partitionsOf(context)).filter(
      ({ partition }) => items("partition")?.includes(partition) ?? true,
    );
    const nodes = partitions.flatMap(({ partition, agents }) =>
      agents
        .filter(({ hostname }) => wanted?.includes(hostname) ?? true)
        .map((agent) => ({ partition, agents: [agent] })),
    );
    const widest = (of: (row: Nodes) => string) =>
      nodes.reduce((most, row) => Math.max(most, of(row).length), 9);
    const name = `%${widest(({ partition }) => partition)}P`;
    const usual = given.has("Node")
      ? `%${widest(hosts)}N %.6D ${name} %6t`
      : `${name} %.5a %.10l %.6D %.6t %N`;
    const named = items("Format");
    const format = named
      ? namedFormat(FIELDS, named)
      : percentFormat(FIELDS, given.get("format") ?? usual);
    const shared = format.fields.filter((field) => SHARED.includes(field));
    const lines = new Map<string, Nodes>();
    for (const [at, node] of nodes.entries()) {
      const key = given.has("Node") ? `${at}` : shared.map(({ value }) => value(node)).join("\n");
      const { partition, agents } = lines.get(key) ?? { ...node, agents: [] };
      lines.set(key, { partition, agents: [...new Set([...agents, ...node.agents])] });
    }
    return printLines(context, [
      ...(given.has("noheader") ? [] : format.header),
      ...[...lines.values()].map(format.line),
    ]);
  },
};

/** Prints nothing for a caller who may use any role. Snakemake then accepts any account. */
export const accounts: Tool = {
  operands: "[list user [NAME] format=account]",
  syntax: { options: "noheader|n associations|s Users|U format|o= parsable2|P" },
  async run({ given, operands }, context) {
    const words = operands.join(" ").replace(/ format=account(?:%\d+)?$/i, "");
    if (
      !/^(?:(?:list|show) (?:user|assoc\w*)(?: [^\s=]+)?)?$/.test(words) ||
      !/^account(?:%\d+)?$/i.test(given.get("format") ?? "account")
    )
      fail('only listing your accounts is supported; to manage them, see "rimrock role --help"');
    const { roles = [] } = await context.operator.whoami();
    return printLines(context, [...(given.has("noheader") ? [] : ["Account"]), ...roles]);
  },
};

/** For `scontrol show partition`. */
export async function partitionLines(
  context: CommandContext,
  name: string | undefined,
): Promise<readonly (readonly string[])[]> {
  const partitions = (await partitionsOf(context)).filter(
    ({ partition }) => partition === (name ?? partition),
  );
  if (partitions.length === 0) fail(`Partition ${name} not found`);
  return partitions.map((it) => [
    `PartitionName=${it.partition}`,
    `Default=${it.partition === ALL_PARTITION ? "YES" : "NO"} MaxTime=UNLIMITED`,
    `Nodes=${hosts(it)}`,
    `State=UP TotalCPUs=${Math.floor(total(it, "resources", "cpus"))} TotalNodes=${it.agents.length}`,
  ]);
}

export function hasAttributes(
  agent: KnownAgent,
  wanted: Readonly<Record<string, string>>,
): boolean {
  const attributes: KnownAgent["attributes"] = { ...agent.attributes, hostname: agent.hostname };
  return Object.entries(wanted).every(([name, value]) => attributes[name] === value);
}

async function partitionsOf(context: CommandContext): Promise<readonly Nodes[]> {
  const known = await knownAgents(context.operator, (problem) => warn(context, problem));
  const all = known.toSorted((a, b) => a.hostname.localeCompare(b.hostname));
  const names = all.flatMap(({ attributes }) => attributes.partition ?? []).sort();
  return [...new Set([ALL_PARTITION, ...names])].map((partition) => ({
    partition,
    agents: all.filter(
      (agent) => partition === ALL_PARTITION || hasAttributes(agent, { partition }),
    ),
  }));
}

function ofAgent(
  names: string,
  letter: string,
  header: string,
  of: (agent: KnownAgent) => string,
): Field<Nodes> {
  return { names, letter, header, value: ({ agents: [agent] }) => (agent ? of(agent) : "") };
}

function stateOf({ state, service, resources, allocated }: KnownAgent): keyof typeof STATE_NAMES {
  if (state !== "ACTIVE") return state === service ? "drain" : "down";
  const used = scalarIn(allocated, "cpus");
  return used === 0 ? "idle" : scalarIn(resources, "cpus") - used < 1 ? "alloc" : "mix";
}

/** Allocated, idle, other and total. */
function cpuStates(nodes: Nodes): string {
  const active = { ...nodes, agents: nodes.agents.filter(({ state }) => state === "ACTIVE") };
  const all = Math.floor(total(nodes, "resources", "cpus"));
  const used = Math.min(all, Math.ceil(total(nodes, "allocated", "cpus")));
  const idle = Math.floor(total(active, "resources", "cpus") - total(active, "allocated", "cpus"));
  return [used, idle, all - used - idle, all].join("/");
}
