/** The files that a job carries in its sandbox. */

import { hostname, userInfo } from "node:os";
import type { RunFile } from "../../../../worker/protocol/runs.ts";
import { shellQuoted } from "../../../../worker/std/shell-words.ts";
import type { Line } from "./arguments.ts";
import type { Submission, Surroundings } from "./definition.ts";
import { exportedVariables } from "./environment.ts";
import { cliLine } from "./install.ts";
import * as scripts from "./job-scripts.ts";
import type { JobLabels } from "./labels.ts";
import { shapeVariables } from "./shape.ts";
import { SRUN } from "./step-script.ts";
import { invalid } from "./values.ts";

const SHELL_NAME = /^[A-Za-z_]\w*$/;

interface Choices {
  readonly labels: JobLabels;
  readonly requeue: boolean;
  /** Of an array. */
  readonly indexes: readonly number[] | undefined;
}

/** The environment is a file too, because a definition is small, and shown to operators. */
export function filesOf(
  submission: Submission,
  { shape, environment }: Surroundings,
  { labels, requeue, indexes }: Choices,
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
    ...Object.entries(jobVariables(submission.line, labels, indexes)),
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
  // Which of several partitions a job gets is known only at its start.
  const partition = labels.partition?.includes(",")
    ? ' SLURM_JOB_PARTITION="$RIMROCK_ATTRIBUTE_PARTITION"'
    : "";
  const contents = {
    job: `export ${words(true)}${partition}\n${compact(scripts.WRAPPER)}`,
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

function jobVariables(
  line: Line,
  labels: JobLabels,
  indexes: Choices["indexes"],
): Record<string, string | undefined> {
  const { username, uid, gid } = userInfo();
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
