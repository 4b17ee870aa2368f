/** Compares what a service or run requests with its measured peaks, for the CLI and the web UI. */

import type { ListedTask } from "../protocol/records/lists.ts";
import { RUNS_FRAMEWORK } from "../protocol/runs/run-tasks.ts";
import type { Run } from "../protocol/runs/runs.ts";
import { SERVICES_FRAMEWORK, taskIdPrefixOf } from "../protocol/services/framework.ts";
import { SPARE_NAME } from "../resources/spare.ts";
import { groupsOf } from "../std/groups.ts";
import { HOUR_MS, MINUTE_MS } from "../std/periods.ts";
import { formatAmount, formatCount, formatResource, formatSpan } from "../std/readable.ts";
import { type Get, searchList } from "./get.ts";
import { type ServiceFilter, serviceLoads, unlessUnavailable } from "./idle-services.ts";

const KINDS = ["cpus", "mem"] as const;
type Kind = (typeof KINDS)[number];
type Size = { readonly [K in Kind]?: number | undefined };

/** Samples miss short spikes, so a suggestion leaves this much room above the peak. */
const HEADROOM = 1.3;
/** A suggestion is a multiple of this. */
const STEPS = { cpus: 0.1, mem: 32 };
/** A smaller saving is not worth a restart. */
const SHARE_MAX = 0.75;
const SERVICE_MEASURED_MS = HOUR_MS;
const RUN_MEASURED_MS = MINUTE_MS;
const TASKS_MAX = 1_000;
const SERVICES_ADVISED = 5;

const FIELDS = [
  "id",
  "name",
  "executor_id",
  "resources",
  "launched",
  "status",
  "used",
  "measured",
] as const;
export type SizedTask = Pick<ListedTask, (typeof FIELDS)[number]>;

/** For one kind of task: a service or run, or one task of a pod or group. Memory is in MB. */
export interface SizeAdvice {
  /** Its name within the pod or group. */
  readonly part?: string;
  readonly requested: Size;
  /** The highest of any task. */
  readonly peak: Size;
  readonly tasks: number;
  /** Of the task that was measured longest. */
  readonly measured_seconds: number;
  /** Only the resources that could be smaller. */
  readonly suggested: Size;
  /** Why the measurements do not support a suggestion. */
  readonly withheld?: string;
}

interface Evidence {
  readonly partOf: (task: SizedTask) => string;
  readonly leastMs: number;
  /** Why there is no suggestion, however long the tasks were measured. */
  readonly withheld?: string;
}

const TOO_MANY = `more than ${formatCount(TASKS_MAX, "task")} to compare`;

export async function adviseService(get: Get, id: string): Promise<readonly SizeAdvice[]> {
  const prefix = taskIdPrefixOf(id);
  const [live, ended] = await Promise.all([
    readTasks(get, { framework: SERVICES_FRAMEWORK, id_prefix: prefix, state: ["live"] }),
    readTasks(get, { framework: SERVICES_FRAMEWORK, id_prefix: prefix, state: ["ended"] }),
  ]);
  if (live === undefined || live.tasks.length === 0) return [];
  // An instance that ran out of memory has the peak that matters most.
  const names = new Set(live.tasks.map(({ name }) => name));
  const earlier = ended?.tasks.filter(({ name }) => names.has(name)) ?? [];
  return adviseSize([...live.tasks, ...earlier], {
    partOf: ({ name }) => name,
    leastMs: SERVICE_MEASURED_MS,
    withheld: live.next && TOO_MANY,
  });
}

export async function adviseRun(get: Get, run: Run): Promise<readonly SizeAdvice[]> {
  if (run.tasks.length === 0) return [];
  const page = await readTasks(get, { framework: RUNS_FRAMEWORK, id_prefix: run.id });
  return adviseSize(page?.tasks ?? [], {
    partOf: ({ id, executor_id }) => (executor_id ? id.slice(id.lastIndexOf(".") + 1) : ""),
    leastMs: RUN_MEASURED_MS,
    // A run that has not reached its end may not have reached its peak.
    withheld: run.state === "FINISHED" ? page?.next && TOO_MANY : "the run has not succeeded",
  });
}

/** The running services that could give back the most CPUs, with what they should request. */
export async function oversizedServices(
  get: Get,
  filter: ServiceFilter,
): Promise<readonly (SizeAdvice & { readonly service: string })[]> {
  const loads = (await serviceLoads(get, filter)).filter(({ used }) => used !== undefined);
  // A service that is idle now may have had a high peak, so more are checked than listed.
  const advised = loads.slice(0, 2 * SERVICES_ADVISED).map(async ({ service }) => {
    const parts = await adviseService(get, service);
    return parts.filter(suggestionText).map((it) => ({ service, ...it }));
  });
  return (await Promise.all(advised)).flat().slice(0, SERVICES_ADVISED);
}

