/** The verbs of `scontrol` that change nothing. */

import { resolve } from "node:path";
import { RUN_INSTANCES_MAX } from "../../../../worker/protocol/runs.ts";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import { printable } from "../../toolkit/terminal/print.ts";
import type { Line } from "./arguments.ts";
import { partitionLines } from "./cluster.ts";
import { fieldNamed } from "./columns.ts";
import { jobFields } from "./job-fields.ts";
import { KILL_WAIT_SECONDS } from "./job-scripts.ts";
import { idOf, type Job, jobsNamed, nameOf, userOf } from "./jobs.ts";
import { printLines } from "./tool.ts";
import { expandHosts } from "./values.ts";

export const SHOW_OPERANDS = "show job|hostnames|partition|config [NAME]";
export const SHOW_OPTIONS = "oneliner|o details|d";

/** Ended runs are kept by count, not by age. Snakemake reads the last two. */
const CONFIG = {
  ClusterName: "rimrock",
  KillWait: `${KILL_WAIT_SECONDS} sec`,
  MaxArraySize: `${RUN_INSTANCES_MAX}`,
  MinJobAge: "300 sec",
};

/** Returns the exit code, or undefined if the line asks for something else. */
export async function show(
  { given, operands }: Line,
  context: CommandContext,
): Promise<number | undefined> {
  const [verb, ...rest] = operands;
  const [noun = "", name] = rest.flatMap((word) => word.split("="));
  const printRecords = (records: readonly (readonly string[])[]): number =>
    printLines(
      context,
      records.map((lines) =>
        given.has("oneliner") ? lines.join(" ") : `${lines.join("\n   ")}\n`,
      ),
    );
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
  return undefined;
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
