/** Turns Slurm's many ways to ask for resources into equal nodes. Each is one task of a run. */

import { fail } from "../../toolkit/command.ts";
import type { Line } from "./arguments.ts";
import { invalid, parseCount, parseMegabytes } from "./values.ts";

const DEFAULT_MEM_PER_CPU = 1_024;
const ALL_MEMORY = /^0+(?:[KMGT]B?)?$/i;
const MEMORY_OPTIONS = ["mem", "mem-per-cpu", "mem-per-gpu"];

export interface Shape {
  readonly nodes: number;
  readonly tasks: number;
  /** How many tasks the nodes have room for. It differs from `tasks` if the job gave no count. */
  readonly slots: number;
  readonly taskCpus: number;
  readonly taskGpus: number | undefined;
  /** These three are for each node. */
  readonly cpus: number;
  readonly mem: number;
  readonly gpus: number;
  readonly gpuModel: string | undefined;
  /** Less than `cpus`, a whole number, if `everyAgent` services share an exclusive node. */
  readonly allocatedCpus: number;
}

/** What a job can get of a node. `cpus` may have a fraction. */
export interface Machine extends Pick<Shape, "cpus" | "mem" | "gpus"> {
  /** Includes the CPUs of `everyAgent` services. */
  readonly totalCpus?: number;
}

/** Whether the shape depends on the size of the machines. */
export function needsMachine({ given }: Line): boolean {
  const isFixed = ["nodes", "ntasks-per-node", "tasks-per-node"].some((name) => given.has(name));
  const isWhole = given.has("exclusive") || ALL_MEMORY.test(given.get("mem") ?? "");
  return isWhole || (!isFixed && Number(given.get("ntasks")) > 1);
}

export function asksForGpus({ given }: Line): boolean {
  const { total, perNode, perTask } = gpusAsked(given);
  return Boolean(total || perNode || perTask);
}

/** The counts of nodes that -N allows, and that suit the number of tasks. */
export function nodeRange(line: Line): { least: number; most: number } | undefined {
  const text = line.given.get("nodes");
  if (text === undefined) return undefined;
  const [, first = "", last = first] = /^(.*?)(?:-(.*))?$/s.exec(text) ?? [];
  const [least, limit] = [parseCount("nodes", first), parseCount("nodes", last)];
  if (limit < least) invalid("nodes", text, "a range from the minimum to the maximum, such as 1-4");
  // Every node gets at least one of the job's GPUs.
  const most = Math.max(least, Math.min(limit, gpusAsked(line.given).total || limit));
  const [ntasks, perNode] = [countOf(line, "ntasks"), tasksPerNode(line)];
  if (ntasks === undefined) return { least, most };
  const within = (nodes: number) => Math.min(Math.max(nodes, least), most, ntasks);
  const filled = perNode && Math.ceil(ntasks / perNode);
  return { least: within(filled ?? least), most: within(filled ?? most) };
}

function countOf({ given }: Line, name: string): number | undefined {
  const text = given.get(name);
  return text === undefined ? undefined : parseCount(name, text);
}

function tasksPerNode(line: Line): number | undefined {
  return countOf(line, "ntasks-per-node") ?? countOf(line, "tasks-per-node");
}

/**
 * `largest`: of the machines that the job may use. It is required if `needsMachine`. Without
 * `nodeCount`, the job gets as few nodes as its options allow.
 */
