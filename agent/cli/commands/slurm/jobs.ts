/** Runs as Slurm's jobs: finding them by ID, and their states. */

import { spawnSync } from "node:child_process";
import { userInfo } from "node:os";
import { KNOWN } from "../../../../worker/protocol/known-messages.ts";
import type {
  Dependency,
  InstancePage,
  LaunchedTask,
  ListedRun,
  RunInstance,
} from "../../../../worker/protocol/runs/runs.ts";
import { ignoreErrors } from "../../../system/files.ts";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import { knownAgents } from "../../toolkit/lookup/known-agents.ts";
import type { Line } from "./arguments.ts";
import { ALL_PARTITION, type JobLabels, labelsOf, runNameOf } from "./labels.ts";
import { expandHosts, indexesText, parseIndexes } from "./values.ts";

export const PAGE = 1_000;
export const REQUESTS_AT_ONCE = 8;
export const DEFAULT_QOS = "normal";

export const STATE_CODES = {
  PENDING: "PD",
  RUNNING: "R",
  COMPLETING: "CG",
  COMPLETED: "CD",
  FAILED: "F",
  CANCELLED: "CA",
  TIMEOUT: "TO",
  OUT_OF_MEMORY: "OOM",
  NODE_FAIL: "NF",
  PREEMPTED: "PR",
  REQUEUED: "RQ",
} as const;
export type JobState = keyof typeof STATE_CODES;

/** A run, one task of an array, or the tasks of an array that have not started. */
export interface Job {
  readonly run: ListedRun;
  readonly labels: JobLabels;
  readonly state: JobState;
  /** Empty unless it is part of an array. */
  readonly indexes: readonly number[];
  /** The latest attempt: one task for each node, with the one that ended the job first. */
  readonly tasks: readonly LaunchedTask[];
  /** The tasks of each earlier attempt. */
  readonly attempts: readonly (readonly LaunchedTask[])[];
  /** What it still waits for. */
  readonly dependencies: readonly Dependency[];
  /** From 1, for one task of an array. */
  readonly instance?: number;
  /** Set if `tasks` were loaded. */
  readonly frameworkId?: string;
}

/** `7`, `7_3` or `7_[1-3]`. */
export interface JobId {
  readonly number: string;
  readonly indexes: ReadonlySet<number> | undefined;
}

export function parseJobId(text: string): JobId {
  const [, number, one, many = one] =
    /^(\d+)(?:_(?:(\d+)|\[([^%]+)(?:%\d+)?\]))?$/.exec(text) ?? [];
  if (number === undefined) fail(`Invalid job id ${text}; use a form such as 7, 7_3 or 7_[1-3]`);
  return { number, indexes: many === undefined ? undefined : new Set(parseIndexes(many)) };
}

export function idOf({ run, labels, indexes, tasks }: Job): string {
  if (indexes.length === 0) return `${run.number}`;
  if (indexes.length === 1 && (tasks.length > 0 || run.instances > 1))
    return `${run.number}_${indexes[0]}`;
  return `${run.number}_[${indexesText(indexes)}${/%\d+$/.exec(labels.array ?? "") ?? ""}]`;
}

/** The last task of an array has the run's number. Earlier releases reserved no others. */
export function rawIdOf(job: Job): string {
  const { run, instance = run.instances } = job;
  if (run.lastNumber === undefined) return idOf(job);
  return `${(run.number ?? 0) + (instance % run.instances)}`;
}

export function isNamedBy({ run, indexes }: Job, id: JobId): boolean {
  return idsIn(run, [id]).some((it) => !it.indexes || indexes.some((one) => it.indexes?.has(one)));
}

/** Those of `ids` that mean this run. The number of an array's task becomes a form like `7_3`. */
export function idsIn(run: ListedRun, ids: readonly JobId[]): readonly JobId[] {
  const { number: first = 0, lastNumber = first } = run;
  return ids.flatMap((id) => {
    const instance = Number(id.number) - first;
    if (instance === 0) return id.indexes && !isArray(run) ? [] : [id];
    if (id.indexes || instance < 0 || instance > lastNumber - first) return [];
    return [{ number: `${first}`, indexes: new Set(indexesOf(run).slice(instance - 1, instance)) }];
  });
}

