/** `scancel` and `scontrol`. */

import { userInfo } from "node:os";
import { resolve } from "node:path";
import { RUN_INSTANCES_MAX } from "../../../../worker/protocol/runs.ts";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import { printable } from "../../toolkit/terminal/print.ts";
import { partitionLines } from "./cluster.ts";
import { fieldNamed } from "./columns.ts";
import { jobFields } from "./job-fields.ts";
import { KILL_WAIT_SECONDS } from "./job-scripts.ts";
import {
  findRuns,
  idOf,
  indexesOf,
  type Job,
  jobsOf,
  matches,
  nameOf,
  parseJobId,
  parseStates,
  userOf,
} from "./jobs.ts";
import { carrierOf, signalName } from "./signals.ts";
import { printLines, type Tool } from "./tool.ts";
import { expandHosts, splitList } from "./values.ts";

/** Ended runs are kept by count, not by age. Snakemake reads the last two. */
const CONFIG = {
  ClusterName: "rimrock",
  KillWait: `${KILL_WAIT_SECONDS} sec`,
  MaxArraySize: `${RUN_INSTANCES_MAX}`,
  MinJobAge: "300 sec",
};

export const scancel: Tool = {
  operands: "[JOB...]",
  syntax: {
    options:
      "name|n= user|u= me account|A= partition|p= state|t= signal|s= batch|b full|f quiet|Q clusters|M=",
  },
  async run(line, context) {
    const { given, items, operands } = line;
    const { runs: api } = context.operator;
    const ids = operands.length > 0 ? operands.flatMap(splitList).map(parseJobId) : undefined;
    if (
      !ids &&
      !["name", "user", "me", "account", "partition", "state"].some((it) => given.has(it))
    )
      fail("No job identification provided");
    if (!["all", "rimrock", undefined].includes(given.get("clusters")))
      fail("--clusters supports only 'all'; choose the cluster with RIMROCK_CONTEXT");
    const signal = signalName(given.get("signal") ?? "KILL");
    const targets = given.has("full")
      ? (["steps", "batch"] as const)
      : ([given.has("batch") ? "batch" : "steps"] as const);
    const carriers =
      signal === "KILL" ? undefined : targets.map((target) => carrierOf(target, signal));
    const states = parseStates(items("state"));
    const runs = (await findRuns(context, { ids, names: items("name"), isLive: true })).filter(
      (run) => matches(run, line) && (!given.has("me") || userOf(run) === userInfo().username),
    );
    if (carriers && ids && runs.length === 0) fail(`job ${operands.join(", ")} is not running`);
    for (const run of runs) {
      const isWhole =
        !states && (ids?.some((id) => id.number === `${run.number}` && !id.indexes) ?? true);
      const jobs = isWhole
        ? []
        : await jobsOf(context, [run], { ids, needsTasks: false, isExpanded: true });
      const live = carriers ? ["RUNNING"] : ["RUNNING", "PENDING"];
      const chosen = jobs.filter(
        ({ state }) => live.includes(state) && (states?.includes(state) ?? true),
      );
      for (const instance of isWhole ? [undefined] : instancesOf(chosen)) {
        if (carriers)
          for (const carrier of carriers) await api.signal(run.id, carrier, { instance });
        else await (instance ? api.killInstance(run.id, instance) : api.kill(run.id));
      }
    }
    return 0;
  },
};

/** The instance of each task of one array. Undefined stands for a whole run. */
function instancesOf(jobs: readonly Job[]): readonly (number | undefined)[] {
  const indexes = jobs[0] ? indexesOf(jobs[0].run) : [];
  const instances = new Map(indexes.map((index, at) => [index, at + 1]));
  return jobs.map(({ indexes: [index = -1] }) => instances.get(index));
}