function readTasks(
  get: Get,
  filter: { readonly framework: string; readonly id_prefix: string; readonly state?: string[] },
) {
  return unlessUnavailable(
    searchList(get, "tasks", { ...filter, sort: "-launched", limit: TASKS_MAX, fields: FIELDS }),
  );
}

/** `tasks`: the newest first. Of those with another request, only the peak of memory counts. */
export function adviseSize(tasks: readonly SizedTask[], evidence: Evidence): SizeAdvice[] {
  const parts = groupsOf(tasks, evidence.partOf);
  return parts.flatMap((all): SizeAdvice | [] => {
    const [newest] = all;
    if (newest === undefined) return [];
    const requested = requestOf(newest);
    const uses = all
      .filter((task) => KINDS.every((kind) => requestOf(task)[kind] === requested[kind]))
      .flatMap(useOf);
    const cpus = uses.filter((it) => it.cpus !== undefined);
    const mem = all.flatMap(useOf).filter((it) => it.mem !== undefined);
    const peak = { cpus: highest(cpus, "cpus"), mem: highest(mem, "mem") };
    if ((peak.cpus ?? peak.mem) === undefined) return [];
    const measuredMs = highest(uses, "ms") ?? 0;
    const isBrief = measuredMs < evidence.leastMs;
    const withheld =
      evidence.withheld ??
      (isBrief ? `measured for less than ${formatSpan(evidence.leastMs)}` : undefined);
    // A task on spare CPUs may have wanted more CPU time than it got.
    const mayHaveStarved = all.some(({ resources }) => resources[SPARE_NAME]);
    // An older agent reports no CPU peak, however long it has measured.
    const knowsCpus = !mayHaveStarved && (highest(cpus, "ms") ?? 0) >= evidence.leastMs;
    const suggest = (kind: Kind) => smallerRequest(kind, requested[kind], peak[kind]);
    return {
      part: parts.length > 1 ? evidence.partOf(newest) : undefined,
      requested,
      peak,
      tasks: uses.length,
      measured_seconds: Math.round(measuredMs / 1_000),
      suggested: withheld
        ? {}
        : { cpus: knowsCpus ? suggest("cpus") : undefined, mem: suggest("mem") },
      withheld,
    };
  });
}

function requestOf({ resources }: SizedTask): Size {
  return { cpus: resources.cpus ?? resources[SPARE_NAME], mem: resources.mem };
}

type Use = Size & { readonly ms: number };

function useOf({ launched, status, used, measured }: SizedTask): Use | [] {
  const totals = used ?? measured?.used;
  const ms = Date.parse((used ? status : measured)?.time ?? "") - Date.parse(launched ?? "");
  return totals ? { cpus: totals.cpu_peak, mem: totals.mem_peak, ms: ms || 0 } : [];
}

function highest(uses: readonly Use[] = [], field: keyof Use): number | undefined {
  return uses.length > 0 ? Math.max(...uses.map((it) => it[field] ?? 0)) : undefined;
}

function smallerRequest(kind: Kind, requested = 0, peak?: number): number | undefined {
  if (peak === undefined) return undefined;
  const steps = Math.max(1, Math.ceil((peak * HEADROOM) / STEPS[kind]));
  const amount = Math.round(steps * STEPS[kind] * 1_000) / 1_000;
  return amount <= requested * SHARE_MAX ? amount : undefined;
}

/** "0.02 of 4 cpus, 41 MB of 1 GB mem (2 tasks, 3 h)" */
export function peakText({ requested, peak, tasks, measured_seconds }: SizeAdvice): string {
  const amounts = KINDS.filter((kind) => peak[kind] !== undefined).map(
    (kind) => `${formatAmount(kind, peak[kind])} of ${formatResource(kind, requested[kind])}`,
  );
  const span = formatSpan(measured_seconds * 1_000);
  return `${amounts.join(", ")} (${formatCount(tasks, "task")}, ${span})`;
}

/** "cpus: 0.1, mem: 64", as in a definition. Empty if nothing could be smaller. */
export function suggestionText({ suggested }: SizeAdvice): string {
  return KINDS.flatMap((kind) => (suggested[kind] ? `${kind}: ${suggested[kind]}` : [])).join(", ");
}

/** Lines by label, for a list of facts. */
export function sizeFacts(parts: readonly SizeAdvice[]): Record<string, readonly string[]> {
  const lines = (text: (advice: SizeAdvice) => string | undefined) =>
    parts.flatMap((it) => (text(it) ? `${it.part ? `${it.part}: ` : ""}${text(it)}` : []));
  return {
    "peak use": lines(peakText),
    "suggested size": lines((it) => (it.withheld ? `none (${it.withheld})` : suggestionText(it))),
  };
}
