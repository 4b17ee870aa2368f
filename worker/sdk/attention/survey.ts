/** The few small reads behind the web UI's overview and `rimrock status`. */

import { isBuiltIn } from "../../protocol/access/built-in-principal.ts";
import { UPLOAD_METRICS } from "../../protocol/files/blobs.ts";
import { FLEETS_METRIC } from "../../protocol/fleets/fleets.ts";
import { jobOf } from "../../protocol/jobs/framework.ts";
import { FULL_DISKS_METRIC, LOST_FRAMEWORKS_METRIC } from "../../protocol/records/alerts.ts";
import type { Counts, ListedFramework, ListKind, ListPage } from "../../protocol/records/lists.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { runOf } from "../../protocol/runs/run-tasks.ts";
import { isBackupTask } from "../../protocol/services/backups.ts";
import { serviceOf } from "../../protocol/services/framework.ts";
import { formatCount } from "../../std/readable.ts";
import { type Clock, systemClock } from "../clock.ts";
import { SchedulerError } from "../error.ts";
import { type Get, searchList } from "../get.ts";
import { surveyAccess } from "./access.ts";
import {
  claimConcerns,
  type IdleCpus,
  shareConcerns,
  surveyClaims,
  surveyIdleCpus,
} from "./claims.ts";
import {
  agentConcerns,
  type Concern,
  type FaultyTask,
  frameworkConcerns,
  isRunning,
  libmesosConcerns,
  outboxConcerns,
  policyConcerns,
  roleConcerns,
  runConcerns,
  taskConcerns,
} from "./concerns.ts";
import { surveyDisks, uploadConcerns } from "./disks.ts";
import { afterFullDisk, limitConcerns, surveyMachineFaults } from "./faults.ts";
import { surveyFleets } from "./fleets.ts";
import { GPUS_ALLOCATED_METRIC, surveyGpus } from "./gpus.ts";
import { surveyJobs } from "./jobs.ts";
import { groupedBySecret } from "./missing-secrets.ts";
import { surveyRuns } from "./runs.ts";
import { surveyServices } from "./services.ts";

export interface Survey {
  /** Outages first, each after its cause, then failures, then what only waits. */
  readonly concerns: readonly Concern[];
  /** By state. Those of services and jobs are absent if they could not be counted. */
  readonly counts: { readonly [K in ListKind]: Counts } & {
    readonly [K in "services" | "jobs"]?: Counts | undefined;
  };
  /** How many of the DRAINED agents are off. */
  readonly agents_off?: number;
  /** The number of fleets. With one, a cluster needs no agent while it is idle. */
  readonly fleets?: number;
  /** The copies that moves, restores and renames have left. They use disk space. */
  readonly detached_volumes?: number;
  /** Set while a run or job waits, and services leave as many CPUs idle as it needs. */
  readonly idle_cpus?: IdleCpus;
  /** Sentences about what could not be checked. */
  readonly unchecked: readonly string[];
}

const FAILING_MS = 600_000;
/** Each explanation looks at every agent. */
const EXPLAINED = 2;
const FIELDS = ["id", "run", "name", "state", "framework", "agent", "status"] as const;
const METRICS = {
  prefix: ["history", "hooks", "tokens", "policy", "libmesos", "free_plan"]
    .map((it) => `rimrock/${it}/`)
    .concat(FULL_DISKS_METRIC, LOST_FRAMEWORKS_METRIC, UPLOAD_METRICS, GPUS_ALLOCATED_METRIC)
    .concat(FLEETS_METRIC)
    .join(),
};
const METRIC_CHECKS = [
  limitConcerns,
  outboxConcerns,
  uploadConcerns,
  policyConcerns,
  libmesosConcerns,
];

/** Shows which built-in frameworks may be read. */
export function liveFrameworks(get: Get): Promise<ListPage<"frameworks">> {
  return searchList(get, "frameworks", { state: ["live"], sort: "last_offer", limit: 300 });
}

