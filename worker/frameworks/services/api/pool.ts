/** Shows the state of autoscaling, and takes a pushed demand. */

import { anyText, single } from "../../../api/parameters.ts";
import type { PoolStatus } from "../../../protocol/services/answers.ts";
import { defined } from "../../../std/assert.ts";
import { formatCount } from "../../../std/readable.ts";
import { parametersOf, required } from "../../route.ts";
import { cpuUseOf, demandFailureText } from "../core/autoscaling/pool.ts";
import { idleSinceMs, measuringProblem } from "../core/autoscaling/pool-readings.ts";
import { type Replicas, replicasOf } from "../core/lifecycle/replicas.ts";
import { isRunning, isServing } from "../core/rows/instance-facts.ts";
import type { State } from "../core/state.ts";
import { busyGauge, sourceIdOf } from "../model/pool.ts";
import { type Asking, accepted, serviceNamed } from "./asking.ts";

const demandNumber = single("a number of 0 or more", (text) =>
  /^\d+(\.\d+)?(e[+-]?\d+)?$/i.test(text) && Number(text) <= Number.MAX_SAFE_INTEGER
    ? Number(text)
    : undefined,
);

export function pushDemand(asking: Asking<"POST /services/demand">): PoolStatus {
  const { env: visit } = asking;
  const { id, demand } = parametersOf(asking, { id: anyText, demand: demandNumber });
  const serviceId = serviceNamed(visit, id).id;
  accepted(visit.command({ type: "PUSH_DEMAND", serviceId, demand: required(demand, "demand") }));
  return defined(poolStatus(visit.state(), serviceId, visit.nowMs()), "only a pool takes a demand");
}

/** Undefined unless the service is a pool. */
export function poolStatus(state: State, id: string, nowMs: number): PoolStatus | undefined {
  const { pool, count = 0 } = state.targets.get(id) ?? {};
  if (pool === undefined) return undefined;
  const replicas = replicasOf(state, id, nowMs);
  const { spec } = replicas.definition;
  const options = defined(spec.rimrock.pool, "a pool's target has a pool's definition");
  const { percent, instances } = cpuUseOf(state, replicas);
  const gauge = busyGauge(spec);
  const running = replicas.active.filter(isRunning);
  const { scaled } = pool;
  return {
    min: options.min,
    max: options.max,
    desired: count,
    demand: options.demand ? pool.measured?.value : pool.pushed,
    demand_from: sourceIdOf(spec),
    per_instance: options.perInstance,
    cpu_percent: instances > 0 ? Math.round(percent / instances) : undefined,
    cpu_target_percent: options.cpu?.targetPercent,
    busy: gauge && running.filter((it) => idleSinceMs(gauge, it) === Infinity).length,
    idle_seconds: options.idleSeconds,
    last_scaling: scaled && {
      at: new Date(scaled.atMs).toISOString(),
      from: scaled.from,
      to: scaled.to,
      reason: scaled.reason,
    },
  };
}

/** What keeps a pool from scaling. */
export function poolWarnings(state: State, id: string, nowMs: number): readonly string[] {
  const target = state.targets.get(id);
  if (!target?.pool?.isOn) return [];
  const replicas = replicasOf(state, id, nowMs);
  const { cpu, demand } = replicas.definition.spec.rimrock.pool ?? {};
  const warnings = target.pool.measured?.problem ? [demandFailureText(target.pool)] : [];
  warnings.push(...measuringWarnings(replicas));
  if (cpu && !demand && target.count === 0) {
    warnings.push(
      `CPU use cannot scale a service up from 0 instances. To start one, run: rimrock service demand ${id} 1`,
    );
  }
  return warnings;
}

/** A busy command often fails until its instance is ready, which matters only for scaling down. */
function measuringWarnings(replicas: Replicas): readonly string[] {
  const { target, definition, active, displaced, isUpdating } = replicas;
  // Updates and moves start extra instances on purpose.
  const surplus = isUpdating ? 0 : active.length - displaced.size - target.count;
  const measured = surplus > 0 ? active : active.filter(isServing);
  const problems = measured.flatMap((it) => measuringProblem(definition.spec, it) ?? []);
  const { length } = problems;
  if (length === 0) return [];
  const effect =
    surplus > 0
      ? `scale down ${formatCount(Math.min(length, surplus), "instance")}`
      : `tell whether ${formatCount(length, "instance")} ${length === 1 ? "is" : "are"} idle`;
  return [`Cannot ${effect}: ${problems[0]}.`];
}
