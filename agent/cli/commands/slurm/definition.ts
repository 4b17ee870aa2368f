/** Turns a job's options and script into a run. */

import { hostname, userInfo } from "node:os";
import { resolve } from "node:path";
import type { Dependency, RunDefinition, RunFile } from "../../../../worker/protocol/runs.ts";
import { shellQuoted } from "../../../../worker/std/shell-words.ts";
import { type Environment, fail } from "../../toolkit/command.ts";
import type { Line } from "./arguments.ts";
import { exportedVariables } from "./environment.ts";
import { cliLine } from "./install.ts";
import * as scripts from "./job-scripts.ts";
import { ALL_PARTITION, HAS_FEATURE, type JobLabels, runNameOf, storedLabels } from "./labels.ts";
import { type Shape, shapeVariables } from "./shape.ts";
import { carrierOf } from "./signals.ts";
import { SRUN } from "./step-script.ts";
import {
  indexesText,
  invalid,
  parseCount,
  parseIndexes,
  parseMegabytes,
  parseTimeLimit,
} from "./values.ts";

export interface Submission {
  readonly line: Line;
  readonly name: string;
  readonly script: Buffer;
  readonly scriptArguments: readonly string[];
  /** False for srun, whose output stays in the task's log. */
  readonly isBatch: boolean;
}

interface Surroundings {
  readonly shape: Shape;
  readonly after: readonly Dependency[];
  readonly environment: Environment;
}

/** After that, a job on a lost machine is requeued, or fails as NODE_FAIL. */
const UNREACHABLE_SECONDS = 120;
const SHELL_NAME = /^[A-Za-z_]\w*$/;

export function definitionOf(submission: Submission, around: Surroundings): RunDefinition {
  const { line, name, isBatch } = submission;
  const { given } = line;
  const { nodes, tasks, cpus, mem, gpus, gpuModel } = around.shape;
  const array = arrayOf(line);
  if (array && nodes > 1) fail("--array is not supported with several nodes; submit separate jobs");
  const defaultOutput = array ? "slurm-%A_%a.out" : "slurm-%j.out";
  const labels: JobLabels = {
    name,
    partition: given.get("partition") ?? ALL_PARTITION,
    workdir: resolve(given.get("chdir") ?? "."),
    output: isBatch ? given.get("output") || defaultOutput : undefined,
    error: isBatch ? given.get("error") : undefined,
    comment: given.get("comment")?.slice(0, 256),
    array: array && indexesText(array.indexes) + (array.parallel ? `%${array.parallel}` : ""),
    tasks: `${tasks}`,
    cpus: `${nodes * cpus}`,
    mem: `${mem}`,
    gpus: gpus > 0 ? `${gpus}` : undefined,
  };
  const requeue =
    isBatch && [...given.keys()].findLast((it) => /requeue$/.test(it)) !== "no-requeue";
  const time = given.get("time");
  const tmp = given.get("tmp");
  const nice = given.get("nice");
  if (nice && !/^-?\d+$/.test(nice)) invalid("nice", nice, "a whole number");
  return {
    name: runNameOf(name),
    role: given.get("account"),
    user: userInfo().username,
    command: ["/bin/sh", `${scripts.JOB_FOLDER}/job`, ...submission.scriptArguments],
    files: filesOf(submission, around, { labels, requeue }),
    labels: storedLabels(labels),
    cpus,
    mem,
    ...(tmp !== undefined && { disk: parseMegabytes("tmp", tmp) }),
    ...(gpus > 0 && { gpus, gpuModel }),
    ...(nodes > 1 && { instances: nodes, gang: { perAgent: 1, launcher: true } }),
    ...(array && { each: array.indexes.map(String), parallel: array.parallel }),
    ...(around.after.length > 0 && { after: around.after }),
    ...(nice !== undefined && { priority: -Number(nice || 100) }),
    attributes: attributesOf(line),
    timeLimitSeconds: time === undefined ? undefined : parseTimeLimit(time),
    taskKillGracePeriodSeconds: scripts.KILL_WAIT_SECONDS,
    signal: warningOf(line),
    unreachableSeconds: UNREACHABLE_SECONDS,
    requeue,
    ...(requeue && { requeueExitCode: scripts.EXIT_REQUEUE }),
  };
}

