/** What squeue, sacct and scontrol can show about a job. */

import { resolve } from "node:path";
import { KNOWN } from "../../../../worker/protocol/known-messages.ts";
import { PRIORITY_MAX } from "../../../../worker/protocol/runs/runs.ts";
import { type Field, fieldsOf, type Table } from "./columns.ts";
import { type JobRow, totalUse } from "./job-details.ts";
import { EXIT_NOT_STARTED } from "./job-scripts.ts";
import {
  accountOf,
  identityOf,
  idOf,
  type Job,
  nameOf,
  nodeOfTask,
  partitionOf,
  qosOf,
  rawIdOf,
  STATE_CODES,
  userOf,
} from "./jobs.ts";
import type { Style } from "./style.ts";
import { CLUSTER_NAME } from "./tool.ts";
import { indexesText } from "./values.ts";

/** In sacct, the line of a step leaves these empty. */
const OF_JOB_ONLY =
  /^(?:User|UID|Group|GID|Partition|Priority|QOS|Reason|Req(?:Mem|TRES)|Res|Timelimit|Work|Derived)/;

/** The fields of squeue for which there is no value, with what Slurm shows if it has none. */
const PLACEHOLDERS = {
  "admin_comment system_comment BurstBuffer BurstBufferState Container Licenses%W": "(null)",
  "ClusterFeature=CLUSTER_FEATURES MCSLabel Network Prefer Reservation%v AllocNodes": "(null)",
  "SchedNodes%Y=SCHEDNODES tres-per-step ResvPort=PORTS": "(null)",
  "CoreSpec%X Deadline HetJobID HetJobIDSet=HET_JOB_ID_SET HetJobOffset LastSchedEval": "N/A",
  "NTPerCore=NTASKS_PER_CORE NTPerSocket=NTASKS_PER_SOCKET PreemptTime ResizeTime": "N/A",
  "cpus-per-tres mem-per-tres tres-bind tres-freq tres-per-job tres-per-socket": "N/A",
  "tres-per-task CPUFreq=CPU_FREQ": "N/A",
  "Origin OriginRaw SiblingsActive=ACTIVE_SIBLINGS SiblingsActiveRaw=ACTIVE_SIBLINGS_RAW": "NA",
  // The misspelled header is Slurm's.
  "SiblingsViable=VIABLE_SIBLINGS SiblingsViableRaw=VIALBLE_SIBLINGS_RAW": "NA",
  "AllocSID AssocID BoardsPerNode Contiguous%O Reboot ReqSwitch SPerBoard=SOCKETS_PER_BOARD": "0",
  "NTPerBoard=NTASKS_PER_BOARD NTPerNode=NTASKS_PER_NODE": "0",
  "Cores%I=CORES_PER_SOCKET Sockets%H=SOCKETS_PER_NODE Threads%J=THREADS_PER_CORE": "*",
  "SCT%z=S:C:T": "*:*:*",
  "OverSubscribe%h": "OK",
  "SelectJobInfo%s=": "",
  Profile: "NotSet",
};

