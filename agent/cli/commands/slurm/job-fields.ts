/** What squeue, sacct and scontrol can show about a job. */

import type { Field } from "./columns.ts";
import { EXIT_NOT_STARTED } from "./job-scripts.ts";
import { accountOf, idOf, type Job, nameOf, partitionOf, STATE_CODES, userOf } from "./jobs.ts";
import { durationText, indexesText, timeText } from "./values.ts";

/** sacct spells some values differently from squeue and scontrol. */
export interface Style {
  readonly isQueue: boolean;
  readonly nowMs: number;
}

type Value = (job: Job, style: Style) => string | number | undefined;
type Entry = readonly [names: string, letter: string, header: string, width: number, value: Value];

const OF_RUN: readonly Entry[] = [
  ["JobID JobArrayID", "i", "JOBID", -12, idOf],
  ["JobIDRaw", "A", "JOBID", -12, idOf],
  ["ArrayJobID", "F", "ARRAY_JOB_ID", 10, ({ run }) => run.number],
  ["ArrayTaskID", "K", "ARRAY_TASK_ID", 10, ({ indexes }) => indexesText(indexes) || "N/A"],
  ["JobName Name", "j", "NAME", 10, ({ run }) => nameOf(run)],
  ["User UserName", "u", "USER", 9, ({ run }) => userOf(run)],
  ["Account", "a", "ACCOUNT", 10, ({ run }) => accountOf(run) || undefined],
  ["Partition", "P", "PARTITION", 10, ({ run }) => partitionOf(run)],
  ["QOS", "q", "QOS", 10, () => undefined],
  ["Priority PriorityLong", "Q", "PRIORITY", 10, ({ run }) => run.priority ?? 0],
  ["State", "T", "STATE", 10, stateText],
  ["StateCompact", "t", "ST", 2, ({ state }) => STATE_CODES[state]],
  ["NNodes NumNodes AllocNodes", "D", "NODES", 8, ({ run }) => (run.gang ? run.instances : 1)],
  ["AllocCPUS NCPUS NumCPUs ReqCPUS", "C", "CPUS", 10, ({ labels }) => labels.cpus],
  ["NTasks NumTasks", "", "TASKS", 8, ({ labels }) => labels.tasks],
  ["ReqMem MinMemory", "m", "MIN_MEMORY", 10, memoryText],
  ["tres-per-node", "b", "TRES_PER_NODE", 10, ({ labels }) => labels.gpus && `gpu:${labels.gpus}`],
  ["Timelimit", "l", "TIME_LIMIT", 10, ({ run }, style) => duration(run.timeLimitSeconds, style)],
  ["Submit SubmitTime", "V", "SUBMIT_TIME", 19, ({ run }) => timeText(Date.parse(run.created))],
  ["WorkDir", "Z", "WORK_DIR", 20, ({ labels }) => labels.workdir],
  ["Comment", "k", "COMMENT", 14, ({ labels }) => labels.comment],
  ["Reason", "r", "REASON", 22, reasonOf],
];

const OF_TASKS: readonly Entry[] = [
  [
    "NodeList",
    "N",
    "NODELIST",
    15,
    (job, it) => nodesOf(job) || (it.isQueue ? "" : "None assigned"),
  ],
  ["ReasonList", "R", "NODELIST(REASON)", 20, placeText],
  ["ExitCode exit_code", "", "EXIT_CODE", 8, exitCodeText],
  ["Restarts RestartCnt", "", "RESTART_COUNT", 8, ({ restarts }) => restarts],
  ["Start StartTime", "S", "START_TIME", 19, (job, style) => time(startMs(job), style)],
  ["End EndTime", "e", "END_TIME", 19, (job, it) => time(endMs(job) ?? dueMs(job, it), it)],
  ["Elapsed TimeUsed", "M", "TIME", 10, (job, style) => duration(elapsed(job, style), style)],
  ["ElapsedRaw", "", "TIME", 10, elapsed],
  ["TimeLeft", "L", "TIME_LEFT", 10, (job, style) => duration(left(job, style), style)],
];

