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
  readonly taskCpus: number;
  readonly taskGpus: number | undefined;
  /** These three are for each node. */
  readonly cpus: number;
  readonly mem: number;
  readonly gpus: number;
  readonly gpuModel: string | undefined;
}

export type Machine = Pick<Shape, "cpus" | "mem">;

/** Whether the shape depends on the size of the machines. */
export function needsMachine({ given }: Line): boolean {
  const isFixed = ["nodes", "ntasks-per-node", "tasks-per-node"].some((name) => given.has(name));
  const isWhole = given.has("exclusive") || ALL_MEMORY.test(given.get("mem") ?? "");
  return isWhole || (!isFixed && Number(given.get("ntasks")) > 1);
}

/** `largest`: of the machines that the job may use. It is required if `needsMachine`. */
export function shapeOf({ given }: Line, largest: Machine = { cpus: 1, mem: 0 }): Shape {
  const count = (name: string): number | undefined => {
    const text = given.get(name);
    return text === undefined ? undefined : parseCount(name, text);
  };
  const asked = gpusAsked(given);
  const perNode = count("ntasks-per-node") ?? count("tasks-per-node");
  const fitting = perNode ?? Math.max(1, Math.floor(largest.cpus / (count("cpus-per-task") ?? 1)));
  // The smallest count of a range is always enough.
  const least = given.get("nodes")?.replace(/-\d+$/, "");
  const ntasks = count("ntasks");
  const wanted =
    least === undefined ? Math.ceil((ntasks ?? 1) / fitting) : parseCount("nodes", least);
  const nodes = Math.min(wanted, ntasks ?? wanted);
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
  const cpus = given.has("exclusive") ? Math.max(needed, largest.cpus) : needed;
  // The last one wins, so that the command line overrides another form in the script.
  const option = [...given.keys()].findLast((name) => MEMORY_OPTIONS.includes(name));
  const size = given.get(option ?? "") ?? "";
  const isAll = option ? option === "mem" && ALL_MEMORY.test(size) : given.has("exclusive");
  const each = option && !isAll ? parseMegabytes(option, size) : DEFAULT_MEM_PER_CPU;
  if (option === "mem-per-gpu" && gpus === 0) fail("--mem-per-gpu needs GPUs; request them too");
  const units = option === "mem" ? 1 : option === "mem-per-gpu" ? gpus : needed;
  const mem = isAll ? largest.mem : each * units;
  return {
    nodes,
    tasks,
    taskCpus,
    taskGpus: asked.perTask,
    cpus,
    mem,
    gpus,
    gpuModel: asked.model,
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
  const { nodes, tasks, cpus, gpus } = shape;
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
      ...times(Math.ceil(tasks / nodes), tasks % nodes),
      ...times(Math.floor(tasks / nodes), nodes - (tasks % nodes)),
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
