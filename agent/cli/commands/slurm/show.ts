/** The verbs of `scontrol` that change nothing. */

import { RUN_INSTANCES_MAX } from "../../../../worker/protocol/runs/runs.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import { type Line, VERSION } from "./arguments.ts";
import { NO_RESERVATIONS, nodeFields, partitionsOf, RECORD_FIELDS } from "./cluster.ts";
import { fieldsOf, pairLines } from "./columns.ts";
import { type JobRow, stepOf, withDetails } from "./job-details.ts";
import { endMs, queueFields } from "./job-fields.ts";
import { KILL_WAIT_SECONDS } from "./job-scripts.ts";
import { identityOf, jobsNamed, userOf } from "./jobs.ts";
import { isForgotten, MIN_JOB_AGE_SECONDS } from "./lists.ts";
import { isNodeNamed } from "./power.ts";
import { styleOf } from "./style.ts";
import { CLUSTER_NAME, printLines, SCOPE_OPTIONS } from "./tool.ts";
import { expandHosts, indexesText } from "./values.ts";

export const SHOW_OPERANDS = "show job|node|partition|hostnames|hostlist|config [NAME] | ping";
export const SHOW_OPTIONS = `oneliner|o details|d all|a future|F quiet|Q ${SCOPE_OPTIONS}`;

/** Snakemake reads the last two. */
const CONFIG = {
  ClusterName: CLUSTER_NAME,
  KillWait: `${KILL_WAIT_SECONDS} sec`,
  MaxArraySize: `${RUN_INSTANCES_MAX}`,
  MinJobAge: `${MIN_JOB_AGE_SECONDS} sec`,
};
/** What Slurm says when it has none of these. */
const NONE: Readonly<Record<string, readonly string[]>> = {
  reservations: [NO_RESERVATIONS],
  licenses: ["No licenses configured in Slurm."],
  ...{ federation: [], burstbuffer: [], aliases: [], frontend: ["No nodes in the system"] },
};
const NOUNS =
  "jobs jobid nodes partitionname partitions config steps hostnames hostlist hostlistsorted";

const JOB = `UserId=UserWithID GroupId=GroupWithID
  Priority=PriorityLong Nice Account QOS
  JobState=State Reason Dependency
  Requeue Restarts BatchFlag Reboot ExitCode
  RunTime=Elapsed TimeLimit
  SubmitTime EligibleTime
  StartTime EndTime Deadline
  Partition
  ReqNodeList=ReqNodes ExcNodeList=ExcNodes
  NodeList
  BatchHost
  NumNodes NumCPUs NumTasks CPUs/Task=cpus-per-task
  TRES=tres-alloc
  MinCPUsNode=MinCpus MinMemoryNode=MinMemory MinTmpDiskNode=MinTmpDisk
  Features=Feature
  OverSubscribe Contiguous Licenses Network
  Command
  WorkDir
  StdErr
  StdIn
  StdOut`;
const STEP = `StepId UserId StartTime TimeLimit
  State Partition NodeList
  Nodes=NumNodes CPUs=NumCPUs Tasks=NumTasks Name`;
const NODE = `NodeName=NodeList CoresPerSocket=Cores
  CPUAlloc CPUEfctv=CPUs CPUTot=CPUs CPULoad=CPUsLoad
  AvailableFeatures=Features
  ActiveFeatures=Features
  Gres
  NodeAddr NodeHostName=NodeHost Version
  RealMemory=Memory AllocMem FreeMem Sockets
  State ThreadsPerCore=Threads TmpDisk=Disk Weight
  Partitions
  CfgTRES
  AllocTRES`;
const PARTITION = `PartitionName
  AllowGroups=All AllowAccounts=All AllowQos=All
  Default DefaultTime=None MaxNodes=MaxCPUsPerNode MaxTime=MaxCPUsPerNode MaxCPUsPerNode
  Nodes=NodeList
  State=Up TotalCPUs TotalNodes=Nodes`;

/** Returns the exit code, or undefined if the line asks for something else. */
export async function show(line: Line, context: CommandContext): Promise<number | undefined> {
  const [verb, ...rest] = line.operands;
  if (verb === "version") return printLines(context, [VERSION]);
  if (verb === "ping") return await ping(context);
  const [typed, name] = rest.flatMap((word) => word.split("="));
  if (verb !== "show" || !typed) return undefined;
  const nouns = [...NOUNS.split(" "), ...Object.keys(NONE)];
  const noun = nouns.find((it) => it.startsWith(typed.toLowerCase())) ?? "";
  const none = NONE[noun];
  if (none)
    return name && none.length > 0 ? fail(`${typed} ${name} not found`) : printLines(context, none);
  if (noun.startsWith("host")) {
    const hosts = expandHosts(
      name ?? context.environment.SLURM_JOB_NODELIST ?? fail("host list is empty"),
    );
    if (noun === "hostnames") return printLines(context, hosts);
    const inOrder = hosts.toSorted((a, b) => a.localeCompare(b, "en", { numeric: true }));
    return printLines(context, [hostsText(noun === "hostlist" ? hosts : inOrder)]);
  }
  if (noun === "config")
    return printLines(
      context,
      Object.entries(CONFIG).map(([key, value]) => `${key.padEnd(23)} = ${value}`),
    );
  if (noun === "") return undefined;
  const records = /^(?:job|step)/.test(noun) ? jobRecords : nodeRecords;
  const texts = (await records(context, line, noun, name)).map((lines) =>
    line.given.has("oneliner") ? lines.join(" ") : `${lines.join("\n   ")}\n`,
  );
  return printLines(context, texts);
}

