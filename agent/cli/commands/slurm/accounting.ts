/** `sacct` and `seff`. */

import { userInfo } from "node:os";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import { printable } from "../../toolkit/terminal/print.ts";
import type { Line } from "./arguments.ts";
import {
  accountingFormat,
  type Field,
  fieldLines,
  fieldNamed,
  fieldsOf,
  recordOf,
  tableLines,
} from "./columns.ts";
import { isStepAmong, type JobRow, stepOf, totalUse, withDetails } from "./job-details.ts";
import {
  accountingFields,
  cpusOf,
  endMs,
  exitOf,
  megabytesOf,
  nodeCountOf,
  queueFields,
  startMs,
} from "./job-fields.ts";
import {
  findRuns,
  idOf,
  isOnNodes,
  type Job,
  jobsNamed,
  jobsOf,
  matches,
  parseJobId,
  parseStates,
  userOf,
} from "./jobs.ts";
import { labelsOf } from "./labels.ts";
import { RECORD_FIELDS } from "./lists.ts";
import { numericStyle, type Style, styleOf } from "./style.ts";
import { printDocument, printLines, SCOPE_OPTIONS, type Tool, wantsDocument } from "./tool.ts";
import { invalid, parseTimeLimit, parseTimeMs, splitList, timeText } from "./values.ts";

const ACCOUNTING_FORMAT = "JobID JobName Partition Account AllocCPUS State ExitCode";
const LONG_FORMAT = `JobID JobIDRaw JobName Partition MaxVMSize MaxVMSizeNode MaxVMSizeTask AveVMSize
  MaxRSS MaxRSSNode MaxRSSTask AveRSS MaxPages MaxPagesNode MaxPagesTask AvePages MinCPU MinCPUNode
  MinCPUTask AveCPU NTasks AllocCPUS Elapsed State ExitCode AveCPUFreq ReqCPUFreqMin ReqCPUFreqMax
  ReqCPUFreqGov ReqMem ConsumedEnergy MaxDiskRead MaxDiskReadNode MaxDiskReadTask AveDiskRead
  MaxDiskWrite MaxDiskWriteNode MaxDiskWriteTask AveDiskWrite ReqTRES AllocTRES
  ${"Ave Max MaxNode MaxTask Min MinNode MinTask Tot".replace(/\w+/g, "TRESUsageIn$&")}
  ${"Max MaxNode MaxTask Ave Tot".replace(/\w+/g, "TRESUsageOut$&")}`;
const RECORD = `#job_id=JobIDRaw name account partition qos cluster user group nodes=NodeList constraints
  state.current=State state.reason #exit_code.return_code=Code #array.job_id=ArrayOnlyID
  #array.task_id=ArrayTaskID #allocation_nodes=NNodes #required.CPUs=ReqCPUS #required.memory=ReqMem
  #priority #time.submission=Submit #time.eligible #time.start #time.end #time.elapsed
  #time.limit=Minutes working_directory=WorkDir`;
/** Options that select by the value of one of these fields. */
const SELECTORS = {
  reason: "Reason",
  flags: "Flags",
  associations: "AssocID",
  group: "Group GID",
  gid: "Group GID",
};

