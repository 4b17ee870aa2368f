/** What the agents' readings say about a pool: its demand, its CPU use, and who is busy. */

import type { Gauge } from "../../../../protocol/rimrock/checks.ts";
import type { RunSpec } from "../../../../protocol/services/run-spec.ts";
import { GAUGES_PER_TASK } from "../../../../protocol/task-checks.ts";
import { isSameJson } from "../../../../std/plain-json.ts";
import { busyGauge, cpuGauge, hasCustomExecutor } from "../../model/pool.ts";
import { isRunning, isServing } from "../rows/instance-facts.ts";
import type { Demand, DemandSource, InstanceRow, Reading, TargetRow, Task } from "../rows.ts";
import { definitionAt, instancesOfService, ownedOf, rowsOf } from "../selectors.ts";
import type { State } from "../state.ts";

/** The service may be a pool itself, with two gauges of its own. */
const POOLS_PER_SOURCE = GAUGES_PER_TASK - 2;
/** Requests without an answer, after which an agent is reported as too old. */
const UNANSWERED_MAX = 3;
/** As for `test`: 0 is busy, 1 is idle, and any other code is a failure. */
const IDLE_CODE = 1;

/** The pools whose demand commands a service is asked to run, oldest first. */
export function poolsFedBy(state: State, sourceId: string): readonly TargetRow[] {
  return rowsOf(state.targets, state.index.poolsOfSource.get(sourceId));
}

/** The instance that runs the demand commands: the oldest that is ready, or else has been. */
export function measuringInstance(instances: readonly InstanceRow[]): InstanceRow | undefined {
  return instances.find(isServing) ?? instances.find(hasWarmedUp);
}

/** It may fail its checks by now, as an overloaded server does. */
function hasWarmedUp(instance: InstanceRow): boolean {
  return instance.launch?.isProved === true && isRunning(instance);
}

/** Why the instance must not or cannot run the pool's demand command. */
export function sourceProblem(
  state: State,
  instance: InstanceRow,
  { poolId, source }: { readonly poolId: string; readonly source: DemandSource },
): string | undefined {
  const launched = definitionAt(state, instance.serviceId, instance.version);
  if (!isSameJson(ownedOf(launched), source.grant)) {
    return (
      `the owner, team or Unix user of ${source.id} has changed since ${poolId} was deployed; ` +
      `deploy ${poolId} again to authorize the command`
    );
  }
  if (hasCustomExecutor(launched.spec)) return `${source.id} has a custom executor`;
  const place = poolsFedBy(state, source.id).findIndex(({ id }) => id === poolId);
  return place < POOLS_PER_SOURCE
    ? undefined
    : `${source.id} already runs the demand commands of ${POOLS_PER_SOURCE} services`;
}

/** Has neither a value nor a problem while the first reading is on its way. */
export function measuredDemand(state: State, poolId: string, source: DemandSource): Demand {
  const instance = measuringInstance(instancesOfService(state, source.id));
  if (instance === undefined)
    return { problem: `${source.id} has no ready instance`, isAway: true };
  const [task] = instance.launch?.tasks ?? [];
  const problem = sourceProblem(state, instance, { poolId, source });
  if (problem !== undefined) return { problem };
  const denial = task?.rights?.answers.find(({ name }) => name === source.gauge.name)?.denial;
  if (denial !== undefined) return { problem: denial };
  const reading = readingOf(task, source.gauge);
  if (reading?.value !== undefined) return { value: reading.value };
  return { problem: reading ? reading.failure : unansweredText(instance) };
}

export function unansweredText({ launch, site }: InstanceRow): string | undefined {
  if (!launch?.tasks.some(({ gaugeRequest }) => (gaugeRequest?.tries ?? 0) >= UNANSWERED_MAX))
    return undefined;
  return `agent ${site?.hostname} does not respond, or is too old for autoscaling (see: rimrock agent upgrade)`;
}

/** The CPUs that an instance uses. Undefined until it has been ready and fully measured. */
export function usedCpus(gauge: Gauge, instance: InstanceRow): number | undefined {
  if (!hasWarmedUp(instance)) return undefined;
  let sum = 0;
  for (const task of instance.launch?.tasks ?? []) {
    const value = task.state === "TASK_RUNNING" ? readingOf(task, gauge)?.value : 0;
    if (value === undefined) return undefined;
    sum += value;
  }
  return sum;
}

/** Infinite unless the `busy` command last said that the instance is idle. */
export function idleSinceMs(gauge: Gauge, { launch }: InstanceRow): number {
  const reading = readingOf(launch?.tasks[0], gauge);
  return reading?.value === IDLE_CODE ? reading.sinceMs : Infinity;
}

/** By any `busy` command, also one that has been replaced since. */
export function wasLastSeenBusy({ launch }: InstanceRow): boolean {
  return (launch?.tasks[0]?.gauges?.readings ?? []).some(
    ({ name, value, failure }) =>
      name.startsWith("busy ") && (failure !== undefined || (value ?? IDLE_CODE) !== IDLE_CODE),
  );
}

/** Why the instance's own gauges have no usable reading. */
export function measuringProblem(spec: RunSpec, instance: InstanceRow): string | undefined {
  if (!isRunning(instance)) return undefined;
  const [busy, cpu] = [busyGauge(spec), cpuGauge(spec)].map(
    (gauge) => gauge && readingOf(instance.launch?.tasks[0], gauge),
  );
  const code = busy?.value ?? IDLE_CODE;
  if (code > IDLE_CODE) return `the busy command exited with code ${code} (0 is busy, 1 is idle)`;
  if (busy?.failure !== undefined) return `the busy command failed: ${busy.failure}`;
  return cpu?.failure ?? unansweredText(instance);
}

function readingOf(task: Task | undefined, gauge: Gauge): Reading | undefined {
  return task?.gauges?.readings.find(({ name }) => name === gauge.name);
}