/** squeue's fields. scontrol has the same in another style. */
export function queueFields(style: Style): readonly Field<JobRow>[] {
  const ofRun: Table<JobRow> = {
    "JobArrayID%i=JOBID StepID=STEPID": (job) => idOf(job) + stepSuffix(job),
    "JobID|JobIDRaw%A=JOBID": rawIdOf,
    "ArrayJobID%F": ({ run }) => run.number,
    "ArrayTaskID%K": ({ indexes }) => indexesText(indexes) || "N/A",
    "State%T StepState=STATE": ({ state }) => state,
    "StateCompact%t=ST@2": ({ state }) => STATE_CODES[state],
    "PriorityLong%Q=PRIORITY": priorityOf,
    "Priority%p": (job) => ((priorityOf(job) + PRIORITY_MAX) / (2 * PRIORITY_MAX)).toFixed(14),
    "Nice%y": (job) => -priorityOf(job),
    "MinMemory|ReqMem%m": ({ labels }) => labels.mem && style.size(Number(labels.mem), "M"),
    "MinCpus%c": (job) => job.labels.cpus && cpusOf(job) / nodeCountOf(job),
    "cpus-per-task": ({ labels }) => labels.taskCpus ?? 1,
    "tres-per-node%b": ({ labels }) => (labels.gpus ? `gpu:${labels.gpus}` : "N/A"),
    "tres-alloc": (job) => resourcesText(job, style, "cpu mem node billing gres/gpu"),
    BatchFlag: ({ labels }) => (labels.output ? 1 : 0),
    "Command%o": ({ labels }) => labels.command,
    "ReqNodes%n": ({ labels }) => labels.nodelist ?? "",
    "ExcNodes%x": ({ labels }) => labels.exclude ?? "",
    Requeue: ({ labels }) => (labels.output && !labels.noRequeue ? 1 : 0),
    "MinTmpDisk%d": ({ labels }) => (labels.tmp ? style.size(Number(labels.tmp), "M") : 0),
    STDIN: (job) => pathOf(job, job.labels.input ?? "/dev/null"),
    STDOUT: (job) => pathOf(job, job.labels.output),
    STDERR: (job) => pathOf(job, job.labels.error ?? job.labels.output),
    "DelayBoot MinTime=TIME_MIN Wait4Switch=WAIT4SWITCH": style.duration(0),
  };
  const ofTasks: Table<JobRow> = {
    "NodeList%N=NODELIST Nodes=NODELIST": nodesOf,
    "BatchHost%B=EXEC_HOST": (job) => nodesOf(job).split(",")[0] || "n/a",
    exit_code: exitCodeText,
    // As wait(2) reports it.
    DerivedEC: (job) => exitOf(job).code * 256 + exitOf(job).signal,
    "Restarts|RestartCnt=RESTART_COUNT@8": ({ attempts }) => attempts.length,
    "EndTime|End%e@19": (job) => style.time(endMs(job) ?? dueMs(job)),
    "TimeLeft%L": (job) => style.duration(secondsLeft(job, style)),
    PendingTime: (job) => secondsBetween(Date.parse(job.run.created), startMs(job) ?? style.nowMs),
  };
  const start = (job: JobRow) => style.time(startMs(job) ?? job.expectedStartMs);
  return [
    ...fieldsOf({ ...ofRun, ...PLACEHOLDERS }, "(null)"),
    ...fieldsOf(ofTasks, "(null)", "tasks"),
    ...fieldsOf({ "ReasonList%R=NODELIST(REASON)@20": placeText }, "(null)", "tasks", "fleets"),
    ...fieldsOf({ "StartTime|Start%S@19": start }, "", "tasks", "queue"),
    ...fieldsOf(
      { "Dependency%E": (job: JobRow) => job.awaited || undefined },
      "(null)",
      "dependencies",
    ),
    ...commonFields(style, "(null)"),
  ];
}

