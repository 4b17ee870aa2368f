/** The field `rimrock.pool`: its schema, its rules, and the gauges that it asks agents for. */

import * as v from "valibot";
import type { Gauge } from "../../../protocol/rimrock/checks.ts";
import type { PoolOptions } from "../../../protocol/services/policies.ts";
import {
  executorSizesOf,
  instancesOf,
  isPod,
  type RunSpec,
  sizesOf,
} from "../../../protocol/services/run-spec.ts";
import { textHash } from "../../../std/text-hash.ts";
import type { Problems } from "../../task/refusal.ts";
import { amount, duration, fields, textUpTo, whole } from "../../task/schema.ts";
import { absoluteId, parentOf } from "./ids.ts";

/** Agents report CPU use in steps of this share of an instance's target. */
const CPU_STEP = 0.1;
const DAY_SECONDS = 86_400;

const script = v.optional(v.pipe(textUpTo(4_096), v.nonEmpty("must not be empty")));
const ONE_COMMAND = "needs either 'command' or its long form 'cmd', but not both";

const measurement = {
  command: script,
  cmd: script,
  intervalSeconds: v.optional(duration(amount(0.1, DAY_SECONDS)), 5),
  timeoutSeconds: v.optional(duration(amount(0.1, DAY_SECONDS)), 20),
};

export function poolSchema(id: v.GenericSchema<unknown, string>, most: number) {
  return v.pipe(
    fields({
      min: v.optional(whole(0, most)),
      max: whole(1, most),
      demand: v.optional(withCmd(fields({ from: id, ...measurement }))),
      perInstance: v.optional(amount(0.001), 1),
      cpu: v.optional(
        fields({
          targetPercent: amount(1, 1_000),
          intervalSeconds: v.optional(duration(amount(1, DAY_SECONDS)), 15),
        }),
      ),
      busy: v.optional(withCmd(fields(measurement))),
      idleSeconds: v.optional(duration(amount(0, 30 * DAY_SECONDS)), 300),
    }),
    v.transform(({ min, ...pool }) => ({
      min: min ?? (pool.cpu && !pool.demand ? 1 : 0),
      ...pool,
    })),
  );
}

/** Stores `command` as `cmd`. */
function withCmd<Given extends v.InferOutput<v.ObjectSchema<typeof measurement, undefined>>>(
  schema: v.GenericSchema<unknown, Given>,
) {
  return v.pipe(
    schema,
    v.check(({ command, cmd }) => (command === undefined) !== (cmd === undefined), ONE_COMMAND),
    v.transform(({ command, cmd, intervalSeconds, timeoutSeconds, ...source }) => ({
      ...source,
      cmd: command ?? cmd ?? "",
      intervalSeconds,
      timeoutSeconds,
    })),
  );
}

export function* poolProblems(spec: RunSpec): Problems {
  const { pool, set, everyAgent } = spec.rimrock;
  if (pool === undefined) return;
  const path = "/rimrock/pool";
  if (set || everyAgent)
    yield [
      path,
      `cannot be combined with '${set ? "set" : "everyAgent"}', which fixes the instances`,
    ];
  if (pool.min > pool.max)
    yield [`${path}/min`, `got ${pool.min}, which exceeds max (${pool.max})`];
  if (instancesOf(spec) > 1) {
    yield [
      isPod(spec) ? "/scaling/instances" : "/instances",
      "must be 1 for an autoscaled service, or 0 to suspend it; set rimrock.pool.min and rimrock.pool.max instead",
    ];
  }
  if (sourceIdOf(spec) === spec.id)
    yield [
      `${path}/demand/from`,
      "must be another service, which also runs while this one has no instances",
    ];
  if (pool.cpu && sizesOf(spec).cpus === 0)
    yield [`${path}/cpu`, "needs 'cpus' above 0, because the target is a percentage of it"];
  if ((pool.busy || pool.cpu) && hasCustomExecutor(spec))
    yield [`${path}/${pool.busy ? "busy" : "cpu"}`, "is not supported with a custom 'executor'"];
}

export function hasCustomExecutor(spec: RunSpec): boolean {
  return !isPod(spec) && executorSizesOf(spec) !== undefined;
}

/** The service in which the demand command runs. */
export function sourceIdOf({ id, rimrock: { pool } }: RunSpec): string | undefined {
  return pool?.demand && absoluteId(pool.demand.from, parentOf(id));
}

/** The instances that a deployment must find room for. */
export function leastInstancesOf(spec: RunSpec): number {
  return instancesOf(spec) * (spec.rimrock.pool?.min || 1);
}

/** The most instances that a definition can have. */
export function mostInstancesOf(spec: RunSpec): number {
  return instancesOf(spec) * (spec.rimrock.pool?.max ?? 1);
}

/** The CPUs that one instance should use. */
function targetCpusOf(spec: RunSpec): number {
  return (sizesOf(spec).cpus * (spec.rimrock.pool?.cpu?.targetPercent ?? 0)) / 100;
}

export function demandGauge({ id, rimrock: { pool } }: RunSpec): Gauge | undefined {
  return (
    pool?.demand && named(`demand ${id}`, { output_of: pool.demand.cmd, ...timesOf(pool.demand) })
  );
}

export function busyGauge({ rimrock: { pool } }: RunSpec): Gauge | undefined {
  return pool?.busy && named("busy", { exit_code_of: pool.busy.cmd, ...timesOf(pool.busy) });
}

export function cpuGauge(spec: RunSpec): Gauge | undefined {
  const cpu = spec.rimrock.pool?.cpu;
  const cpus_step = cpu && targetCpusOf(spec) * CPU_STEP;
  return cpu && named("cpu", { cpus_step, interval_seconds: cpu.intervalSeconds });
}

function timesOf({ intervalSeconds, timeoutSeconds }: NonNullable<PoolOptions["busy"]>) {
  return { interval_seconds: intervalSeconds, timeout_seconds: timeoutSeconds };
}

/** A changed gauge gets a new name, so that no reading outlives the command that made it. */
function named(purpose: string, gauge: Omit<Gauge, "name">): Gauge {
  return { name: `${purpose} ${textHash(JSON.stringify(gauge))}`, ...gauge };
}