export const nameOf = (run: ListedRun): string => labelsOf(run).name ?? run.name;
export const nodeOfTask = ({ host, agent }: LaunchedTask): string => host ?? agent.hostname;
export const userOf = (run: ListedRun): string => run.user ?? run.owner ?? "";
export const accountOf = ({ role }: ListedRun): string => (role === "*" ? "" : role);
export const qosOf = (run: ListedRun): string => labelsOf(run).qos ?? DEFAULT_QOS;
export const partitionOf = (run: ListedRun): string => labelsOf(run).partition ?? ALL_PARTITION;
/** Several only for a job that was submitted to several, and has not started. */
export const partitionsOfJob = ({ labels }: Job): readonly string[] =>
  (labels.partition ?? ALL_PARTITION).split(",");

const identities = new Map<string, string | undefined>();

/** What id(1) says about a user on this machine. A run stores only the name. */
export function identityOf(flag: "-u" | "-un" | "-g" | "-gn", user: string): string | undefined {
  const ask = () => spawnSync("id", [flag, "--", user], { encoding: "utf8" }).stdout?.trim();
  if (!identities.has(flag + user)) identities.set(flag + user, (user && ask()) || undefined);
  return identities.get(flag + user);
}

/** The array's indexes in the order of the run's instances. Empty for other runs. */
export function indexesOf(run: ListedRun): readonly number[] {
  if (!isArray(run)) return [];
  // Any client can set the label, and a wrong one must not spoil the lists of other users.
  const labeled = ignoreErrors(() => parseIndexes(labelsOf(run).array?.replace(/%.*/, "") ?? ""));
  return labeled?.length === run.instances ? labeled : parseIndexes(`1-${run.instances}`);
}

function isArray(run: ListedRun): boolean {
  return !run.gang && (run.instances > 1 || labelsOf(run).array !== undefined);
}

interface Search {
  readonly ids?: readonly JobId[];
  readonly names?: readonly string[];
  readonly isLive?: boolean;
}

/** Oldest first. With `names`, it may find more than those. */
export async function findRuns(
  { operator }: CommandContext,
  { ids, names, isLive }: Search,
): Promise<readonly ListedRun[]> {
  const numbers = ids && new Set(ids.map(({ number }) => number));
  const wanted = numbers ? [...numbers] : (names?.map(runNameOf) ?? []);
  const found = new Map<number, ListedRun>();
  for (const run of wanted.length > 0 && wanted.length <= REQUESTS_AT_ONCE ? wanted : [undefined]) {
    let cursor: string | undefined;
    do {
      const page = await operator.runs.list({
        ...(numbers && run ? { number: Number(run) } : { run }),
        state: isLive ? "live" : undefined,
        limit: PAGE,
        cursor,
      });
      for (const each of page.runs)
        if (each.number && (!ids || idsIn(each, ids).length > 0)) found.set(each.number, each);
      cursor = page.next;
    } while (cursor !== undefined);
  }
  return [...found].sort(([a], [b]) => a - b).map(([, run]) => run);
}

/** The values of a run for each selecting option. No job has a license or a reservation. */
const FILTERS = Object.entries<(run: ListedRun) => readonly (string | undefined)[]>({
  name: (run) => [nameOf(run)],
  "user users uid": (run) => [userOf(run)],
  "account accounts": (run) => [accountOf(run)],
  partition: (run) => partitionOf(run).split(","),
  qos: (run) => [qosOf(run)],
  "wckey wckeys": (run) => [labelsOf(run).wckey],
  "licenses reservation": () => [],
}).flatMap(([options, of]) => options.split(" ").map((option) => ({ option, of })));

export function matches(run: ListedRun, { given, items }: Line): boolean {
  if (given.has("me") && userOf(run) !== userInfo().username) return false;
  return FILTERS.every(({ option, of }) => {
    const named = (it: string) =>
      (/^u/.test(option) && /^\d+$/.test(it) && identityOf("-un", it)) || it;
    return items(option)?.some((it) => of(run).includes(named(it))) ?? true;
  });
}