export function accountingFields(style: Style): readonly Field<JobRow>[] {
  const ofRun: Table<JobRow> = {
    "JobID@-12": (job) => idOf(job) + stepSuffix(job),
    "JobIDRaw@-12": (job) => rawIdOf(job) + stepSuffix(job),
    // Slurm's accounting has no state COMPLETING.
    State: ({ state }) => (state === "COMPLETING" ? "RUNNING" : state),
    Priority: priorityOf,
    "ReqNodes@8": nodeCountOf,
    AllocNodes: (job) => (job.state === "PENDING" ? 0 : nodeCountOf(job)),
    ReqMem: (job) => job.labels.mem && style.size(megabytesOf(job), "M"),
    ReqTRES: (job) => resourcesText(job, style),
    AllocTRES: (job) => (job.state === "PENDING" ? "" : resourcesText(job, style)),
    TimelimitRaw: ({ run }) => Math.ceil((run.timeLimitSeconds ?? 0) / 60) || "UNLIMITED",
    "AdminComment@15 AssocID@7 AveCPUFreq BlockID@16 ConsumedEnergy@14 ConsumedEnergyRaw@17": "",
    "Container@19 DBIndex@-10 Flags@19 Layout@9 McsLabel@12 QOSRAW@6 Reservation@20 WCKeyID": "",
    "ReservationId@8 SubmitLine@20 SystemComment@15 SystemCPU UserCPU AvePages AveVMSize": "",
    "AveDiskRead@14 MaxDiskRead@12 MaxDiskReadNode@15 MaxDiskReadTask@15 AveDiskWrite@14": "",
    "MaxDiskWrite@12 MaxDiskWriteNode@16 MaxDiskWriteTask@16 MaxPages@8 MaxPagesNode@12": "",
    "MaxPagesTask@14 MaxVMSize MaxVMSizeNode@14 MaxVMSizeTask@14 TRESUsageInMaxNode@18": "",
    "TRESUsageInMaxTask@18 TRESUsageInMinNode@18 TRESUsageInMinTask@18 TRESUsageOutAve@15": "",
    "TRESUsageOutMax@15 TRESUsageOutMaxNode@19 TRESUsageOutMaxTask@19 TRESUsageOutMin@15": "",
    "TRESUsageOutMinNode@19 TRESUsageOutMinTask@19 TRESUsageOutTot@15": "",
    "ReqCPUFreq ReqCPUFreqGov@13 ReqCPUFreqMax@13 ReqCPUFreqMin@13": "Unknown",
    Suspended: style.duration(0),
  };
  const waited = (job: Job) =>
    secondsBetween(eligibleMs(job), startMs(job) ?? endMs(job) ?? style.nowMs);
  const ofTasks: Table<JobRow> = {
    "NodeList@15": (job) => nodesOf(job) || "None assigned",
    "DerivedExitCode@15": exitCodeText,
    "Start|StartTime@19": (job) => style.time(startMs(job)),
    "End|EndTime@19": (job) => style.time(endMs(job)),
    CPUTime: (job) => job.labels.cpus && style.duration(elapsed(job, style) * cpusOf(job)),
    CPUTimeRAW: (job) => job.labels.cpus && elapsed(job, style) * cpusOf(job),
    Reserved: (job) => style.duration(waited(job)),
    ResvCPU: (job) => job.labels.cpus && style.duration(waited(job) * cpusOf(job)),
    ResvCPURAW: (job) => job.labels.cpus && waited(job) * cpusOf(job),
  };
  const fields = [
    ...fieldsOf(ofRun, ""),
    ...fieldsOf(ofTasks, "", "tasks"),
    ...usageFields(style),
    ...commonFields(style, "").filter(({ names }) => !/^(?:Max|Accrue|Step)/.test(`${names[0]}`)),
  ];
  return fields
    .map((field) => {
      if (!OF_JOB_ONLY.test(`${field.names[0]}`)) return field;
      return { ...field, value: (job: JobRow) => (job.step ? "" : field.value(job)) };
    })
    .sort((a, b) => (`${a.names[0]}`.toLowerCase() < `${b.names[0]}`.toLowerCase() ? -1 : 1));
}

function commonFields(style: Style, missing: string): readonly Field<JobRow>[] {
  const ofRun: Table<JobRow> = {
    "JobName|Name%j=NAME StepName=NAME": ({ run, step }) => step ?? nameOf(run),
    "User|UserName%u@9": ({ run }) => userOf(run),
    "UID|UserID%U@6": ({ run }) => identityOf("-u", userOf(run)),
    "GID|GroupID%G=GROUP@6": ({ run }) => identityOf("-g", userOf(run)),
    "Group|GroupName%g@9": ({ run }) => identityOf("-gn", userOf(run)),
    "Account%a": ({ run }) => accountOf(run) || undefined,
    "Partition%P": ({ labels, run }) => labels.partition ?? partitionOf(run),
    "QOS%q": ({ run }) => qosOf(run),
    "WCKey%w": ({ labels }) => labels.wckey,
    "Constraints|Feature%f=FEATURES@19": ({ labels }) => labels.constraint,
    Cluster: CLUSTER_NAME,
    "NNodes|NumNodes%D=NODES@8 MaxNodes": nodeCountOf,
    "AllocCPUS|NumCPUs%C=CPUS NCPUS=CPUS ReqCPUS=CPUS@8 MaxCPUs=MAX_CPUS": (it) => it.labels.cpus,
    "NTasks|NumTasks=TASKS@8": ({ labels }) => labels.tasks,
    "Timelimit%l=TIME_LIMIT": ({ run }) => style.duration(run.timeLimitSeconds),
    "Submit|SubmitTime%V=SUBMIT_TIME@19": ({ run }) => style.time(Date.parse(run.created)),
    "Eligible|EligibleTime=ELIGIBLE_TIME@19 AccrueTime": (job) => style.time(eligibleMs(job)),
    "WorkDir%Z@20": ({ labels }) => labels.workdir,
    "Comment%k@14": ({ labels }) => labels.comment,
  };
  const ofTasks: Table<JobRow> = {
    "ExitCode|exit_code@8": exitCodeText,
    "Elapsed|TimeUsed%M=TIME": (job) => style.duration(elapsed(job, style)),
    "ElapsedRaw=TIME": (job) => elapsed(job, style),
  };
  const reason = fieldsOf({ "Reason%r@22": reasonOf }, missing, "fleets");
  return [...fieldsOf(ofRun, missing), ...reason, ...fieldsOf(ofTasks, missing, "tasks")];
}