export function shapeOf(
  line: Line,
  largest: Machine = { cpus: 1, mem: 0, gpus: 0 },
  nodeCount = nodeRange(line)?.least,
): Shape {
  const { given } = line;
  const count = (name: string) => countOf(line, name);
  const asked = gpusAsked(given);
  const perNode = tasksPerNode(line);
  const isExclusive = given.has("exclusive");
  const nodeCpus = isExclusive ? Math.ceil(largest.cpus) : largest.cpus;
  const fitting = perNode ?? Math.max(1, Math.floor(nodeCpus / (count("cpus-per-task") ?? 1)));
  const ntasks = count("ntasks");
  const nodes = nodeCount ?? Math.ceil((ntasks ?? 1) / fitting);
  const nodeGpus = asked.perNode ?? (asked.total && Math.ceil(asked.total / nodes));
  const perGpu = count("ntasks-per-gpu");
  if (perGpu && !nodeGpus) fail("--ntasks-per-gpu needs --gpus, --gpus-per-node or --gres");
  const tasks = ntasks ?? nodes * (perNode ?? (perGpu && nodeGpus ? perGpu * nodeGpus : 1));
  const nodeTasks = Math.ceil(tasks / nodes);
  if (perNode !== undefined && nodeTasks > perNode)
    fail(`${tasks} tasks do not fit on ${nodes} nodes with --ntasks-per-node=${perNode}`);
  const gpus = nodeGpus ?? nodeTasks * (asked.perTask ?? 0);
  const gpuCpus = Math.ceil(((count("cpus-per-gpu") ?? 0) * gpus) / nodeTasks);
  const taskCpus = count("cpus-per-task") ?? Math.max(1, gpuCpus);
  const needed = Math.max(nodeTasks * taskCpus, count("mincpus") ?? 0);
  const cpus = isExclusive ? Math.max(needed, nodeCpus) : needed;
  // The last one wins, so that the command line overrides another form in the script.
  const option = [...given.keys()].findLast((name) => MEMORY_OPTIONS.includes(name));
  const size = given.get(option ?? "") ?? "";
  const isAll = option ? option === "mem" && ALL_MEMORY.test(size) : isExclusive;
  const each = option && !isAll ? parseMegabytes(option, size) : DEFAULT_MEM_PER_CPU;
  if (option === "mem-per-gpu" && gpus === 0) fail("--mem-per-gpu needs GPUs; request them too");
  const units = option === "mem" ? 1 : option === "mem-per-gpu" ? gpus : needed;
  const mem = isAll ? largest.mem : each * units;
  const nodeSlots = Math.floor(cpus / (count("cpus-per-task") ?? 1));
  return {
    nodes,
    tasks,
    slots: (ntasks ?? perNode ?? perGpu) ? tasks : nodes * nodeSlots,
    taskCpus,
    taskGpus: asked.perTask,
    cpus,
    mem,
    gpus: isExclusive ? Math.max(gpus, largest.gpus) : gpus,
    gpuModel: asked.model,
    allocatedCpus: isExclusive && cpus <= (largest.totalCpus ?? nodeCpus) ? largest.cpus : cpus,
  };
}

function gpusAsked(given: Line["given"]): {
  readonly [Key in "total" | "perNode" | "perTask"]: number | undefined;
} & { readonly model: string | undefined } {
  let model: string | undefined;
  const read = (option: string, form: RegExp, usage: string): number | undefined => {
    const text = given.get(option);
    if (text === undefined || text === "none") return undefined;
    const [, name, count = 1] = form.exec(text) ?? invalid(option, text, usage);
    model ??= name;
    return Number(count);
  };
  const plain = (option: string) => read(option, /^(?:([^:,]+):)?(\d+)$/, "[MODEL:]COUNT");
  const gres = read("gres", /^gpu(?::(?!\d+$)([^:,]+))?(?::(\d+))?$/, "gpu[:MODEL][:COUNT]");
  const perNode = plain("gpus-per-node") ?? gres;
  return { perNode, total: plain("gpus"), perTask: plain("gpus-per-task"), model };
}

/** The variables that describe the allocation. Like Slurm, it sets most only on request. */
export function shapeVariables(shape: Shape, { given }: Line): Record<string, string | undefined> {
  const { nodes, tasks, slots, cpus, gpus } = shape;
  const times = (value: number, count: number): string[] =>
    count === 0 ? [] : [count === 1 ? `${value}` : `${value}(x${count})`];
  // A step sets these itself, but the command of `srun --pty` runs without one.
  const hasTasks =
    given.has("pty") ||
    [...given.keys()].some((name) => /^n?tasks(?:-per-(?:node|gpu))?$/.test(name));
  const perCpu = given.get("mem-per-cpu");
  return {
    SLURM_JOB_NUM_NODES: `${nodes}`,
    SLURM_NNODES: `${nodes}`,
    SLURM_NTASKS: hasTasks ? `${tasks}` : undefined,
    SLURM_NPROCS: hasTasks ? `${tasks}` : undefined,
    SLURM_NTASKS_PER_NODE: given.get("ntasks-per-node") ?? given.get("tasks-per-node"),
    SLURM_TASKS_PER_NODE: [
      ...times(Math.ceil(slots / nodes), slots % nodes),
      ...times(Math.floor(slots / nodes), nodes - (slots % nodes)),
    ].join(),
    SLURM_CPUS_PER_TASK: given.get("cpus-per-task"),
    SLURM_CPUS_ON_NODE: `${cpus}`,
    SLURM_JOB_CPUS_PER_NODE: times(cpus, nodes).join(),
    SLURM_MEM_PER_NODE: given.has("mem") ? `${shape.mem}` : undefined,
    SLURM_MEM_PER_CPU: perCpu && `${parseMegabytes("mem-per-cpu", perCpu)}`,
    SLURM_GPUS: given.get("gpus"),
    SLURM_GPUS_PER_NODE: given.get("gpus-per-node"),
    SLURM_GPUS_PER_TASK: given.get("gpus-per-task"),
    SLURM_GPUS_ON_NODE: gpus > 0 ? `${gpus}` : undefined,
  };
}