export function jobFields(style: Style): readonly Field<Job>[] {
  return [...OF_RUN, ...OF_TASKS].map((entry) => {
    const [names, letter, header, width, of] = entry;
    const value = (job: Job): string => `${of(job, style) ?? (style.isQueue ? "(null)" : "")}`;
    const needsTasks = OF_TASKS.includes(entry);
    return { names, letter: letter || undefined, header, width, needsTasks, value };
  });
}

/** Slurm's accounting has no state COMPLETING. */
function stateText({ state }: Job, { isQueue }: Style): string {
  return state === "COMPLETING" && !isQueue ? "RUNNING" : state;
}

function placeText(job: Job): string {
  return (reasonOf(job) === "None" && nodesOf(job)) || `(${reasonOf(job)})`;
}

function duration(seconds: number | undefined, { isQueue }: Style): string {
  return seconds === undefined ? "UNLIMITED" : durationText(seconds, isQueue ? "short" : "long");
}

function time(ms: number | undefined, { isQueue }: Style): string {
  return ms === undefined ? (isQueue ? "N/A" : "Unknown") : timeText(ms);
}

/** In seconds. */
function elapsed(job: Job, { nowMs }: Style): number {
  return Math.max(0, Math.floor(((endMs(job) ?? nowMs) - (startMs(job) ?? Infinity)) / 1_000));
}

function left(job: Job, style: Style): number | undefined {
  const limit = job.run.timeLimitSeconds;
  return limit && Math.max(0, limit - elapsed(job, style));
}

function startMs({ tasks: [task] }: Job): number | undefined {
  const time = task?.started ?? task?.ended;
  return time === undefined ? undefined : Date.parse(time);
}

export function endMs({ run, state, tasks: [task] }: Job): number | undefined {
  const time = task?.ended ?? run.ended;
  const isLive = state === "PENDING" || state === "RUNNING" || state === "COMPLETING";
  return time === undefined || isLive ? undefined : Date.parse(time);
}

function dueMs(job: Job, { isQueue }: Style): number | undefined {
  const [start, limit] = [startMs(job), job.run.timeLimitSeconds];
  return isQueue && start && limit ? start + limit * 1_000 : undefined;
}

function nodesOf({ tasks }: Job): string {
  const inOrder = tasks.toSorted((a, b) => (a.instance ?? 0) - (b.instance ?? 0));
  return inOrder.map(({ agent }) => agent.hostname).join();
}

function memoryText({ labels: { mem } }: Job): string | undefined {
  return mem && (Number(mem) % 1_024 === 0 ? `${Number(mem) / 1_024}G` : `${mem}M`);
}

/** `CODE:SIGNAL`. A shell reports a signal as 128 + its number. */
function exitCodeText({ state, tasks: [task] }: Job): string {
  const code = task?.exitCode ?? (state === "FAILED" ? 1 : 0);
  return code > 128 && code < 160 ? `0:${code - 128}` : `${code}:0`;
}

function reasonOf({ run, labels, state, tasks: [task] }: Job): string {
  if (state === "TIMEOUT") return "TimeLimit";
  if (state === "OUT_OF_MEMORY") return "OutOfMemory";
  if (state === "NODE_FAIL") return "NodeDown";
  if (state === "FAILED") {
    const hasRun = task?.exitCode !== undefined && task.exitCode !== EXIT_NOT_STARTED;
    return hasRun ? "NonZeroExitCode" : "JobLaunchFailure";
  }
  if (state !== "PENDING") return "None";
  if (run.after?.length) return "Dependency";
  const parallel = Number(labels.array?.split("%")[1]);
  return run.counts.RUNNING >= parallel ? "JobArrayTaskLimit" : "Resources";
}