/** Agents measure all processes of a job on one node together, so a node counts as one task. */
function usageFields(style: Style): readonly Field<JobRow>[] {
  const size = (mb: number | undefined) => mb && style.size(Math.ceil(mb * 1_024) * 1_024, "");
  const cpu = (seconds: number) => style.duration(Math.floor(seconds));
  const ofNodes =
    (show: (use: NonNullable<ReturnType<typeof totalUse>>) => string | number | undefined) =>
    (job: JobRow) => {
      const use = job.hasStepLine ? undefined : totalUse(job);
      return use && show(use);
    };
  const both = (name: "sum" | "mean" | "least" | "most") =>
    ofNodes((use) => `cpu=${cpu(use.cpu[name])}${use.mem ? `,mem=${size(use.mem[name])}` : ""}`);
  const table: Table<JobRow> = {
    TotalCPU: (job) => cpuTimeText(job.tasks.length > 0 ? totalUse(job)?.cpu.sum : 0, style),
    MaxRSS: ofNodes(({ mem }) => size(mem?.most)),
    AveRSS: ofNodes(({ mem }) => size(mem?.mean)),
    MaxRSSNode: ofNodes(({ mem }) => mem?.mostOn),
    MaxRSSTask: ofNodes(({ mem }) => mem && 0),
    AveCPU: ofNodes((use) => cpu(use.cpu.mean)),
    MinCPU: ofNodes((use) => cpu(use.cpu.least)),
    MinCPUNode: ofNodes((use) => use.cpu.leastOn),
    MinCPUTask: ofNodes(() => 0),
    ...{ "TRESUsageInTot@14": both("sum"), "TRESUsageInAve@14": both("mean") },
    ...{ "TRESUsageInMin@14": both("least"), "TRESUsageInMax@14": both("most") },
  };
  return fieldsOf(table, "", "tasks", "usage");
}

/** Less than an hour is `MM:SS.mmm`. */
function cpuTimeText(seconds: number | undefined, style: Style): string | undefined {
  if (seconds === undefined) return undefined;
  if (seconds === 0 || seconds >= 3_600) return style.duration(Math.floor(seconds));
  return new Date(Math.round(seconds * 1_000)).toISOString().slice(14, 23);
}

const stepSuffix = ({ step }: JobRow): string => (step ? `.${step}` : "");
const priorityOf = ({ run }: Job): number => run.priority ?? 0;
export const nodeCountOf = ({ run }: Job): number => (run.gang ? run.instances : 1);
export const cpusOf = ({ labels }: Job): number => Number(labels.cpus);
export const megabytesOf = (job: Job): number => Number(job.labels.mem) * nodeCountOf(job);

function resourcesText(job: Job, style: Style, order = "billing cpu gres/gpu mem node"): string {
  const { cpus, mem, gpus } = job.labels;
  const amounts: Readonly<Record<string, string | number | undefined>> = {
    ...{ billing: cpus, cpu: cpus, mem: mem && style.size(megabytesOf(job), "M") },
    ...{ node: nodeCountOf(job), "gres/gpu": gpus && Number(gpus) * nodeCountOf(job) },
  };
  const names = order.split(" ").filter((name) => amounts[name]);
  return names.map((name) => `${name}=${amounts[name]}`).join();
}