export const sacct: Tool = {
  operands: "",
  syntax: {
    options: `jobs|j= name= user|u= uid= allusers|a accounts|A= partition|r= state|s=
      starttime|S= endtime|E= nodelist|N= qos|q= wckeys|W= constraints|C= reason|R= flags|F= group|g=
      gid= associations|x= nnodes|i= ncpus|I= timelimit-min|k= timelimit-max|K= completion|c
      duplicates|D truncate|T allocations|X array batch-script|B env-vars brief|b long|l delimiter=
      units= json yaml allclusters|L use-local-uid whole-hetjob? format|o= fields= helpformat|e
      noheader|n parsable|p parsable2|P noconvert ${SCOPE_OPTIONS}`,
    rejected: { "file|f=": "jobs are recorded in the cluster, not in a file" },
  },
  async run(line, context) {
    const { given, items, operands } = line;
    if (operands.length > 0) fail(`unexpected argument '${operands[0]}'; name jobs with -j`);
    const isDocument = wantsDocument(line);
    const nowMs = context.operator.clock.now();
    // With --truncate, a running job's time counts only until --endtime.
    const end = (given.has("truncate") && given.get("endtime")) || "now";
    const style = {
      ...(isDocument ? numericStyle(nowMs, "0") : styleOf(context, line, "long")),
      nowMs: Math.min(nowMs, parseTimeMs("endtime", end, nowMs)),
    };
    const own = accountingFields(style);
    if (given.has("helpformat")) return printLines(context, fieldLines(own));
    const fields = [...own, ...queueFields(style)];
    if (isDocument) {
      const more = [...RECORD_FIELDS, ...fieldsOf({ Code: (job: Job) => exitOf(job).code }, "")];
      const jobs = await accountedJobs(context, line, fields, true);
      return printDocument(context, line, {
        jobs: jobs.map(recordOf([...fields, ...more], RECORD)),
      });
    }
    const preset = [given.has("brief") && "JobID State ExitCode", given.has("long") && LONG_FORMAT];
    const usual = preset.find(Boolean) || (context.environment.SACCT_FORMAT ?? ACCOUNTING_FORMAT);
    const names = (items("format") ?? items("fields") ?? splitList(usual)).flatMap((name) =>
      /^all$/i.test(name) ? own.map(({ names }) => `${names[0]}`) : name,
    );
    const format = accountingFormat(fields, names, line);
    const needs = format.fields.flatMap((field) => field.needs);
    const words = splitList(items("jobs")?.join() ?? "");
    // Programs that ask only for a job's state expect one line, so a step's line needs a reason.
    const hasSteps =
      !given.has("allocations") && (needs.includes("usage") || /\./.test(`${words}`));
    const jobs = await accountedJobs(context, line, fields, hasSteps || needs.includes("tasks"));
    if (given.has("batch-script") || given.has("env-vars")) {
      // The cluster does not return a run's files. Slurm prints this if it has not stored them.
      const title = given.has("env-vars") ? "Environment used for" : "Batch Script for";
      return printLines(
        context,
        jobs.map((job) => `${title} ${idOf(job)}\n${"-".repeat(80)}\nNONE\n`),
      );
    }
    const detailed = await withDetails(context, jobs, needs);
    if (needs.includes("usage")) warnOfUnmeasured(context, detailed);
    const rows = detailed.flatMap((job) =>
      hasSteps && job.tasks.length > 0 ? [{ ...job, hasStepLine: true }, stepOf(job)] : job,
    );
    return printLines(context, tableLines(line, format, rows.filter(isStepAmong(words))));
  },
};

export const seff: Tool = {
  operands: "JOB",
  syntax: { options: "" },
  async run(line, context) {
    const [word = fail("specify a job: seff JOB"), extra] = line.operands;
    if (extra !== undefined) fail(`unexpected argument '${extra}'; name one job`);
    const style = styleOf(context, line, "long");
    const fields = accountingFields(style);
    const jobs = await withDetails(context, await jobsNamed(context, word), ["usage"]);
    const reports = jobs.map((job) =>
      efficiencyLines(job, fields, style).map(printable).join("\n"),
    );
    return printLines(context, [reports.join("\n\n")]);
  },
};

function efficiencyLines(job: JobRow, fields: readonly Field<JobRow>[], style: Style): string[] {
  const of = (name: string): string => fieldNamed(fields, name).value(job);
  const nodes = nodeCountOf(job);
  const lines = [
    `Job ID: ${of("JobIDRaw")}`,
    ...(job.indexes.length > 0 ? [`Array Job ID: ${of("JobID")}`] : []),
    `Cluster: ${of("Cluster")}`,
    `User/Group: ${of("User")}/${of("Group")}`,
    `State: ${of("State")}${endMs(job) ? ` (exit code ${exitOf(job).code})` : ""}`,
    ...(nodes > 1 ? [`Nodes: ${nodes}`] : []),
    `${nodes > 1 ? "Cores per node" : "Cores"}: ${cpusOf(job) / nodes || "unknown"}`,
  ];
  if (job.tasks.length === 0) return [...lines, "The job has not started, so it has used nothing."];
  const { cpu, mem } = totalUse(job) ?? {};
  const share = (used: number | undefined, whole: number, text: string): string =>
    used !== undefined && whole > 0
      ? `${((100 * used) / whole).toFixed(2)}% of ${text}`
      : "unknown";
  const size = (mb: number) =>
    mb < 1_024 ? `${mb.toFixed(2)} MB` : `${(mb / 1_024).toFixed(2)} GB`;
  // Whole seconds would make a short job look more efficient than is possible.
  const seconds = ((endMs(job) ?? style.nowMs) - (startMs(job) ?? style.nowMs)) / 1_000;
  return [
    ...lines,
    `CPU Utilized: ${cpu ? style.duration(Math.round(cpu.sum)) : "not measured"}`,
    `CPU Efficiency: ${share(cpu?.sum, seconds * cpusOf(job), `${of("CPUTime")} core-walltime`)}`,
    `Job Wall-clock time: ${of("Elapsed")}`,
    `Memory Utilized: ${mem ? size(mem.sum) : "not measured"}`,
    `Memory Efficiency: ${share(mem?.sum, megabytesOf(job), size(megabytesOf(job)))}`,
    ...(endMs(job) ? [] : ["The job is still running, and these figures may be minutes old."]),
  ];
}

