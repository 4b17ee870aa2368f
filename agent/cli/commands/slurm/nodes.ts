/** Which nodes a job may use, and how many: partitions, features, host lists and ranges of -N. */

import { readFileSync } from "node:fs";
import { isIP } from "node:net";
import type { RunSettings } from "../../../../worker/protocol/runs/runs.ts";
import { errnoOf } from "../../../system/files.ts";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import type { Line } from "./arguments.ts";
import { ALL_PARTITION, HAS_FEATURE } from "./labels.ts";
import { largestOf, machineOf, withServiceNeeds } from "./node-size.ts";
import {
  type Demand,
  isNodeNamed,
  isOpenTo,
  isPaused,
  knownNodes,
  type Node,
  takesJobs,
} from "./power.ts";
import {
  asksForGpus,
  type Machine,
  needsMachine,
  nodeRange,
  type Shape,
  shapeOf,
} from "./shape.ts";
import { expandHosts, invalid } from "./values.ts";

export const UNAVAILABLE = "Requested node configuration is not available.";
/** The control plane compiles no larger expression. */
const PATTERN_LENGTH_MAX = 1_500;
/** With these options, a range of -N gives no more than its fewest nodes. */
const ONE_NODE_OPTIONS = ["array", "pty"];

/** One way to run a job. */
export interface Choice {
  readonly shape: Shape;
  /** Several only for a job with one node, since all nodes of a job are in one partition. */
  readonly partitions: readonly string[];
  readonly selection: Pick<RunSettings, "attributes" | "constraints">;
  /** It has only machines that a paused fleet would have to start. */
  readonly isPaused: boolean;
}

interface Wish {
  readonly partitions: readonly string[];
  /** A node needs one feature of each entry. */
  readonly features: readonly (readonly string[])[];
  readonly required: readonly string[];
  readonly excluded: readonly string[];
}

/** In the order of preference. A job that names little costs no list of agents. */
export async function choicesOf(context: CommandContext, line: Line): Promise<readonly Choice[]> {
  const wish = await withHostnames(context, wishOf(line));
  const { partitions, features, required, excluded } = wish;
  const { least, most } = nodeRange(line) ?? {};
  const hasList = [partitions, required, ...features].some((it) => it.length > 1);
  const needsAgents = hasList || excluded.length > 0 || least !== most || needsMachine(line);
  const matching = needsAgents ? await matchingAgents(context, line, wish) : undefined;
  const agents = matching && (await withServiceNeeds(context.operator, matching));
  const role = await roleOf(context, line, agents);
  const choices = variantsOf(wish, agents).flatMap((it) => choicesAmong(line, role, ...it));
  return choices.length > 0 ? choices : fail(`${UNAVAILABLE} No active agent matches; see sinfo`);
}

/** The role that the control plane will give the job. Only a fleet with `roles` makes it matter. */
async function roleOf(
  { operator }: CommandContext,
  { given }: Line,
  nodes: readonly Node[] = [],
): Promise<string> {
  const account = given.get("account");
  if (account || !nodes.some(({ ofFleet }) => ofFleet?.spec.roles)) return account ?? "*";
  const { roles = [] } = await operator.whoami();
  return roles.includes("*") ? "*" : (roles.find((role) => !role.endsWith("/%")) ?? "*");
}

type Variant = readonly [Wish, (readonly Node[])?];

/**
 * Alternative features become a list of hostnames, which cannot cover machines that do not exist
 * yet. So each fleet of those gets a variant that names the features which its machines have.
 */
function variantsOf(wish: Wish, nodes: readonly Node[] | undefined): readonly Variant[] {
  const unnamed = nodes?.filter(({ isUnnamed }) => isUnnamed) ?? [];
  if (!nodes || unnamed.length === 0 || wish.features.every((names) => names.length === 1))
    return [[wish, nodes]];
  const narrowed = [...new Set(unnamed.map(({ attributes }) => attributes))].map((own): Variant => {
    const features = wish.features.map((names) =>
      names.filter((name) => own[name] === HAS_FEATURE).slice(0, 1),
    );
    return [{ ...wish, features }, nodes.filter((node) => hasFeatures(node, features))];
  });
  const named = nodes.filter(({ isUnnamed }) => !isUnnamed);
  return named.length > 0 ? [...narrowed, [wish, named]] : narrowed;
}

