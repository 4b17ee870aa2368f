/**
 * Autoscaling. A pool's count lives in its target, so scaling makes no version and no deployment.
 * Instances beyond the count stay until they have been idle for long enough.
 */

import type { PoolOptions } from "../../../../protocol/services/policies.ts";
import { instancesOf, type RunSpec, sizesOf } from "../../../../protocol/services/run-spec.ts";
import { isSameJson } from "../../../../std/plain-json.ts";
import { formatCount, formatNumber, formatSpan } from "../../../../std/readable.ts";
import { busyGauge, cpuGauge, demandGauge, sourceIdOf } from "../../model/pool.ts";
import type { Replicas } from "../lifecycle/replicas.ts";
import { isDone, isRunning } from "../rows/instance-facts.ts";
import type { Definition, DemandSource, InstanceRow, Pool, TargetRow } from "../rows.ts";
import { definitionAt, definitionOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { announce, type Turn } from "../turn.ts";
import { idleSinceMs, measuredDemand, usedCpus } from "./pool-readings.ts";

/** CPU use may exceed its target by this factor before the pool grows. */
const CPU_TOLERANCE = 1.1;
const PEAKS_MAX = 16;
/** The least time between two events of one type about one pool. */
const SCALED_EVENT_MS = 30_000;
const FAILED_EVENT_MS = 600_000;

interface Need {
  readonly count: number;
  readonly reason: string;
}

/** A target's part when it takes up a definition. A pool keeps its count, within the new bounds. */
export function aimPool(
  turn: Turn,
  target: TargetRow | undefined,
  spec: RunSpec,
): Pick<TargetRow, "count" | "pool"> {
  const { pool: options } = spec.rimrock;
  const isOn = instancesOf(spec) > 0;
  if (options && isOn) {
    const pool = {
      ...target?.pool,
      isOn,
      pushed: options.demand ? undefined : target?.pool?.pushed,
    };
    const { count: from = 0 } = target ?? {};
    const to = within(options, from);
    const reason = to > from ? `the minimum is ${to}` : `the maximum is ${to}`;
    const scaled = to === from ? target?.pool?.scaled : { atMs: turn.nowMs, from, to, reason };
    return { count: to, pool: { ...pool, scaled } };
  }
  releaseSource(turn, target);
  const { pushed, scaled } = target?.pool ?? {};
  return { count: instancesOf(spec), pool: options && { isOn, pushed, scaled } };
}

/** Call it before a target loses its source, which then stops running the demand command. */
export function releaseSource({ dirty }: Turn, target: TargetRow | undefined): void {
  if (target?.pool?.source) dirty.add(target.pool.source.id);
}

/** Sets the count from what is measured or pushed. */
export function steerPool(turn: Turn, replicas: Replicas): void {
  const { state, nowMs } = turn;
  const { target, definition } = replicas;
  const { pool: options } = definition.spec.rimrock;
  if (options === undefined || !target.pool?.isOn) return;
  const source = sourceOf(definition);
  if (!isSameJson(source, target.pool.source)) {
    releaseSource(turn, target);
    if (source) turn.dirty.add(source.id);
    state.targets.put({ ...target, pool: { ...target.pool, source, measured: undefined } });
    turn.dirty.add(target.id);
    return;
  }
  const measured = source && measuredDemand(state, target.id, source);
  const need = needOf(state, replicas, options, source ? measured?.value : target.pool.pushed);
  const peaks = peaksOf(replicas, options, need.count);
  const floor = updateFloorOf(state, replicas);
  const count = within(options, Math.max(need.count, peaks[0]?.count ?? 0, floor));
  const held =
    count > target.count
      ? "an update is replacing busy instances"
      : `at most ${count} were needed in the last ${formatSpan(idleMsOf(options))}`;
  const reason = count > need.count ? held : need.reason;
  const scaled = { atMs: nowMs, from: target.count, to: count, reason };
  const pool = withEvents(turn, replicas, {
    ...target.pool,
    measured,
    hasMeasured: target.pool.hasMeasured || measured?.value !== undefined || undefined,
    needed: need.count,
    peaks,
    ...(count !== target.count && { scaled }),
    ...(count > 0 && target.count === 0 && { wokeMs: nowMs }),
  });
  if (count === target.count && isSameJson(pool, target.pool)) return;
  state.targets.put({ ...target, count, pool });
  turn.dirty.add(target.id);
}

/**
 * The version that follows demand while an update's own version has yet to work or be promoted.
 * Undefined unless the service is a pool in that phase.
 */
export function provenOf(state: State, replicas: Replicas): Definition | undefined {
  const { target, definition, isUpdating, fresh, old } = replicas;
  const { id, pool, provedVersion, rollout, count } = target;
  // A failed update without a rollback leaves old instances behind.
  const isMixed = isUpdating || (old.length > 0 && rollout === undefined);
  if (!isMixed || !pool?.isOn || provedVersion === undefined) return undefined;
  const proven = definitionAt(state, id, provedVersion);
  if (proven.revision === definition.revision || instancesOf(proven.spec) === 0) return undefined;
  if (rollout?.canaries !== undefined) return proven;
  // Once the old version has been replaced, a failing check must not bring it back.
  const works = fresh.some((it) => (old.length > 0 ? isDone(it) : it.launch?.isProved));
  // A higher minimum is part of the update, and not demand.
  return works || count === definition.spec.rimrock.pool?.min ? undefined : proven;
}

/** Tells when each instance may be stopped in order to shrink. */
export function releaseTimes({ target, definition }: Replicas): (instance: InstanceRow) => number {
  const gauge = target.pool?.isOn ? busyGauge(definition.spec) : undefined;
  return (instance) => {
    const hasStarted = instance.launch?.tasks.some(({ startedMs }) => startedMs !== undefined);
    if (gauge === undefined || !hasStarted) return 0;
    return idleSinceMs(gauge, instance) + idleMsOf(definition.spec.rimrock.pool);
  };
}

/** The times at which something changes for the pool. Some are past, or infinite. */
export function poolTimesOf(replicas: Replicas): readonly number[] {
  const { target, definition, active } = replicas;
  const { pool } = target;
  if (!pool?.isOn) return [];
  const idleMs = idleMsOf(definition.spec.rimrock.pool);
  return [
    ...(active.length > target.count ? active.map(releaseTimes(replicas)) : []),
    (pool.peaks?.[0]?.untilMs ?? Infinity) + idleMs,
    scaledEventMs(pool),
    failedEventMs(pool),
  ];
}

/** The measured instances, and the sum of their CPU use, each in percent of its own `cpus`. */
export function cpuUseOf(
  state: State,
  { definition, active }: Replicas,
): { percent: number; instances: number } {
  const gauge = cpuGauge(definition.spec);
  const used = active.flatMap((it) => {
    const cpus = gauge && usedCpus(gauge, it);
    if (cpus === undefined) return [];
    // A version from before autoscaling may have no `cpus`.
    return (
      (100 * cpus) / (sizesOf(definitionOf(state, it).spec).cpus || sizesOf(definition.spec).cpus)
    );
  });
  return { percent: used.reduce((sum, each) => sum + each, 0), instances: used.length };
}

function sourceOf({ spec, author, demandGrant: grant }: Definition): DemandSource | undefined {
  const [id, gauge] = [sourceIdOf(spec), demandGauge(spec)];
  return id === undefined || gauge === undefined
    ? undefined
    : { id, gauge, grant, author, role: spec.role };
}

/** The larger of what demand and CPU use ask for. An unknown demand asks for the present count. */
function needOf(
  state: State,
  replicas: Replicas,
  options: PoolOptions,
  demand: number | undefined,
): Need {
  const kept = { count: replicas.target.count, reason: "nothing has been measured" };
  const { cpu, perInstance, min, max } = options;
  const needs: Need[] = [];
  if (demand !== undefined) {
    const reason = `demand is ${formatNumber(demand)}, at ${formatNumber(perInstance)} per instance`;
    needs.push({ count: roundUp(demand / perInstance), reason });
  } else if (options.demand || !cpu) needs.push(kept);
  if (cpu) needs.push(cpuNeedOf(state, replicas, cpu.targetPercent) ?? kept);
  const need = needs.reduce((most, each) => (each.count > most.count ? each : most));
  const count = within(options, need.count);
  if (count === need.count) return need;
  const bound = count > need.count ? `the minimum is ${min}` : `the maximum is ${max}`;
  return { count, reason: `${need.reason}, and ${bound}` };
}

/** An instance without a reading counts as idle for growing, and as needed for shrinking. */
function cpuNeedOf(state: State, replicas: Replicas, targetPercent: number): Need | undefined {
  const { target, active } = replicas;
  const { percent: sum, instances } = cpuUseOf(state, replicas);
  if (instances === 0) return undefined;
  const filled = sum / targetPercent;
  const percent = Math.round(sum / instances);
  const reason = `CPU use is ${percent}% on ${formatCount(instances, "instance")}, for a target of ${targetPercent}%`;
  if (filled > target.count * CPU_TOLERANCE) return { count: roundUp(filled), reason };
  const unmeasured = active.filter(isRunning).length - instances;
  return { count: Math.min(target.count, roundUp(filled) + unmeasured), reason };
}

/**
 * The higher counts that were needed within the last `idleSeconds`, highest and oldest first. With
 * a `busy` command each instance waits on its own instead, unless CPU use sets the count.
 */
function peaksOf(
  { target, nowMs }: Replicas,
  options: PoolOptions,
  needed: number,
): NonNullable<Pool["peaks"]> {
  if (options.busy && !options.cpu) return [];
  const { peaks = [], needed: before = target.count } = target.pool ?? {};
  const all = [...peaks, { count: before, untilMs: nowMs }].filter(
    ({ count, untilMs }) => count > needed && nowMs < untilMs + idleMsOf(options),
  );
  if (all.length <= PEAKS_MAX) return all;
  // The last that is kept stands for the lower one after it.
  return all
    .slice(0, PEAKS_MAX)
    .map((it, at) => (at === PEAKS_MAX - 1 ? { ...it, untilMs: nowMs } : it));
}

/** An update also stops old instances that are busy, so each of those gets a successor. */
function updateFloorOf(state: State, replicas: Replicas): number {
  const { isUpdating, old, target, nowMs } = replicas;
  // An old instance that only waits for room needs no successor.
  if (!isUpdating || !old.some((it) => it.launch || it.isUpdating)) return 0;
  const releaseMsOf = releaseTimes(replicas);
  // Until the replacement is under way, the pool only needs an instance to try the new version.
  // After that, it keeps its count if that depends on the readings of its instances.
  const { busy, cpu } = replicas.definition.spec.rimrock.pool ?? {};
  const kept = provenOf(state, replicas) || !(busy || cpu) ? 1 : target.count;
  return Math.max(kept, old.filter((it) => nowMs < releaseMsOf(it)).length);
}

/** Announces what is due. Changes within one period become one event. */
function withEvents(turn: Turn, { definition, target }: Replicas, given: Pool): Pool {
  const { nowMs } = turn;
  let pool = given;
  if (pool.scaled && pool.scaled !== target.pool?.scaled)
    pool = { ...pool, unannouncedFrom: pool.unannouncedFrom ?? pool.scaled.from };
  if (pool.scaled && scaledEventMs(pool) <= nowMs) {
    const { to, reason } = pool.scaled;
    if (to !== pool.unannouncedFrom) {
      const change = `from ${pool.unannouncedFrom} to ${formatCount(to, "instance")}`;
      announce(turn, definition, "service.scaled", `Autoscaled ${change}: ${reason}.`);
    }
    pool = { ...pool, unannouncedFrom: undefined, scaledEventMs: nowMs };
  }
  if (pool.measured?.value !== undefined) return { ...pool, isFailureAnnounced: undefined };
  if (nowMs < failedEventMs(pool)) return pool;
  announce(turn, definition, "service.demand_failed", demandFailureText(pool));
  return { ...pool, isFailureAnnounced: true, failedEventMs: nowMs };
}

export function demandFailureText({ measured }: Pool): string {
  return `The demand command has no result, so the instance count is kept: ${measured?.problem}.`;
}

function scaledEventMs({ unannouncedFrom, scaledEventMs: lastMs = -Infinity }: Pool): number {
  return unannouncedFrom === undefined ? Infinity : lastMs + SCALED_EVENT_MS;
}

/** A source that is deployed together with its pool takes a while to start. */
function failedEventMs(pool: Pool): number {
  const { measured, hasMeasured, isFailureAnnounced, failedEventMs: lastMs = -Infinity } = pool;
  const isFailing = measured?.problem !== undefined && (hasMeasured || !measured.isAway);
  return isFailing && !isFailureAnnounced ? lastMs + FAILED_EVENT_MS : Infinity;
}

function idleMsOf(options: PoolOptions | undefined): number {
  return Math.ceil((options?.idleSeconds ?? 0) * 1_000);
}

function within({ min, max }: PoolOptions, count: number): number {
  return Math.max(min, Math.min(max, count));
}

/** In floating point, 0.3 / 0.1 is not 3. */
function roundUp(value: number): number {
  return value > 0 ? Math.max(1, Math.ceil(value - 1e-9)) : 0;
}