/** Applies --partition, and --nodelist to jobs whose tasks are loaded. */
export function isOnNodes({ items }: Line): (job: Job) => boolean {
  const hosts = items("nodelist") && new Set(expandHosts(items("nodelist")?.join() ?? ""));
  return (job) =>
    (!hosts || job.tasks.some((it) => hosts.has(nodeOfTask(it)) || hosts.has(it.agent.hostname))) &&
    (items("partition")?.some((it) => partitionsOfJob(job).includes(it)) ?? true);
}

/** Reads the states of `--states`, by name or code. Undefined means all. */
export function parseStates(words: readonly string[] | undefined): readonly string[] | undefined {
  const upper = words?.map((word) => word.toUpperCase());
  if (upper?.includes("ALL")) return undefined;
  // No job is ever in these, but scripts ask for them.
  const never = `S SUSPENDED CF CONFIGURING BF BOOT_FAIL DL DEADLINE RS RESIZING RD RESV_DEL_HOLD RF
    REQUEUE_FED RH REQUEUE_HOLD RV REVOKED SI SIGNALING SE SPECIAL_EXIT SO STAGE_OUT ST STOPPED`;
  return upper?.map((word) => {
    const [state] =
      Object.entries(STATE_CODES).find((names) => names.some((it) => it === word)) ?? [];
    return (
      state ??
      (never.split(/\s+/).includes(word) ? word : fail(`Invalid job state specified: ${word}`))
    );
  });
}

interface Detail {
  /** Keeps only these tasks of arrays. */
  readonly ids?: readonly JobId[];
  /** Without it, `tasks` may be empty, which saves a request for each job. */
  readonly needsTasks: boolean;
  /** Gives each pending task of an array its own row. */
  readonly isExpanded?: boolean;
}

export async function jobsOf(
  context: CommandContext,
  runs: readonly ListedRun[],
  detail: Detail,
): Promise<readonly Job[]> {
  const jobs: (readonly Job[])[] = [];
  for (let at = 0; at < runs.length; at += REQUESTS_AT_ONCE) {
    const batch = runs.slice(at, at + REQUESTS_AT_ONCE);
    jobs.push(...(await Promise.all(batch.map((run) => jobsOfRun(context, run, detail)))));
  }
  return await withChosenPartitions(context, jobs.flat());
}

/** A run stores only the partitions that it may use. Its agent shows which one it got. */
async function withChosenPartitions(context: CommandContext, jobs: readonly Job[]) {
  const agentOf = (job: Job) =>
    job.state !== "PENDING" && partitionsOfJob(job).length > 1 ? job.tasks[0]?.agent : undefined;
  if (!jobs.some(agentOf)) return jobs;
  const agents = await knownAgents(context.operator);
  const partitions = new Map(agents.map(({ id, attributes }) => [id, attributes.partition]));
  return jobs.map((job) => {
    const partition = partitionsOfJob(job).find(
      (it) => it === partitions.get(agentOf(job)?.id ?? ""),
    );
    return partition ? { ...job, labels: { ...job.labels, partition } } : job;
  });
}

/** The jobs that `word` names, or without it all that have not ended. */
export async function jobsNamed(
  context: CommandContext,
  word: string | undefined,
): Promise<readonly Job[]> {
  const ids = word === undefined ? undefined : [parseJobId(word)];
  const runs = await findRuns(context, { ids, isLive: !ids });
  const jobs = await jobsOf(context, runs, { ids, needsTasks: true });
  return ids && jobs.length === 0 ? fail(`Invalid job id specified: ${word}`) : jobs;
}

