/** Turns a placed step into the order for each of its nodes: commands, variables and files. */

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { errnoOf } from "../../../../system/files.ts";
import { fail } from "../../../toolkit/command.ts";
import { appends, type Line } from "../arguments.ts";
import { stepVariables } from "../environment.ts";
import { limitCommands } from "../limits.ts";
import { parseIndexes } from "../values.ts";
import type { Caller, Job, Variables } from "./caller.ts";
import { type Order, type OutputStyle, type TaskOrder, VERSION } from "./messages.ts";
import type { Share } from "./placement.ts";
import { type Request, servesPmi } from "./request.ts";

const NOTHING = "/dev/null";

export interface Step {
  readonly line: Line;
  readonly caller: Caller;
  readonly job: Job;
  readonly request: Request;
  readonly shares: readonly Share[];
  readonly number: number;
  readonly size: number;
  readonly directory: string;
  /** Whether the standard input of `srun` may have something to read. */
  readonly hasInput: boolean;
}

/** As in Slurm, labels in a node's own files are padded only for the number of its `tasks`. */
export function styleOf({ line, job, size }: Step, tasks = size): OutputStyle {
  const { given } = line;
  return {
    appends: appends(line, job.appends),
    labelWidth: given.has("label") ? `${tasks - 1}`.length : undefined,
    // With several tasks, a part of a line would end up inside another task's line.
    isUnbuffered: given.has("unbuffered") && size === 1,
  };
}

export function ordersOf(step: Step): readonly Order[] {
  const { line, caller, job, shares, size } = step;
  const argvOf = line.given.has("multi-prog") ? programsOf(step) : () => line.operands;
  const variables = {
    ...stepVariables(caller.variables, line.given.get("export")),
    ...sharedVariables(step),
  };
  const limits = limitCommands(caller.limits, line.given.get("propagate"));
  return shares.map((share, nodeId) => {
    const node = job.nodes[share.node] ?? "";
    return {
      version: VERSION,
      node,
      directory: step.directory,
      setup: `${limits}; umask ${process.umask().toString(8)}`,
      path: variables.PATH ?? caller.variables.PATH ?? "",
      variables: {
        ...variables,
        SLURM_NODEID: `${nodeId}`,
        SLURMD_NODENAME: node,
        SLURM_TOPOLOGY_ADDR: node,
        SLURM_GTIDS: share.ranks.join(),
        ...(step.request.isExact && { SLURM_CPUS_ON_NODE: `${share.cpus.length}` }),
        ...(share.gpus.length > 0 && { SLURM_GPUS_ON_NODE: `${share.gpus.length}` }),
      },
      style: styleOf(step, share.ranks.length),
      // One task is a whole world without PMI.
      servesPmi: servesPmi(line) && size > 1,
      tasks: share.ranks.map((rank, local) => ({
        rank,
        argv: argvOf(rank),
        variables: { SLURM_PROCID: `${rank}`, SLURM_LOCALID: `${local}` },
        ...devicesOf(step, share, local),
        ...streamsOf(step, { rank, nodeId, node, isLocal: share.node === 0 }),
      })),
    };
  });
}

function sharedVariables(step: Step): Variables {
  const { line, caller, job, shares, number, size, request } = step;
  const { given } = line;
  const counts = request.counts.join().replace(/\b(\d+)(?:,\1\b)+/g, (run, count) => {
    return `${count}(x${run.split(",").length})`;
  });
  const members = caller.variables.RIMROCK_MEMBER_ADDRESSES ?? "";
  const [, address = "127.0.0.1"] = /^\[?([^,]*?)\]?:\d+(?:,|$)/.exec(members) ?? [];
  const perNode = given.get("ntasks-per-node") ?? given.get("tasks-per-node");
  // Slurm drops the variable unless it fits the lower end of a range of nodes.
  const fewest = Math.min(shares.length, Number.parseInt(given.get("nodes") ?? "", 10) || size);
  const [tasks, nodes] = [`${size}`, `${shares.length}`];
  return {
    SLURM_JOB_NAME: given.get("job-name") ?? job.name,
    SLURM_LAUNCH_NODE_IPADDR: address,
    SLURM_SRUN_COMM_HOST: address,
    SLURM_STEP_ID: `${number}`,
    SLURM_STEPID: `${number}`,
    SLURM_STEP_NODELIST: shares.map(({ node }) => job.nodes[node]).join(),
    SLURM_STEP_NUM_NODES: nodes,
    SLURM_STEP_NUM_TASKS: tasks,
    SLURM_STEP_TASKS_PER_NODE: counts,
    SLURM_UMASK: process.umask().toString(8).padStart(4, "0"),
    ...(size > 1 && servesPmi(line) && { PMI_SIZE: tasks }),
    ...(Number(perNode) === Math.floor(size / fewest) && { SLURM_NTASKS_PER_NODE: perNode }),
    ...(given.has("cpus-per-task") && { SLURM_CPUS_PER_TASK: `${request.taskCpus}` }),
    ...(!given.has("preserve-env") && {
      SLURM_NTASKS: tasks,
      SLURM_NPROCS: tasks,
      SLURM_NNODES: nodes,
      SLURM_TASKS_PER_NODE: counts,
    }),
  };
}