/** The attributes that an agent needs for the job. An attribute has one value, never a set. */
export function attributesOf({ given }: Line): Record<string, string> {
  const attributes: Record<string, string> = {};
  for (const feature of given.get("constraint")?.split(/[&,]/).filter(Boolean) ?? []) {
    if (!/^[\w./-]+$/.test(feature)) invalid("constraint", feature, "names joined by &");
    attributes[feature] = HAS_FEATURE;
  }
  for (const [option, name] of Object.entries({ partition: "partition", nodelist: "hostname" })) {
    const value = given.get(option);
    if (!value || (option === "partition" && value === ALL_PARTITION)) continue;
    if (/[,[]/.test(value)) fail(`--${option} supports only one name, not '${value}'`);
    attributes[name] = value;
  }
  return attributes;
}

function arrayOf({ given }: Line): { indexes: readonly number[]; parallel?: number } | undefined {
  const [, indexes, limit] = /^\[?(.*?)\]?(?:%(.*))?$/s.exec(given.get("array") ?? "") ?? [];
  if (!given.has("array")) return undefined;
  const parallel = limit === undefined ? undefined : parseCount("array", limit);
  return { indexes: parseIndexes(indexes ?? ""), parallel };
}

function warningOf({ given }: Line): RunDefinition["signal"] {
  const text = given.get("signal");
  if (text === undefined) return undefined;
  const [, flags = "", name = "", seconds = 60] =
    /^(?:([BR]{1,2}):)?(\w+)(?:@(\d+))?$/.exec(text) ??
    invalid("signal", text, "[B:]NAME[@SECONDS]");
  const target = flags.includes("B") ? "batch" : "steps";
  return { name: carrierOf(target, name), seconds: Number(seconds) };
}

/** The environment is a file too, because a definition is small, and shown to operators. */
function filesOf(
  submission: Submission,
  { shape, environment }: Surroundings,
  { labels, requeue }: { readonly labels: JobLabels; readonly requeue: boolean },
): readonly RunFile[] {
  const { given } = submission.line;
  const mode = given.get("open-mode") ?? "truncate";
  if (!/^(?:append|truncate)$/.test(mode)) invalid("open-mode", mode, "append or truncate");
  const settings = {
    name: labels.name,
    user: userInfo().username,
    workdir: labels.workdir,
    umask: process.umask().toString(8),
    input: submission.isBatch ? given.get("input") : undefined,
    output: labels.output,
    error: labels.error,
    open_mode: mode,
    is_array: labels.array && "1",
    requeue: requeue ? "1" : "",
    nodes: shape.nodes,
    tasks: shape.tasks,
    node_cpus: shape.cpus,
    node_gpus: shape.gpus,
    task_cpus: shape.taskCpus,
    task_gpus: shape.taskGpus,
  };
  const variables = [
    ...exportedVariables(environment, given.get("export")),
    ...Object.entries(jobVariables(submission.line, labels)),
    ...Object.entries(shapeVariables(shape, submission.line)),
  ].flatMap(([name, value]) => (value === undefined ? [] : [{ name, value }]));
  const words = (isPlain: boolean): string =>
    variables
      .filter(({ name }) => SHELL_NAME.test(name) === isPlain)
      .map(({ name, value }) => shellQuoted(`${name}=${value}`))
      .join(" ");
  const common = [
    ...Object.entries(settings).map(([name, value]) => `_${name}=${shellQuoted(`${value ?? ""}`)}`),
    // A shell drops names like those of bash's exported functions, which `module` is one of.
    // env would take a program with `=` in its path for a variable.
    `_start() { case $1 in *=*) set -- nice -n 0 "$@" ;; esac`,
    `exec /usr/bin/env $_reset -- ${words(false)} "$@"; }`,
    `_rimrock() { exec ${cliLine()} "$@"; }`,
    compact(scripts.COMMON),
  ];
  const contents = {
    job: `export ${words(true)}\n${compact(scripts.WRAPPER)}`,
    common: common.join("\n"),
    script: submission.script,
    "bin/srun": compact(SRUN),
    "bin/scontrol": compact(scripts.SCONTROL),
    ...(shape.nodes > 1 && { rsh: scripts.MPI_RSH }),
  };
  return Object.entries(contents).map(([name, content]) => ({
    name: `${scripts.JOB_FOLDER}/${name}`,
    base64: Buffer.from(content).toString("base64"),
    executable: name !== "job" && name !== "common",
  }));
}

function jobVariables(line: Line, labels: JobLabels): Record<string, string | undefined> {
  const { username, uid, gid } = userInfo();
  const indexes = arrayOf(line)?.indexes;
  return {
    SLURM_JOB_NAME: labels.name,
    SLURM_JOB_PARTITION: labels.partition,
    SLURM_JOB_ACCOUNT: line.given.get("account"),
    SLURM_JOB_USER: username,
    SLURM_JOB_UID: `${uid}`,
    SLURM_JOB_GID: `${gid}`,
    SLURM_SUBMIT_DIR: process.cwd(),
    SLURM_SUBMIT_HOST: hostname(),
    SLURM_CLUSTER_NAME: "rimrock",
    SLURM_PROCID: "0",
    SLURM_LOCALID: "0",
    SLURM_NODEID: "0",
    ...(indexes && {
      SLURM_ARRAY_TASK_COUNT: `${indexes.length}`,
      SLURM_ARRAY_TASK_MIN: `${indexes[0]}`,
      SLURM_ARRAY_TASK_MAX: `${indexes.at(-1)}`,
      SLURM_ARRAY_TASK_STEP: /^[\d-]+:(\d+)(?:%|$)/.exec(line.given.get("array") ?? "")?.[1] ?? "1",
    }),
  };
}

/** Every launch carries these scripts, so they lose their comments and indentation. */
function compact(script: string): string {
  return script.replace(/^ *(?:# .*\n|\n)?/gm, "");
}