function choicesAmong(
  line: Line,
  role: string,
  wish: Wish,
  agents?: readonly Node[],
): readonly Choice[] {
  const { partitions, required } = wish;
  const choiceOf = (shape: Shape, partitions: readonly string[], isPaused: boolean): Choice => {
    return { shape, partitions, isPaused, selection: selectionOf({ ...wish, partitions }, agents) };
  };
  const distinct = partitions.includes(ALL_PARTITION) ? [ALL_PARTITION] : partitions;
  const choices = distinct.flatMap((partition) => {
    const active = agents?.filter((it) => takesJobs(it) && isIn(it, partition));
    const nodes = active && suitedTo({ hasGpus: asksForGpus(line), role }, active);
    const shapes = shapesOf(line, required, nodes);
    return shapes.map((shape) => choiceOf(shape, [partition], nodes?.every(isPaused) ?? false));
  });
  const [first] = choices;
  if (first === undefined) return [];
  // In brackets, all nodes must have the same one of the features.
  const [matching] = /\[[^\]]*\|.*?\]/.exec(line.given.get("constraint") ?? "") ?? [];
  if (matching !== undefined && choices.some(({ shape }) => shape.nodes > 1))
    fail(
      `--constraint ${matching} is supported only for a job with one node; name one feature, or use parentheses to let the nodes differ`,
    );
  const areAlike = choices.every(
    ({ shape }) => shape.nodes === 1 && JSON.stringify(shape) === JSON.stringify(first.shape),
  );
  const usable = choices.flatMap((it) => it.partitions);
  const arePaused = choices.every((it) => it.isPaused);
  return areAlike ? [choiceOf(first.shape, usable, arePaused)] : choices;
}

/**
 * Leaves out the fleets that would not take the job, and then the paused ones, each unless no other
 * node is left: --exclusive may yet add GPUs, and a fleet can be resumed.
 */
function suitedTo(job: Demand, nodes: readonly Node[]): readonly Node[] {
  const open = nodes.filter(({ ofFleet }) => !ofFleet || isOpenTo(ofFleet, job));
  const suited = open.length > 0 ? open : nodes;
  return suited.every(isPaused) ? suited : suited.filter((node) => !isPaused(node));
}

/** The nodes with the job's features, among those that it names. An unknown name is an error. */
export async function matchingAgents(
  context: CommandContext,
  line: Line,
  wish?: Wish,
): Promise<readonly Node[]> {
  const { partitions, features, required, excluded } =
    wish ?? (await withHostnames(context, wishOf(line)));
  const agents = await knownNodes(context.operator);
  const hosts = new Set(agents.map(({ hostname }) => hostname));
  for (const host of [...required, ...excluded])
    if (!hosts.has(host)) fail(`Invalid node name specified: ${host}; see sinfo`);
  for (const { hostname, isUnnamed } of agents)
    if (isUnnamed && required.includes(hostname))
      fail(
        `${hostname} stands for a machine that does not exist yet; use a partition or a feature`,
      );
  for (const partition of partitions)
    if (partition !== ALL_PARTITION && !agents.some((it) => isIn(it, partition)))
      fail(`invalid partition specified: ${partition}; see sinfo`);
  return agents.filter(
    (node) =>
      (required.length > 0
        ? required.includes(node.hostname)
        : !excluded.includes(node.hostname)) && hasFeatures(node, features),
  );
}

/** Jobs know created machines by their addresses, but constraints take hostnames. */
async function withHostnames({ operator }: CommandContext, wish: Wish): Promise<Wish> {
  if (![...wish.required, ...wish.excluded].some(isIP)) return wish;
  const nodes = await knownNodes(operator);
  const hostnamesOf = (name: string): readonly string[] => {
    const named = nodes.filter((node) => isNodeNamed(node, name));
    return named.length > 0 ? named.map(({ hostname }) => hostname) : [name];
  };
  const required = wish.required.map((name) => hostnamesOf(name)[0] ?? name);
  return { ...wish, required, excluded: wish.excluded.flatMap(hostnamesOf) };
}

function hasFeatures({ attributes }: Node, features: Wish["features"]): boolean {
  return features.every((names) => names.some((name) => attributes[name] === HAS_FEATURE));
}

function isIn({ attributes }: Node, partition: string): boolean {
  return partition === ALL_PARTITION || attributes.partition === partition;
}

function wishOf({ given }: Line): Wish {
  const named = [...new Set(given.get("partition")?.split(",").filter(Boolean))];
  const hostsOf = (option: string): readonly string[] => {
    const text = given.get(option) ?? "";
    const isFile = option === "nodefile" ? given.has(option) : text.includes("/");
    return expandHosts(isFile ? readHosts(option, text) : text);
  };
  const option = [...given.keys()].findLast((it) => /^node(?:list|file)$/.test(it)) ?? "nodelist";
  const [required, excluded] = [[...new Set(hostsOf(option))], hostsOf("exclude")];
  if (given.get(option) && required.length === 0) fail(`--${option} names no node`);
  for (const host of required)
    if (excluded.includes(host)) fail(`the node ${host} is in both --${option} and --exclude`);
  const constraint = given.get("constraint") ?? "";
  const terms = constraint.split(/[&,]/).filter(Boolean);
  const features = terms.map((term) => {
    const inner = /^(?:\(.*\)|\[.*\])$/.test(term) ? term.slice(1, -1) : undefined;
    const names = inner !== undefined || terms.length === 1 ? (inner ?? term).split("|") : [term];
    if (!names.every((name) => /^[\w./-]+$/.test(name)))
      invalid(
        "constraint",
        constraint,
        "a form such as a&b, a|b, [a|b] or (a|b)&c; counts, and & in brackets, are not supported",
      );
    return names;
  });
  return { partitions: named.length > 0 ? named : [ALL_PARTITION], features, required, excluded };
}