async function jobsOfRun(context: CommandContext, run: ListedRun, detail: Detail): Promise<Job[]> {
  const indexes = indexesOf(run);
  const base = { run, labels: labelsOf(run), indexes: [], tasks: [], attempts: [] };
  const listed: readonly Dependency[] =
    run.dependencies ?? run.after?.map((id) => ({ run: id })) ?? [];
  const hasChosen = run.state !== "WAITING" && partitionOf(run).includes(",");
  const needsTasks = indexes.length > 0 || run.state === "FAILED" || hasChosen || detail.needsTasks;
  const { instances = [], frameworkId } = needsTasks ? await instancesOf(context, run) : {};
  const jobOf = (instances: readonly RunInstance[], state: string): Job => {
    const all = instances.flatMap(({ tasks }) => tasks);
    const cause = all.find(
      ({ reason, exitCode }) => reason !== "GANG_ENDED" && (reason ?? exitCode),
    );
    const tasks = cause ? [cause, ...all.filter((task) => task !== cause)] : all;
    const attempts = (instances[0]?.earlierTasks ?? []).map((_, at) =>
      instances.flatMap(({ earlierTasks }) => earlierTasks[at] ?? []),
    );
    // A task beyond the loaded pages has not been released yet.
    const awaited = indexes.length > 0 && instances[0] ? (instances[0].after ?? []) : run.after;
    const dependencies = listed.filter(
      (it) => state === "WAITING" && (!it.corresponding || awaited?.includes(it.run)),
    );
    const jobState = stateOf(state, tasks[0]);
    return { ...base, state: jobState, tasks, attempts, frameworkId, dependencies };
  };
  if (indexes.length === 0) return [jobOf(instances, run.state)];
  const asked = detail.ids && idsIn(run, detail.ids);
  const isStopped = run.state === "KILLING" || run.ended !== undefined;
  const jobs: Job[] = [];
  const unstarted = new Map<string, Job & { readonly indexes: number[] }>();
  for (const [at, index] of indexes.entries()) {
    if (asked?.every((id) => id.indexes?.has(index) === false)) continue;
    const instance = instances[at];
    const state = instance?.state ?? (isStopped ? "KILLED" : "WAITING");
    const job = jobOf(
      instance ? [instance] : [],
      isStopped && state === "RUNNING" ? "KILLING" : state,
    );
    const key = [job.state, ...job.dependencies.map((it) => it.run)].join();
    if (job.tasks.length > 0 || detail.isExpanded)
      jobs.push({ ...job, indexes: [index], instance: at + 1 });
    else if (!unstarted.get(key)?.indexes.push(index))
      unstarted.set(key, { ...job, indexes: [index] });
  }
  const folded = [...unstarted.values()].map(({ state, dependencies, indexes: own }) => {
    const instance = own.length === 1 ? indexes.indexOf(own[0] ?? 0) + 1 : undefined;
    return { ...base, state, dependencies, indexes: own, instance };
  });
  return [...jobs, ...folded];
}

/** Leaves out the end of a large array if nothing has happened there. */
async function instancesOf(
  { operator }: CommandContext,
  run: ListedRun,
): Promise<Partial<InstancePage>> {
  const instances: RunInstance[] = [];
  let killed = 0;
  for (let cursor: string | undefined; ;) {
    const page = await operator.runs.instances(run.id, { limit: PAGE, cursor });
    instances.push(...page.instances);
    killed += page.instances.filter(({ state }) => state === "KILLED").length;
    const isRestAlike = run.ended !== undefined || killed >= run.counts.KILLED;
    cursor = page.next;
    if (cursor === undefined || (instances.length >= page.started && isRestAlike))
      return { ...page, instances };
  }
}

/** `state`: of a run or an instance. */
function stateOf(state: string, task: LaunchedTask | undefined): JobState {
  if (state === "WAITING") return "PENDING";
  if (state === "RUNNING") return "RUNNING";
  if (state === "KILLING") return "COMPLETING";
  if (state === "FINISHED") return "COMPLETED";
  if (state === "TIMED_OUT" || task?.reason === "TIME_LIMIT") return "TIMEOUT";
  if (task?.reason === "PREEMPTED") return "PREEMPTED";
  if (state === "KILLED") return "CANCELLED";
  if (task?.message?.includes(KNOWN.outOfMemory)) return "OUT_OF_MEMORY";
  return /LOST|GONE|UNREACHABLE|UNKNOWN|DROPPED/.test(task?.state ?? "") ? "NODE_FAIL" : "FAILED";
}
