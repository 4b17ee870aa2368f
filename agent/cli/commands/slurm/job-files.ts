/** The files that a job carries in its sandbox. */

import { hostname, userInfo } from "node:os";
import { GROUP_VARIABLE, SLURM_JOB } from "../../../../worker/protocol/agents/slurm-job.ts";
import type { Dependency, RunFile } from "../../../../worker/protocol/runs/runs.ts";
import { shellQuoted } from "../../../../worker/std/shell-words.ts";
import { readIfReadable } from "../../../system/files.ts";
import type { Environment } from "../../toolkit/command.ts";
import { appends, type Line } from "./arguments.ts";
import { exportedVariables, JOB_FOLDER, SHELL_NAME } from "./environment.ts";
import { cliLine, OPEN_FILES } from "./install.ts";
import * as scripts from "./job-scripts.ts";
import type { JobLabels } from "./labels.ts";
import { limitCommands } from "./limits.ts";
import type { Choice } from "./nodes.ts";
import { shapeVariables } from "./shape.ts";
import { type JobSettings, SETTINGS_VARIABLE } from "./step/caller.ts";

export interface Submission {
  readonly line: Line;
  readonly name: string;
  readonly script: Buffer;
  readonly scriptArguments: readonly string[];
  /** False for srun, whose output stays in the task's log. */
  readonly isBatch: boolean;
  /** The script runs in a session of the task, as with `rimrock run -i`. */
  readonly isSession?: boolean;
}

export interface Surroundings extends Choice {
  readonly nowMs: number;
  readonly after: readonly Dependency[];
  readonly environment: Environment;
}

interface Choices {
  readonly labels: JobLabels;
  readonly requeue: boolean;
  /** Of an array. */
  readonly indexes: readonly number[] | undefined;
}

/** The environment is a file too, because a definition is small, and shown to operators. */
export function filesOf(
  submission: Submission,
  around: Surroundings,
  choices: Choices,
): readonly RunFile[] {
  const choice = submission.line.given.get("export");
  const inherited = [...exportedVariables(around.environment, choice)];
  const plain = wordsOf(inherited.filter(([name]) => SHELL_NAME.test(name)));
  const functions = wordsOf(inherited.filter(([name]) => !SHELL_NAME.test(name)));
  const contents = {
    job: [
      `_is_step=$${scripts.STEP_ONLY}`,
      `[ -n "$_is_step" ] || export PATH ${plain}`,
      `export ${ownVariables(submission, around, choices)}`,
      scripts.WRAPPER,
    ].join("\n"),
    common: [
      ...settingLines(submission, around, choices),
      // A shell drops names like those of bash's exported functions, which `module` is one of.
      // env would take a program with `=` in its path for a variable.
      `_start() { case $1 in *=*) set -- nice -n 0 "$@" ;; esac`,
      limitCommands(ownLimits(around.environment), submission.line.given.get("propagate")),
      `exec /usr/bin/env $_reset -- ${functions} "$@"; }`,
      `_rimrock() { exec ${cliLine()} "$@"; }`,
      scripts.COMMON,
    ].join("\n"),
    script: submission.script,
    "bin/srun": scripts.SRUN,
    "bin/scontrol": scripts.SCONTROL,
    ...(around.shape.nodes > 1 && { rsh: scripts.MPI_RSH }),
  };
  return Object.entries(contents).map(([name, content]) => ({
    name: `${JOB_FOLDER}/${name}`,
    base64: Buffer.from(content).toString("base64"),
    executable: name !== "job" && name !== "common",
  }));
}

function settingLines(
  { line, isBatch, isSession }: Submission,
  { shape }: Surroundings,
  { labels, requeue }: Choices,
): readonly string[] {
  const settings = {
    name: labels.name,
    user: userInfo().username,
    workdir: labels.workdir,
    umask: process.umask().toString(8),
    input: isBatch ? line.given.get("input") : undefined,
    output: labels.output,
    error: labels.error,
    appends: appends(line) ? "1" : "",
    is_array: labels.array && "1",
    is_session: isSession ? "1" : "",
    requeue: requeue ? "1" : "",
    nodes: shape.nodes,
    tasks: shape.slots,
    mem: shape.mem,
  };
  return Object.entries(settings).map(([name, it]) => `_${name}=${shellQuoted(`${it ?? ""}`)}`);
}

function ownVariables({ line }: Submission, { shape }: Surroundings, choices: Choices): string {
  const { labels, indexes } = choices;
  const forSteps: JobSettings = {
    name: labels.name ?? "",
    user: userInfo().username,
    appends: appends(line),
    nodeCpus: shape.cpus,
    nodeGpus: shape.gpus,
    taskCpus: shape.taskCpus,
    taskGpus: shape.taskGpus,
  };
  const variables = {
    [SETTINGS_VARIABLE]: JSON.stringify(forSteps),
    ...jobVariables(line, labels, indexes),
    ...shapeVariables(shape, line),
  };
  const words = wordsOf(Object.entries(variables));
  // Which of several partitions a job gets is known only at its start.
  const isOpen = labels.partition?.includes(",");
  return isOpen ? `${words} SLURM_JOB_PARTITION="$RIMROCK_ATTRIBUTE_PARTITION"` : words;
}

function wordsOf(variables: readonly (readonly [string, string | undefined])[]): string {
  const set = variables.filter(([, value]) => value !== undefined);
  return set.map((entry) => shellQuoted(entry.join("="))).join(" ");
}

/** Empty on other systems than Linux, whose limits mean little on a node. */
function ownLimits(environment: Environment): string {
  const table = readIfReadable("/proc/self/limits") ?? "";
  const parents = readIfReadable(`/proc/${process.ppid}/limits`) ?? "";
  const openFiles = /^(Max open files +)(\w+)/m;
  const soft = environment[OPEN_FILES] ?? openFiles.exec(parents)?.[2];
  return table.replace(openFiles, (all, name) => (soft ? name + soft : all));
}

/** The variables that the agent reads. */
export function agentRequests(): Record<string, string> {
  const gid = process.getgid?.();
  const hasOtherGroup = gid !== undefined && gid !== userInfo().gid;
  return { [SLURM_JOB]: "1", ...(hasOtherGroup && { [GROUP_VARIABLE]: `${gid}` }) };
}

function jobVariables(
  line: Line,
  labels: JobLabels,
  indexes: Choices["indexes"],
): Record<string, string | undefined> {
  const { username, uid, gid } = userInfo();
  return {
    ENVIRONMENT: labels.output && "BATCH",
    SLURM_JOB_NAME: labels.name,
    SLURM_JOB_PARTITION: labels.partition,
    SLURM_JOB_ACCOUNT: line.given.get("account"),
    SLURM_JOB_USER: username,
    SLURM_JOB_UID: `${uid}`,
    SLURM_JOB_GID: `${process.getgid?.() ?? gid}`,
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