export const scontrol: Tool = {
  operands: "show job|hostnames|partition|config [NAME] | requeue JOB",
  syntax: { options: "oneliner|o details|d" },
  async run({ given, operands }, context) {
    const [verb, ...rest] = operands;
    const [noun = "", name] = rest.flatMap((word) => word.split("="));
    const printRecords = (records: readonly (readonly string[])[]): number =>
      printLines(
        context,
        records.map((lines) =>
          given.has("oneliner") ? lines.join(" ") : `${lines.join("\n   ")}\n`,
        ),
      );
    if (verb === "requeue") {
      if (rest.length === 0) fail("specify a job: scontrol requeue JOB");
      for (const word of rest.flatMap(splitList)) await requeue(context, word);
      return 0;
    }
    if (verb === "show" && /^hostnames?$/.test(noun)) {
      const list = name ?? context.environment.SLURM_JOB_NODELIST ?? fail("host list is empty");
      return printLines(context, expandHosts(list));
    }
    if (verb === "show" && /^job(?:s|id)?$/i.test(noun))
      return printRecords((await jobsNamed(context, name)).map((job) => jobLines(job, context)));
    if (verb === "show" && /^partitions?$/.test(noun))
      return printRecords(await partitionLines(context, name));
    if (verb === "show" && noun === "config")
      return printLines(
        context,
        Object.entries(CONFIG).map(([key, value]) => `${key.padEnd(23)} = ${value}`),
      );
    return fail(`'${operands.slice(0, 2).join(" ")}' is not supported; use ${this.operands}`);
  },
};

async function jobsNamed(
  context: CommandContext,
  word: string | undefined,
): Promise<readonly Job[]> {
  const ids = word === undefined ? undefined : [parseJobId(word)];
  const runs = await findRuns(context, { ids, isLive: !ids });
  const jobs = await jobsOf(context, runs, { ids, needsTasks: true });
  return ids && jobs.length === 0 ? fail(`Invalid job id specified: ${word}`) : jobs;
}

async function requeue(context: CommandContext, word: string): Promise<void> {
  const jobs = await jobsNamed(context, word);
  const running = jobs.filter(({ state }) => state === "RUNNING");
  const [
    { run } = fail(
      `job ${word} is not running; to repeat a job that failed, use: rimrock runs retry ${parseJobId(word).number}`,
    ),
  ] = running;
  const { definition } = await context.operator.runs.get(run.id);
  if (definition?.requeue === false) fail(`job ${word} was submitted with --no-requeue`);
  for (const instance of instancesOf(running))
    await context.operator.runs.requeue(run.id, { instance });
}

function jobLines(job: Job, { operator }: CommandContext): readonly string[] {
  const { run, labels, indexes } = job;
  const nowMs = operator.clock.now();
  const [queue, accounting] = [
    jobFields({ isQueue: true, nowMs }),
    jobFields({ isQueue: false, nowMs }),
  ];
  const pairs = (keys: string): string =>
    keys.replace(/(\w+)(?:=(\w+))?/g, (_, key: string, name: string = key) => {
      const fields = /^(?:RunTime|TimeLimit)$/.test(key) ? accounting : queue;
      return `${key}=${fieldNamed(fields, name).value(job) || "(null)"}`;
    });
  const values: Readonly<Record<string, string>> = {
    ...(indexes.length <= 1 && { j: idOf(job), J: idOf(job), a: `${indexes[0] ?? "%a"}` }),
    ...{ A: `${run.number}`, x: nameOf(run), u: userOf(run), "%": "%" },
  };
  const path = (pattern: string | undefined): string =>
    pattern
      ? resolve(
          labels.workdir ?? "/",
          pattern.replace(/%(.)/g, (all, it) => values[it] ?? all),
        )
      : "(null)";
  return [
    pairs(`JobId ${indexes.length > 0 ? "ArrayJobId ArrayTaskId " : ""}JobName`),
    pairs("UserId=User Priority Account QOS"),
    pairs("JobState=State Reason"),
    pairs("Restarts ExitCode"),
    pairs("RunTime=Elapsed TimeLimit"),
    pairs("SubmitTime StartTime EndTime"),
    pairs("Partition NodeList"),
    pairs("NumNodes NumCPUs NumTasks MinMemoryNode=MinMemory"),
    pairs("WorkDir"),
    `StdErr=${path(labels.error ?? labels.output)}`,
    `StdOut=${path(labels.output)}`,
    ...(labels.comment ? [pairs("Comment")] : []),
    `RimrockRun=${run.id}`,
  ].map(printable);
}