async function ping(context: CommandContext): Promise<number> {
  const report = (state: string) =>
    printLines(context, [
      `Slurmctld(primary) at ${new URL(context.master.url).hostname} is ${state}`,
    ]);
  await context.operator.whoami().catch((error) => {
    if (SchedulerError.is(error) && (error.status ?? 500) >= 500) report("DOWN");
    throw error;
  });
  return report("UP");
}

async function jobRecords(context: CommandContext, line: Line, noun: string, word?: string) {
  const found = await jobsNamed(context, word?.replace(/\.\w+$/, ""));
  const known = found.filter((job) => !isForgotten(endMs(job), context));
  if (word !== undefined && known.length === 0)
    fail(`Invalid job id specified: ${word} has ended; use: sacct -j ${word}`);
  const jobs = await withDetails(context, known, ["queue", "dependencies", "fleets"]);
  const identity = (flag: "-u" | "-g" | "-gn", { run }: JobRow) => identityOf(flag, userOf(run));
  const table = {
    UserWithID: (job: JobRow) => `${userOf(job.run)}(${identity("-u", job) ?? "N/A"})`,
    GroupWithID: (job: JobRow) =>
      `${identity("-gn", job) ?? "N/A"}(${identity("-g", job) ?? "N/A"})`,
    RimrockRun: ({ run }: JobRow) => run.id,
  };
  const fields = [...queueFields(styleOf(context, line, "long")), ...fieldsOf(table, "")];
  if (noun === "steps")
    return jobs
      .filter(({ state }) => state === "RUNNING")
      .map(stepOf)
      .map(pairLines(fields, STEP));
  return jobs.map((job) => {
    const first = `JobId ${job.indexes.length > 0 ? "ArrayJobId ArrayTaskId " : ""}JobName`;
    return pairLines(
      fields,
      `${first}\n${JOB}${job.labels.comment ? "\nComment" : ""}\nRimrockRun`,
    )(job);
  });
}

async function nodeRecords(context: CommandContext, line: Line, noun: string, name?: string) {
  const fixed = fieldsOf({ All: "ALL", None: "NONE", Up: "UP" }, "");
  const fields = [...nodeFields(styleOf(context, line, "long")), ...RECORD_FIELDS, ...fixed];
  const partitions = await partitionsOf(context);
  if (noun !== "nodes") {
    const named = partitions.filter(({ partition }) => partition === (name ?? partition));
    return named.length > 0
      ? named.map(pairLines(fields, PARTITION))
      : fail(`Partition ${name} not found`);
  }
  const all = partitions[0]?.agents ?? [];
  const agents = (name === undefined ? undefined : expandHosts(name))?.flatMap((host) => {
    const named = all.filter((node) => isNodeNamed(node, host));
    return named.length > 0 ? named : fail(`Node ${host} not found`);
  });
  return (agents ?? all).map((agent) => {
    const template = agent.state === "ACTIVE" ? NODE : `${NODE}\nReason`;
    return pairLines(fields, template)({ partition: "", agents: [agent] });
  });
}

/** Joins neighbors that differ only in a final number, as in `n[01-03],login`. */
function hostsText(hosts: readonly string[]): string {
  const groups: { prefix: string; numbers: string[] }[] = [];
  for (const host of hosts) {
    const [, prefix = "", number] = /^(.*?)(\d{1,9})?$/s.exec(host) ?? [];
    const last = groups.at(-1);
    if (number && last?.prefix === prefix && last.numbers.length > 0) last.numbers.push(number);
    else groups.push({ prefix, numbers: number ? [number] : [] });
  }
  const texts = groups.map(({ prefix, numbers }) => {
    if (numbers.length < 2) return prefix + numbers.join();
    const width = numbers[0]?.length ?? 0;
    const padded = (number: string) => `${Number(number)}`.padStart(width, "0");
    const isUniform = numbers.every((number) => padded(number) === number);
    return `${prefix}[${isUniform ? indexesText(numbers.map(Number)).replace(/\d+/g, padded) : numbers}]`;
  });
  return texts.join();
}