function devicesOf(
  { request, job }: Step,
  { ranks, cpus, gpus }: Share,
  local: number,
): Pick<TaskOrder, "cpus" | "gpus"> {
  const { binds, taskCpus, taskGpus, isOvercommitted } = request;
  const own = (all: readonly number[], each: number) => all.slice(local * each, (local + 1) * each);
  const isFull = binds === "ifFull" && cpus.length === job.nodeCpus && !isOvercommitted;
  // As in Slurm, tasks that need more CPUs than their node has share all of them.
  const bound = ranks.length * taskCpus > cpus.length ? cpus : own(cpus, taskCpus);
  return {
    cpus: binds === "always" || isFull ? bound : [],
    gpus: taskGpus ? own(gpus, taskGpus) : gpus,
  };
}

interface TaskPlace {
  readonly rank: number;
  readonly nodeId: number;
  readonly node: string;
}

function streamsOf(
  step: Step,
  place: TaskPlace & { readonly isLocal: boolean },
): Pick<TaskOrder, "files" | "inherits"> {
  const { line, size, hasInput } = step;
  const { given } = line;
  if (given.has("pty")) {
    if (place.rank > 0) return { files: { stdin: NOTHING, stdout: NOTHING, stderr: NOTHING } };
    if (place.isLocal) return { files: {}, inherits: "terminal" };
    fail("--pty works only on the job's first node");
  }
  const fileOf = (mode = "all"): string | undefined => {
    if (isRank(mode, size)) return Number(mode) === place.rank ? undefined : NOTHING;
    if (mode.toLowerCase() === "none") return NOTHING;
    return isPerNode(mode) ? pathOf(step, mode, place) : undefined;
  };
  const [input, output] = [given.get("input"), given.get("output")];
  const isOwnInput = sharedFileOf(step, "input") === undefined;
  const stdin = fileOf(input) ?? (isOwnInput && !hasInput ? NOTHING : undefined);
  const files = { stdin, stdout: fileOf(output), stderr: fileOf(given.get("error") ?? output) };
  // Then it consumes only what it reads, and the script keeps the rest.
  const isDirect = stdin === undefined && isOwnInput && size === 1 && place.isLocal;
  return { files, inherits: isDirect ? "input" : undefined };
}

const isRank = (mode: string, size: number): boolean => /^\d+$/.test(mode) && Number(mode) < size;

function isPerNode(pattern: string): boolean {
  return !pattern.includes("\\") && /%\d*[tnN]/.test(pattern.replaceAll("%%", ""));
}

/** Whether a value of --input, --output or --error names one file for all of `size` tasks. */
export function isSharedFile(mode: string, size = Infinity): boolean {
  return !/^(?:all|none)$/i.test(mode) && !isRank(mode, size) && !isPerNode(mode);
}

/** The file that `srun` itself opens for the option, if any. */
export function sharedFileOf(step: Step, option: "input" | "output" | "error"): string | undefined {
  const mode = step.line.given.get(option) ?? "all";
  if (!isSharedFile(mode, step.size)) return undefined;
  // As in Slurm, --chdir is only for the tasks.
  return pathOf({ ...step, directory: process.cwd() }, mode, { rank: 0, nodeId: 0, node: "" });
}

/** Fills in a file name pattern. */
function pathOf({ job, caller, number, directory }: Step, pattern: string, at: TaskPlace): string {
  if (pattern.includes("\\")) return resolve(directory, pattern.replaceAll("\\", ""));
  const { SLURM_ARRAY_JOB_ID: array = job.id, SLURM_ARRAY_TASK_ID: index } = caller.variables;
  const numbers = { A: array, a: index ?? 4_294_967_294, j: job.id, J: job.id, s: number };
  const padded: Record<string, unknown> = { ...numbers, t: at.rank, n: at.nodeId };
  const plain: Record<string, string> = { N: at.node, u: job.user, x: job.name, "%": "%" };
  const name = pattern.replace(/%(\d*)(.)/gs, (all, width, letter) => {
    if (padded[letter] === undefined) return plain[letter] ?? all;
    const text = `${padded[letter]}`.padStart(Math.min(Number(width), 10), "0");
    return letter === "J" ? `${text}.${number}` : text;
  });
  return resolve(directory, name);
}

/** Reads the file of --multi-prog. Returns the argv of a rank. */
function programsOf({ line, size }: Step): (rank: number) => readonly string[] {
  const [path = "", ...more] = line.operands;
  let text: string;
  try {
    text = readFileSync(path, "utf8").replace(/^\uFEFF|\\\r?\n/g, "");
  } catch (error) {
    return fail(`cannot read the --multi-prog file ${path} (${errnoOf(error)})`);
  }
  const programs = new Map<number, readonly string[]>();
  for (const row of text.split("\n").filter((it) => !/^\s*(?:#|$)/.test(it))) {
    const [list = "", ...words] = row.match(/(?:'[^']*'|\\.|\S)+/g) ?? [];
    if (!/^(?:\*|[\d,-]+)$/.test(list) || words.length === 0)
      fail(`the line '${row}' of ${path} is not a list of tasks and a program`);
    const ranks = parseIndexes(list === "*" ? `0-${size - 1}` : list);
    for (const [offset, rank] of ranks.entries()) {
      if (rank >= size) fail(`${path} names task ${rank}, but the step has ${size} tasks`);
      if (programs.has(rank) && list !== "*") fail(`${path} names task ${rank} twice`);
      const fill = (all: string, quoted?: string, escaped?: string): string =>
        quoted ?? escaped ?? `${all === "%t" ? rank : offset}`;
      const argv = words.map((word) => word.replace(/'([^']*)'|\\(.)|%[to]/g, fill));
      if (!programs.has(rank)) programs.set(rank, [...argv, ...more]);
    }
  }
  return (rank) => programs.get(rank) ?? fail(`${path} has no program for task ${rank}`);
}