/** `live`: for a caller whose own reads wait for the frameworks too. */
export async function survey(
  get: Get,
  clock: Clock = systemClock,
  live = liveFrameworks(get),
): Promise<Survey> {
  const unchecked: string[] = [];
  let isDiskFull = false;
  const note = (what: string) => (error: Error) => {
    if (codeOf(error) === "DAILY_LIMIT") throw error;
    isDiskFull ||= codeOf(error) === "DISK_FULL";
    return void unchecked.push(`Could not check ${what}: ${error.message}`);
  };
  const [tasks, agents, frameworks, roles, metrics, queue, faults = []] = await Promise.all([
    searchList(get, "tasks", { state: ["faulty"], sort: "-since", limit: 300, fields: FIELDS }),
    troubledAgents(get),
    live,
    get("GET /roles", {}),
    get("GET /metrics/snapshot", METRICS).catch(note("history and webhooks")),
    surveyClaims(get).catch(note("the queue of claims")),
    surveyMachineFaults(get).catch(note("the machines' faults")),
  ]);
  const [nowMs, claims] = [clock.now(), queue?.claims ?? []];
  const faulty = await currentFaults(get, tasks, nowMs);
  const [services, jobs, access = [], stuckRuns = [], machines = [], idle, lost = []] =
    await Promise.all([
      surveyServices(get, { frameworks, tasks: faulty, nowMs }).catch(note("services")),
      surveyJobs(get, frameworks).catch(note("jobs")),
      surveyAccess(get, metrics ?? {}, nowMs).catch(note("webhooks and tokens")),
      surveyRuns(get, frameworks, nowMs).catch(note("runs")),
      surveyMachines(get, { metrics: metrics ?? {}, clock, note }),
      surveyIdleCpus(get, claims).catch(note("idle CPUs")),
      lostFrameworks(get, metrics ?? {}).catch(note("removed frameworks")),
    ]);
  const explained = (concern: Concern, at: number) =>
    at < EXPLAINED ? withReason(get, concern, note("why a framework gets no offers")) : concern;
  const known = [...(services?.concerns ?? []), ...(jobs?.concerns ?? [])];
  const ended = faulty.filter((task) => !isRunning(task));
  const concerns = groupedBySecret([
    ...agentConcerns(agents.agents, agents.count).concat(faults, machines),
    ...known,
    ...frameworkConcerns(lost, nowMs),
    ...stuckRuns,
    ...runConcerns(ended, nowMs),
    ...shareConcerns(queue).concat(claimConcerns(claims, { known, nowMs })),
    ...taskConcerns(ofOtherFrameworks(faulty, frameworks)),
    ...METRIC_CHECKS.flatMap((of) => of(metrics ?? {})),
    ...access,
    ...(await Promise.all(liveFrameworkConcerns(frameworks, metrics, nowMs).map(explained))),
    ...roleConcerns(roles.roles),
  ]);
  const used = new Set(services?.agentIds);
  concerns.sort((a, b) => rankOf(a, used) - rankOf(b, used));
  return {
    concerns: isDiskFull || metrics?.[FULL_DISKS_METRIC] ? afterFullDisk(concerns) : concerns,
    unchecked,
    detached_volumes: services?.detachedVolumes,
    idle_cpus: idle,
    agents_off: agents.off,
    fleets: metrics?.[FLEETS_METRIC],
    counts: {
      services: services?.states,
      jobs: jobs?.states,
      tasks: tasks.states,
      agents: agents.states,
      frameworks: frameworks.states,
    },
  };
}

interface MachineSurvey {
  readonly metrics: Readonly<Record<string, number>>;
  readonly clock: Clock;
  readonly note: (what: string) => (error: Error) => undefined;
}

async function surveyMachines(
  get: Get,
  { metrics, clock, note }: MachineSurvey,
): Promise<Concern[]> {
  const found = await Promise.all([
    surveyFleets(get, metrics).catch(note("fleets")),
    surveyGpus(get, metrics).catch(note("GPUs")),
    surveyDisks(get, clock).catch(note("disks")),
  ]);
  return found.flatMap((concerns) => concerns ?? []);
}

function codeOf(error: Error): string | undefined {
  return SchedulerError.is(error) ? error.serverCode : undefined;
}