function pathOf(job: Job, pattern: string | undefined): string | undefined {
  const { run, labels, indexes } = job;
  const values: Readonly<Record<string, string>> = {
    ...(indexes.length <= 1 && { j: rawIdOf(job), J: rawIdOf(job), a: `${indexes[0] ?? "%a"}` }),
    ...{ A: `${run.number}`, x: nameOf(run), u: userOf(run), "%": "%" },
  };
  const path = pattern?.replace(/%(.)/g, (all, it) => values[it] ?? all);
  return path && resolve(labels.workdir ?? "/", path);
}

function placeText(job: Job): string {
  return (reasonOf(job) === "None" && nodesOf(job)) || `(${reasonOf(job)})`;
}

function secondsBetween(fromMs: number | undefined, toMs: number): number {
  return Math.max(0, Math.floor((toMs - (fromMs ?? Infinity)) / 1_000));
}

/** In seconds. */
function elapsed(job: Job, { nowMs }: Style): number {
  return secondsBetween(startMs(job), endMs(job) ?? nowMs);
}

function secondsLeft(job: Job, style: Style): number | undefined {
  const limit = job.run.timeLimitSeconds;
  return limit && Math.max(0, limit - elapsed(job, style));
}

/** A run does not record when it was released, so afterwards this is the time of submission. */
function eligibleMs({ run, dependencies }: Job): number | undefined {
  return run.hold || dependencies[0] ? undefined : Date.parse(run.startAt ?? run.created);
}

export function startMs({ tasks: [task] }: Job): number | undefined {
  const time = task?.started ?? task?.ended;
  return time === undefined ? undefined : Date.parse(time);
}

export function endMs({ run, state, tasks: [task] }: Job): number | undefined {
  const time = task?.ended ?? run.ended;
  const isLive = state === "PENDING" || state === "RUNNING" || state === "COMPLETING";
  return time === undefined || isLive ? undefined : Date.parse(time);
}

function dueMs(job: Job): number | undefined {
  const [start, limit] = [startMs(job), job.run.timeLimitSeconds];
  return start && limit ? start + limit * 1_000 : undefined;
}

function nodesOf({ tasks }: Job): string {
  const inOrder = tasks.toSorted((a, b) => (a.instance ?? 0) - (b.instance ?? 0));
  return inOrder.map(nodeOfTask).join();
}

/** A task's exit code is 128 + the number of a signal, unless the message says that it exited. */
export function exitOf({ state, tasks: [task] }: Job): { code: number; signal: number } {
  const code = task?.exitCode ?? (state === "FAILED" ? 1 : 0);
  const isSignal = code > 128 && !task?.message?.includes(KNOWN.exited);
  return isSignal ? { code: 0, signal: code - 128 } : { code, signal: 0 };
}

function exitCodeText(job: Job): string {
  return `${exitOf(job).code}:${exitOf(job).signal}`;
}

function reasonOf(job: JobRow): string {
  const { run, labels, state, dependencies } = job;
  const [task] = job.tasks;
  if (state === "TIMEOUT") return "TimeLimit";
  if (state === "OUT_OF_MEMORY") return "OutOfMemory";
  if (state === "NODE_FAIL") return "NodeDown";
  if (state === "FAILED") {
    const hasRun = task?.exitCode !== undefined && task.exitCode !== EXIT_NOT_STARTED;
    return hasRun ? "NonZeroExitCode" : "JobLaunchFailure";
  }
  if (state !== "PENDING") return "None";
  if (run.hold) return "JobHeldUser";
  if (run.held) return "JobHeldAdmin";
  if (dependencies.length > 0) return "Dependency";
  if (run.startAt) return "BeginTime";
  const parallel = Number(labels.array?.split("%")[1]);
  if (run.counts.RUNNING >= parallel) return "JobArrayTaskLimit";
  return job.isPoweringUp ? "PowerUpNode" : "Resources";
}
