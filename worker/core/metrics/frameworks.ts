/**
 * Per-framework metrics, all shown from the start, and task counts by state. As in Mesos, a removed
 * framework keeps its metrics while it is listed as completed, or until the master restarts.
 */

import { enumRows } from "../../protocol/descriptors.ts";
import type { FrameworkId } from "../../protocol/ids.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { defined } from "../../std/assert.ts";
import { frameworkInfo, rolesOf } from "../facts/framework.ts";
import { shownState } from "../facts/task.ts";
import { type Counters, increment } from "../state/counters.ts";
import type { AnyFramework, CompletedFrameworkRow, FrameworkRow, TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Metrics } from "./gauges.ts";

const ACTIVE_STATES = [
  "TASK_STAGING",
  "TASK_STARTING",
  "TASK_RUNNING",
  "TASK_KILLING",
  "TASK_UNREACHABLE",
  "TASK_UNKNOWN",
] as const;

export const ENDS: readonly mesos.TaskState[] = [
  "TASK_DROPPED",
  "TASK_ERROR",
  "TASK_FAILED",
  "TASK_FINISHED",
  "TASK_GONE",
  "TASK_GONE_BY_OPERATOR",
  "TASK_KILLED",
  "TASK_LOST",
];

const COUNTERS: readonly string[] = [
  ...countersPerType("calls", "mesos.v1.scheduler.Call.Type"),
  ...countersPerType("events", "mesos.v1.scheduler.Event.Type"),
  ...countersPerType("operations", "mesos.v1.Offer.Operation.Type"),
  ...["sent", "accepted", "declined", "rescinded"].map((name) => `offers/${name}`),
  ...ENDS.map((state) => `tasks/terminal/${state.toLowerCase()}`),
];

/** The sum `kind`, and one counter for each value of the enum. */
function countersPerType(kind: string, enumName: string): readonly string[] {
  const types = Object.keys(defined(enumRows[enumName], `${enumName} is an enum`));
  const known = types.filter((type) => type !== "UNKNOWN");
  return [kind, ...known.map((type) => `${kind}/${type.toLowerCase()}`)];
}

/** Excludes active task counts. Without `counters`, only the gauges of live frameworks. */
export function frameworkMetrics(state: MasterState, counters: Counters | undefined): Metrics {
  const metrics: Record<string, number> = {};
  const add = (prefix: string, values: Metrics): void => {
    for (const [name, value] of Object.entries(values)) metrics[`${prefix}/${name}`] = value;
  };
  for (const row of state.tables.framework.values()) {
    add(frameworkPrefix(row), gaugesOf(row));
    if (counters !== undefined) add(frameworkPrefix(row), countersOf(counters, row.id));
  }
  for (const row of state.tables.completedFramework.values()) {
    if (counters === undefined || !counters.frameworks.has(row.id)) continue;
    add(frameworkPrefix(row), gaugesOfCompleted(row));
    add(frameworkPrefix(row), countersOf(counters, row.id));
  }
  return metrics;
}

/** Each framework's tasks by non-terminal state. */
export function activeTaskMetrics(frameworks: readonly FrameworkRow[], tally: TaskTally): Metrics {
  const metrics: Record<string, number> = {};
  for (const framework of frameworks) {
    const shown = tally.countsOf(framework);
    const prefix = frameworkPrefix(framework);
    for (const active of ACTIVE_STATES) {
      metrics[`${prefix}/${activeName(active)}`] = shown.get(active) ?? 0;
    }
  }
  return metrics;
}

/** "master/frameworks/<name>/<id>": names may hold anything, so they are percent-encoded. */
function frameworkPrefix(framework: AnyFramework): string {
  // Half a surrogate pair has no encoding.
  const name = frameworkInfo(framework).name.replace(/\p{Surrogate}/gu, "\ufffd");
  return `master/frameworks/${encodeURIComponent(name)}/${framework.id}`;
}

function gaugesOf(framework: FrameworkRow): Record<string, number> {
  const metrics: Record<string, number> = {
    subscribed: framework.connection.state === "CONNECTED" ? 1 : 0,
  };
  for (const role of framework.roles) {
    metrics[`roles/${role}/suppressed`] = framework.suppressedRoles.includes(role) ? 1 : 0;
  }
  return metrics;
}

/** The roles are those of its last FrameworkInfo. */
function gaugesOfCompleted(framework: CompletedFrameworkRow): Record<string, number> {
  const metrics: Record<string, number> = { subscribed: 0 };
  for (const role of rolesOf(frameworkInfo(framework))) metrics[`roles/${role}/suppressed`] = 0;
  for (const active of ACTIVE_STATES) metrics[activeName(active)] = 0;
  return metrics;
}

function activeName(state: mesos.TaskState): string {
  return `tasks/active/${state.toLowerCase()}`;
}

function countersOf(counters: Counters, frameworkId: string): Record<string, number> {
  const own = counters.frameworks.get(frameworkId);
  return Object.fromEntries(COUNTERS.map((name) => [name, own?.get(name) ?? 0]));
}

type StateCounts = ReadonlyMap<mesos.TaskState, number>;

export class TaskTally {
  readonly #counts = new Map<FrameworkId, Map<mesos.TaskState, number>>();

  add({ frameworkId, state }: TaskRow): void {
    const own = this.#counts.get(frameworkId);
    if (own === undefined) this.#counts.set(frameworkId, new Map([[state, 1]]));
    else increment(own, state, 1);
  }

  /** Counts by the state that the framework sees, which may be lost instead of unreachable. */
  countsOf(framework: FrameworkRow): StateCounts {
    const shown = new Map<mesos.TaskState, number>();
    for (const [state, n] of this.#counts.get(framework.id) ?? []) {
      increment(shown, shownState(framework, state), n);
    }
    return shown;
  }
}

/** `frameworks` must include every framework that has tasks. */
export function taskMetrics(frameworks: readonly FrameworkRow[], tally: TaskTally): Metrics {
  const sum = new Map<mesos.TaskState, number>();
  for (const framework of frameworks) {
    for (const [state, n] of tally.countsOf(framework)) increment(sum, state, n);
  }
  return {
    "master/tasks_staging": sum.get("TASK_STAGING") ?? 0,
    "master/tasks_starting": sum.get("TASK_STARTING") ?? 0,
    "master/tasks_running": sum.get("TASK_RUNNING") ?? 0,
    "master/tasks_killing": sum.get("TASK_KILLING") ?? 0,
    "master/tasks_unreachable": sum.get("TASK_UNREACHABLE") ?? 0,
  };
}
