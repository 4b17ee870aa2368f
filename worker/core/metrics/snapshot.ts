/**
 * All measured metrics of one moment by their Mesos names, for `/metrics/snapshot` and GET_METRICS.
 * There may be very many tasks, so they are summed while the response is read.
 */

import { FLEETS_METRIC } from "../../protocol/fleets/fleets.ts";
import type * as master from "../../protocol/v1/master.ts";
import { double, object } from "../../protocol/wire/json-document.ts";
import { eachInSteps } from "../../std/each-in-steps.ts";
import type { Counters } from "../state/counters.ts";
import type { MasterState } from "../state/state.ts";
import { activeTaskMetrics, frameworkMetrics, TaskTally, taskMetrics } from "./frameworks.ts";
import { gauges, type Metrics, operationMetrics } from "./gauges.ts";
import { RoleSums } from "./roles.ts";

export interface Measured {
  readonly state: MasterState;
  /** The state as the caller sees it. Hidden frameworks and roles count only in the totals. */
  readonly seen?: MasterState;
  readonly nowMs: number;
  /** If absent, only gauges are reported. */
  readonly counters?: Counters;
  /** The shell's measurements of itself. */
  readonly shell?: Metrics;
}

interface Metric {
  readonly name: string;
  readonly value: number;
}

/** Yields where the reader may pause; returns the metrics sorted by name. */
export type Measuring = Generator<undefined, readonly Metric[]>;

/** Call between steps: captures the state now and sums it later. */
export function measure({ state, seen = state, nowMs, counters, shell }: Measured): Measuring {
  const metrics = new Map(Object.entries(gauges(state, nowMs)));
  const add = (some: Iterable<readonly [string, number]>, prefix = ""): void => {
    for (const [name, value] of some) metrics.set(`${prefix}${name}`, value);
  };
  add(counters?.master ?? [], "master/");
  add(Object.entries(operationMetrics(state, counters)), "master/");
  add(Object.entries(frameworkMetrics(seen, counters)));
  add(Object.entries(shell ?? {}));
  if (state.tables.fleet.size > 0) metrics.set(FLEETS_METRIC, state.tables.fleet.size);
  const frameworks = [...state.tables.framework.values()];
  const shown = seen.tables.framework.rows();
  const tasks = [...state.tables.task.values()];
  const roles = new RoleSums(state, seen);
  return addUp();

  function* addUp(): Measuring {
    const tally = new TaskTally();
    yield* eachInSteps(tasks, (task) => tally.add(task));
    yield* roles.addUp();
    add(Object.entries(taskMetrics(frameworks, tally)));
    add(Object.entries(activeTaskMetrics(shown, tally)));
    add(Object.entries(roles.metrics()));
    return [...metrics]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, value]) => ({ name, value }));
  }
}

/** `/metrics/snapshot` */
export function metricsText(metrics: readonly Metric[]): string {
  return object(Object.fromEntries(metrics.map(({ name, value }) => [name, double(value)])));
}

export function metricsResponse(metrics: readonly Metric[]): master.Response {
  return { type: "GET_METRICS", get_metrics: { metrics } };
}

/** Measures without pausing. */
export function metricsOf(measured: Measured): readonly Metric[] {
  const measuring = measure(measured);
  for (;;) {
    const { done, value } = measuring.next();
    if (done === true) return value;
  }
}