function warnOfUnmeasured({ terminal }: CommandContext, jobs: readonly JobRow[]): void {
  const [first, ...others] = jobs.filter((job) => job.tasks.length > 0 && !totalUse(job)?.mem);
  if (first === undefined) return;
  const which = `job ${idOf(first)}${others.length > 0 ? ` and ${others.length} more` : ""}`;
  const why = endMs(first) ? "was not fully measured" : "has not been reported yet";
  terminal.err(`sacct: the usage of ${which} ${why}, so some fields are empty\n`);
}

async function accountedJobs(
  context: CommandContext,
  line: Line,
  fields: readonly Field<JobRow>[],
  showsTasks: boolean,
): Promise<readonly Job[]> {
  const { given, items } = line;
  const nowMs = context.operator.clock.now();
  const words = items("jobs") && splitList(items("jobs")?.join() ?? "");
  const ids = words?.map((word) => parseJobId(word.replace(/\.\w+$/, "")));
  const states = parseStates(items("state"));
  const start = given.get("starttime") ?? (ids ? "1970-01-01" : timeText(nowMs).slice(0, 10));
  const fromMs = parseTimeMs("starttime", start, nowMs);
  const end = given.get("endtime") ?? "now";
  // The cluster's clock may be ahead of this one.
  const untilMs = end === "now" ? Infinity : parseTimeMs("endtime", end, nowMs);
  const tests = [isOnNodes(line), ...selectorsOf(line, fields)];
  const isAnyUser = ids !== undefined || ["allusers", "user", "uid"].some((it) => given.has(it));
  const runs = (await findRuns(context, { ids, names: items("name") }))
    .filter((run) => matches(run, line) && (isAnyUser || userOf(run) === userInfo().username))
    .filter(
      ({ created, ended }) => Date.parse(created) <= untilMs && !(Date.parse(ended ?? "") < fromMs),
    );
  const needsTasks = showsTasks || given.has("nodelist") || given.has("duplicates");
  const clipped = (time: string | undefined) =>
    time && new Date(Math.min(Math.max(Date.parse(time), fromMs), untilMs)).toISOString();
  const truncated = (job: Job): Job => ({
    ...job,
    tasks: job.tasks.map((it) => ({
      ...it,
      started: clipped(it.started),
      ended: clipped(it.ended),
    })),
  });
  return (await jobsOf(context, runs, { ids, needsTasks, isExpanded: given.has("array") }))
    .flatMap((job) => (given.has("duplicates") ? [...earlierAttempts(job), job] : job))
    .filter((job) => (states?.includes(job.state) ?? true) && (endMs(job) ?? Infinity) >= fromMs)
    .filter((job) => tests.every((test) => test(job)))
    .map((job) => (given.has("truncate") ? truncated(job) : job));
}

function earlierAttempts(job: Job): readonly Job[] {
  // The job's labels have the partition of its latest attempt.
  const labels = labelsOf(job.run);
  return job.attempts.map((tasks) => ({ ...job, labels, state: "REQUEUED", tasks }));
}

function selectorsOf({ given, items }: Line, fields: readonly Field<JobRow>[]) {
  const tests: ((job: Job) => boolean)[] = [];
  for (const [option, names] of Object.entries(SELECTORS)) {
    const [wanted, among] = [items(option), names.split(" ").map((it) => fieldNamed(fields, it))];
    if (wanted) tests.push((job) => among.some(({ value }) => wanted.includes(value(job))));
  }
  for (const [option, of] of Object.entries({ nnodes: nodeCountOf, ncpus: cpusOf })) {
    const text = given.get(option);
    if (text === undefined) continue;
    const [, least, most = least] =
      /^(\d+)(?:-(\d+))?$/.exec(text) ?? invalid(option, text, "MIN[-MAX]");
    tests.push((job) => of(job) >= Number(least) && of(job) <= Number(most));
  }
  const [shortest, longest = shortest] = [given.get("timelimit-min"), given.get("timelimit-max")];
  if (shortest !== undefined) {
    const [least = Infinity, most = Infinity] = [shortest, `${longest}`].map(parseTimeLimit);
    tests.push(({ run: { timeLimitSeconds: it = Infinity } }) => it >= least && it <= most);
  }
  for (const feature of items("constraints") ?? [])
    tests.push(({ labels }) => labels.constraint?.split(/[&,]/).includes(feature) ?? false);
  if (given.has("completion")) tests.push((job) => endMs(job) !== undefined);
  return tests;
}