/** Machines that are off make no offers, and claims show what a built-in framework waits for. */
function liveFrameworkConcerns(
  { frameworks }: ListPage<"frameworks">,
  metrics: Readonly<Record<string, number>> | undefined,
  nowMs: number,
): readonly Concern[] {
  return frameworks.flatMap((it) =>
    frameworkConcerns([it], nowMs).filter(
      ({ kind }) => !(kind === "framework.starved" && metrics?.[FLEETS_METRIC] && isBuiltIn(it)),
    ),
  );
}

function ofOtherFrameworks(
  tasks: readonly FaultyTask[],
  live: ListPage<"frameworks">,
): FaultyTask[] {
  // What a removed framework's tasks did is history.
  const isCurrent = ({ framework }: FaultyTask): boolean =>
    live.next !== undefined || live.frameworks.some(({ id }) => id === framework.id);
  return tasks
    .filter((task) => !serviceOf(task) && !jobOf(task) && !runOf(task) && !isBackupTask(task.id))
    .filter((task) => isRunning(task) || isCurrent(task));
}

async function troubledAgents(get: Get): Promise<ListPage<"agents">> {
  const search = (...state: string[]) =>
    searchList(get, "agents", { state, sort: "since", limit: 3 });
  return await search("troubled").catch((error: unknown) => {
    // An earlier release does not have this group.
    if (SchedulerError.is(error) && error.status === 400) return search("faulty", "away");
    throw error;
  });
}

async function lostFrameworks(
  get: Get,
  metrics: Readonly<Record<string, number>>,
): Promise<readonly ListedFramework[]> {
  if (!metrics[LOST_FRAMEWORKS_METRIC]) return [];
  return (await searchList(get, "frameworks", { state: ["lost"], limit: 20 })).frameworks;
}

async function withReason(
  get: Get,
  concern: Concern,
  onError: (error: Error) => undefined,
): Promise<Concern> {
  if (concern.severity !== "waiting" || !("id" in concern.about)) return concern;
  const answer = await get("GET /why", { framework: concern.about.id }).catch(onError);
  return { ...concern, why: (answer && mainReason(answer)?.text) ?? concern.why };
}

/** The unhealthy tasks, and those of `page` that failed recently. */
async function currentFaults(
  get: Get,
  page: ListPage<"tasks", keyof FaultyTask>,
  nowMs: number,
): Promise<FaultyTask[]> {
  // An operator who removes an agent has solved a problem.
  const recent = page.tasks
    .filter((task) => !isRunning(task) && task.state !== "TASK_GONE_BY_OPERATOR")
    .filter(({ status }) => nowMs - Date.parse(status?.time ?? "") < FAILING_MS);
  // Newer failures may have pushed unhealthy tasks off the page.
  const { tasks } = page.next
    ? await searchList(get, "tasks", { state: ["running"], healthy: false, fields: FIELDS })
    : page;
  return [...recent, ...tasks.filter(isRunning)];
}

/** `used`: the agents of the failing services. A fault of one of those is the likely cause. */
function rankOf({ outage, severity, about }: Concern, used: ReadonlySet<string>): number {
  const isCause = about.kind === "agent" ? used.has(about.id) : about.kind === "agents";
  if (isCause && severity === "away" && used.size > 0) return -1;
  if (outage) return 0;
  return severity === "waiting" ? 2 : 1;
}

export function mainReason({
  standings = [],
  groups = [],
}: rimrock.WhyAnswer): rimrock.WhyGroup | undefined {
  const [widest] = groups.toSorted((a, b) => b.agent_count - a.agent_count);
  return (standings.every(({ problem }) => problem) && standings[0]?.problem) || widest;
}

export function verdictOf({ concerns: { length }, counts, fleets, unchecked }: Survey): string {
  if (length > 0) return `${formatCount(length, "problem needs", "problems need")} attention`;
  if (Object.keys(counts.agents).length === 0 && !fleets)
    return "No agent has joined the cluster yet";
  return unchecked.length > 0
    ? "No problems found, but some checks could not run"
    : "Nothing needs attention";
}
