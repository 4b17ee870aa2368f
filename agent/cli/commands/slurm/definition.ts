/** Turns a job's options and script into a run. */

import { userInfo } from "node:os";
import { resolve } from "node:path";
import type { RunDefinition } from "../../../../worker/protocol/runs/runs.ts";
import { fail } from "../../toolkit/command.ts";
import type { Line } from "./arguments.ts";
import { JOB_FOLDER } from "./environment.ts";
import { agentRequests, filesOf, type Submission, type Surroundings } from "./job-files.ts";
import * as scripts from "./job-scripts.ts";
import {
  COMMENT_LENGTH,
  type JobLabels,
  runNameOf,
  SHOWN_OPTIONS,
  storedLabels,
} from "./labels.ts";
import { carrierOf } from "./signals.ts";
import {
  indexesText,
  invalid,
  parseBegin,
  parseCount,
  parseIndexes,
  parseMegabytes,
  parsePriority,
  parseTimeLimit,
} from "./values.ts";

/** After that, a job on a lost machine is requeued, or fails as NODE_FAIL. */
const UNREACHABLE_SECONDS = 120;

export function definitionOf(submission: Submission, around: Surroundings): RunDefinition {
  const { line, name, isBatch } = submission;
  const { given } = line;
  const { nodes, tasks, cpus, mem, gpus, gpuModel } = around.shape;
  const array = arrayOf(line);
  if (array && nodes > 1) fail("--array is not supported with several nodes; submit separate jobs");
  const defaultOutput = array ? "slurm-%A_%a.out" : "slurm-%j.out";
  const requeue =
    isBatch && [...given.keys()].findLast((it) => /requeue$/.test(it)) !== "no-requeue";
  const tmp = given.get("tmp");
  const [path] = line.operands;
  // A run's labels have 4 KB in all.
  const shown = (text: string | undefined) => text?.replace(/(?<=^.{200}).+/s, "...") || undefined;
  const labels: JobLabels = {
    ...Object.fromEntries(SHOWN_OPTIONS.map((option) => [option, shown(given.get(option))])),
    command: shown(path && isBatch ? resolve(path) : path),
    taskCpus: around.shape.taskCpus > 1 ? `${around.shape.taskCpus}` : undefined,
    tmp: tmp && `${parseMegabytes("tmp", tmp)}`,
    noRequeue: isBatch && !requeue ? "1" : undefined,
    name,
    partition: around.partitions.join(),
    workdir: resolve(given.get("chdir") ?? "."),
    output: isBatch ? given.get("output") || defaultOutput : undefined,
    error: isBatch ? given.get("error") || undefined : undefined,
    comment: given.get("comment")?.slice(0, COMMENT_LENGTH) || undefined,
    array: array && indexesText(array.indexes) + (array.parallel ? `%${array.parallel}` : ""),
    tasks: `${tasks}`,
    cpus: `${nodes * cpus}`,
    mem: `${mem}`,
    gpus: gpus > 0 ? `${gpus}` : undefined,
  };
  const time = given.get("time");
  const nice = given.get("nice");
  const begin = given.get("begin");
  return {
    name: runNameOf(name),
    role: given.get("account"),
    user: userInfo().username,
    command: ["/bin/sh", `${JOB_FOLDER}/job`, ...submission.scriptArguments],
    files: filesOf(submission, around, { labels, requeue, indexes: array?.indexes }),
    env: agentRequests(),
    labels: storedLabels(labels),
    cpus: around.shape.allocatedCpus,
    mem,
    ...(tmp !== undefined && { disk: parseMegabytes("tmp", tmp) }),
    ...(gpus > 0 && { gpus, gpuModel }),
    ...(nodes > 1 && { instances: nodes, gang: { perAgent: 1, launcher: true } }),
    ...(array && { each: array.indexes.map(String), parallel: array.parallel }),
    ...(around.after.length > 0 && { after: around.after }),
    ...(nice !== undefined && { priority: parsePriority(nice) }),
    ...(given.has("hold") && { hold: true }),
    ...(begin !== undefined && { startAt: parseBegin(begin, around.nowMs) }),
    ...around.selection,
    timeLimitSeconds: time === undefined ? undefined : parseTimeLimit(time),
    taskKillGracePeriodSeconds: scripts.KILL_WAIT_SECONDS,
    signal: warningOf(line),
    unreachableSeconds: UNREACHABLE_SECONDS,
    requeue,
    ...(requeue && { requeueExitCode: scripts.EXIT_REQUEUE }),
  };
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