function readHosts(option: string, path: string): string {
  try {
    return readFileSync(path, "utf8").replace(/#.*/g, "");
  } catch (error) {
    return fail(`cannot read the file ${path} of --${option} (${errnoOf(error)})`);
  }
}

/**
 * As in Slurm, a range of -N gives the most nodes that are free now. The fewest that can hold the
 * job come second. Empty if the shape depends on a machine, and there is none.
 */
function shapesOf(line: Line, hosts: readonly string[], agents?: readonly Node[]): Shape[] {
  const { given } = line;
  const largest = largestOf(
    (agents ?? []).filter((it) => machineOf(it).gpus > 0 || !asksForGpus(line)),
  );
  if (largest === undefined && needsMachine(line)) return [];
  const range = nodeRange(line);
  let fewest = shapeOf(line, largest?.(1));
  // More nodes may each have less room, so that the tasks need yet more nodes.
  for (let count = 1; count < fewest.nodes;) {
    count = fewest.nodes;
    fewest = shapeOf(line, largest?.(count));
  }
  if (hosts.length > 0) {
    const count = hosts.length;
    if (fewest.nodes > count || (range?.most ?? Number(given.get("ntasks"))) < count)
      fail(
        `--nodelist must name all nodes of the job and no others, but --nodes and --ntasks need another number than ${count}`,
      );
    return [shapeOf(line, largest?.(count), count)];
  }
  if (range === undefined || agents === undefined) return [fewest];
  const shapes = [fewest];
  const most = ONE_NODE_OPTIONS.some((name) => given.has(name))
    ? 1
    : Math.min(range.most, agents.length);
  for (let nodes = fewest.nodes + 1; nodes <= most; nodes++)
    shapes.push(shapeOf(line, largest?.(nodes), nodes));
  const fitting = (machines: readonly Machine[]) => (shape: Shape) =>
    machines.filter(
      (it) => it.cpus >= shape.allocatedCpus && it.mem >= shape.mem && it.gpus >= shape.gpus,
    ).length >= shape.nodes;
  const possible = shapes.find(fitting(agents.map((it) => machineOf(it, it.everyAgent)))) ?? fewest;
  const on = agents.filter(({ power }) => !power);
  const free = shapes.findLast(fitting(on.map((it) => machineOf(it, it.allocated))));
  return free && free !== possible && !given.has("use-min-nodes") ? [free, possible] : [possible];
}

/** The option that has limited the job to one node, although its range of -N allows more. */
export function singleNodeOption(line: Line): string | undefined {
  const { least, most } = nodeRange(line) ?? {};
  if (least !== 1 || most === 1 || wishOf(line).required.length > 0) return undefined;
  return ONE_NODE_OPTIONS.find((name) => line.given.has(name));
}

/** Single values are attributes, which the control planes of earlier releases know too. */
function selectionOf(wish: Wish, agents: readonly Node[] = []): Choice["selection"] {
  const attributes: Record<string, string> = {};
  const constraints: string[][] = [];
  const allow = (field: string, values: readonly string[]): void => {
    if (values.length > 1) constraints.push([field, "LIKE", patternOf(values)]);
    else if (values[0] !== undefined) attributes[field] = values[0];
  };
  for (const [name = "", other] of wish.features) if (!other) attributes[name] = HAS_FEATURE;
  if (wish.partitions[0] !== ALL_PARTITION) allow("partition", wish.partitions);
  // No constraint spans two attributes, so alternative features stand for the nodes that have one.
  if (wish.features.some((names) => names.length > 1)) {
    const hosts = [...new Set(agents.map(({ hostname }) => hostname))];
    if (hosts.length < Math.max(1, wish.required.length))
      fail(`${UNAVAILABLE} Too few nodes have the features of --constraint; see sinfo`);
    allow("hostname", hosts);
  } else if (wish.required.length > 0) allow("hostname", wish.required);
  else if (wish.excluded.length > 0)
    constraints.push(["hostname", "UNLIKE", patternOf(wish.excluded)]);
  return { attributes, ...(constraints.length > 0 && { constraints }) };
}

/** A regular expression for exactly these names. It is short for numbered ones: `node(01|02)`. */
function patternOf(names: readonly string[]): string {
  const groups = new Map<string, string[]>();
  for (const name of new Set(names)) {
    const escaped = name.replace(/[!-,./:-@[-^`{-~]/g, "\\$&");
    const [, before = "", number = "", after = ""] = /^(\D*)(\d*)(.*)$/s.exec(escaped) ?? [];
    const key = `${before}(\n)${after}`;
    groups.set(key, [...(groups.get(key) ?? []), number]);
  }
  const pattern = [...groups]
    .map(([key, numbers]) =>
      key.replace("(\n)", numbers[1] === undefined ? `${numbers[0]}` : `(${numbers.join("|")})`),
    )
    .join("|");
  return pattern.length <= PATTERN_LENGTH_MAX
    ? pattern
    : fail(`a list of ${names.length} nodes is too long; give them a partition or a feature`);
}
