/**
 * How instances leave the queue, return to it, and end. In an array, only the instances between
 * their first launch and their end have rows; the array's row counts the others.
 */

import { shareOf } from "../../../api/totals.ts";
import { withFailure } from "../../../sdk/placement/failures.ts";
import { defined } from "../../../std/assert.ts";
import { least } from "../../../std/least.ts";
import { type Action, type Cause, retryDelayMs } from "../../core/attempts.ts";
import type { RunsTurn } from "./kinds.ts";
import {
  type ArrayRow,
  holderOf,
  type Instance,
  type InstanceRow,
  instanceKey,
  type Launch,
  type RunRow,
  tasksPerInstance,
} from "./rows.ts";
import type { State } from "./state.ts";

/** A larger run is stored as an array, unless it is a gang. */
const ROWS_AT_CREATION_MAX = 100;
/** The array's row lists them, and is written with each launch. */
const SKIPPED_MAX = 1_000;
/** Limits the cost of a command that asks for another attempt as soon as it starts. */
const REQUEUE_DELAY_MS = 5_000;

export function createInstances(state: State, run: RunRow): void {
  const runId = run.id;
  if (run.instances > ROWS_AT_CREATION_MAX && run.gang === undefined) {
    const ended = { FINISHED: 0, FAILED: 0, KILLED: 0 };
    state.arrays.put({ seq: state.tables.newSeq(), runId, started: 0, ended });
    return;
  }
  for (let number = 1; number <= run.instances; number++)
    state.instances.put({ seq: state.tables.newSeq(), ...unstarted(run, number) });
}

export function unstarted({ id: runId, afterEach }: RunRow, number: number): Instance {
  const awaited = afterEach && [...new Set(afterEach.map((it) => it.run))];
  return { runId, number, state: "WAITING", launches: 0, ...(awaited && { awaited }) };
}

/** How many instances may be launched now. */
export function launchableCount(state: State, run: RunRow): number {
  const wanted = state.wantedCount(run);
  if (!state.arrays.has(run.id)) return wanted;
  // An array grows beyond what it was admitted with, but leaves its owner room for other runs.
  const tally = state.live.tally("runTasks");
  const holder = holderOf(run);
  const spare = Math.max(0, shareOf("runTasks", tally.heldByOthers(holder)) / 2 - tally.of(holder));
  const size = tasksPerInstance(run);
  const rows = Math.max(run.tasks / size, state.rowCountOf(run)) + Math.floor(spare / size);
  const taken = state.countsOf(run).RUNNING + state.delayed.get(run.id).size;
  return Math.min(wanted, rows - taken + state.overdue.get(run.id).size);
}

/** Yields the pending instances in launch order. The caller stores each one that it takes. */
export function* takePending(state: State, run: RunRow): Generator<InstanceRow, undefined> {
  yield* state
    .instancesOf(run)
    .filter((it) => it.state === "WAITING" && it.retryAtMs === undefined && !it.awaited);
  if (run.afterEach) return;
  for (let next = takeRowless(state, run); next; next = takeRowless(state, run)) yield next;
}

/** The next pending instance of an array that has no row yet. The caller stores it. */
export function takeRowless(state: State, run: RunRow): InstanceRow | undefined {
  const array = state.arrays.get(run.id);
  const instance = array && (takeRepeated(state, array) ?? takeUnstarted(state, run, array));
  return instance && { ...instance, seq: state.tables.newSeq() };
}

function takeRepeated(state: State, array: ArrayRow): Instance | undefined {
  const { runId, repeating, ended } = array;
  if (repeating === undefined || repeating.FAILED + repeating.KILLED === 0) return undefined;
  const [found] = state.archive.results({ runId, number: repeating.after }, "UNSUCCESSFUL", 1);
  const result = defined(found, "an instance that is to be repeated has a result");
  const was = result.state === "FAILED" ? "FAILED" : "KILLED";
  state.archive.deleteResult(result);
  state.arrays.put({
    ...array,
    ended: { ...ended, [was]: ended[was] - 1 },
    repeating: { ...repeating, after: result.number, [was]: repeating[was] - 1 },
  });
  return requeued(state, { ...result, retriesUsed: undefined, losses: undefined });
}

function takeUnstarted(state: State, run: RunRow, array: ArrayRow): Instance | undefined {
  const { skipped = [] } = array;
  let started = array.started + 1;
  while (skipped.includes(started)) started++;
  if (started > run.instances) return undefined;
  const rest = array.skipped && { skipped: skipped.filter((number) => number > started) };
  state.arrays.put({ ...array, started, ...rest });
  return unstarted(run, started);
}

/** Kills an instance of an array that has no row. False if that is not possible. */
export function skipUnstarted(state: State, run: RunRow, number: number): boolean {
  const array = defined(state.arrays.get(run.id), "only an array has instances without rows");
  const { started, skipped = [], ended } = array;
  if (number <= started || skipped.includes(number) || skipped.length >= SKIPPED_MAX) return false;
  state.archive.putResult({ ...unstarted(run, number), state: "KILLED" });
  const KILLED = ended.KILLED + 1;
  state.arrays.put({ ...array, skipped: [...skipped, number], ended: { ...ended, KILLED } });
  return true;
}

export function earlierAttempts(instance: Instance): number {
  return instance.earlierAttempts ?? instance.earlierLaunches ?? 0;
}

/** Archives the attempt that has ended, and returns the instance as pending. */
export function requeued<Given extends Instance>(state: State, instance: Given): Given {
  if (instance.launch) state.archive.addAttempt(instance, instance.launch);
  return {
    ...instance,
    state: "WAITING",
    launch: undefined,
    unmet: undefined,
    earlierLaunches: instance.launches,
    earlierAttempts: earlierAttempts(instance) + (instance.launch ? 1 : 0),
  };
}

/** Like `requeued`, but counts the attempt, and delays a retry. */
export function repeated(
  { state, nowMs }: RunsTurn,
  instance: InstanceRow,
  action: Exclude<Action, "END">,
  cause?: Cause,
): InstanceRow {
  const next = requeued(state, instance);
  if (cause === "REQUEUED") return { ...next, retryAtMs: nowMs + REQUEUE_DELAY_MS };
  if (action === "REQUEUE") return next;
  if (action === "RELOCATE") return { ...next, losses: (instance.losses ?? 0) + 1 };
  const retriesUsed = (instance.retriesUsed ?? 0) + 1;
  const delayMs = retryDelayMs(state.run(instance.runId), retriesUsed);
  return { ...next, retriesUsed, retryAtMs: delayMs > 0 ? nowMs + delayMs : undefined };
}

/** Lets the instances whose backoff has passed ask for offers. */
export function endBackoffs({ state, nowMs }: RunsTurn): void {
  for (;;) {
    const instance = state.instances.get(state.retryTimes.takeDue(nowMs) ?? "");
    if (instance === undefined) return;
    state.instances.put({ ...instance, retryAtMs: undefined });
    const run = state.run(instance.runId);
    // The short wait for an offer of another agent begins only now.
    if (run.failedOn) state.runs.put({ ...run, failedOn: { ...run.failedOn, sinceMs: nowMs } });
    state.session.revive(run.role);
  }
}

/** Stores an instance. One of an array leaves memory when it has ended. */
export function saveInstance(state: State, row: InstanceRow): void {
  const array = state.arrays.get(row.runId);
  if (array === undefined || row.state === "WAITING" || row.state === "RUNNING") {
    state.instances.put(row);
    return;
  }
  const { seq: _, ...instance } = row;
  state.archive.putResult(instance);
  state.instances.delete(instanceKey(row));
  state.arrays.put({
    ...array,
    startedMs: least([array.startedMs, row.launch?.tasks[0]?.startedMs]),
    ended: { ...array.ended, [row.state]: array.ended[row.state] + 1 },
  });
}

/** Queues every instance of an ended run that has not finished successfully, or its gang. */
export function repeatUnsuccessful(state: State, run: RunRow): void {
  for (const instance of state.instancesOf(run)) {
    if (instance.state === "FINISHED" && !run.gang) continue;
    state.instances.put(
      requeued(state, { ...instance, retriesUsed: undefined, losses: undefined }),
    );
  }
  const array = state.arrays.get(run.id);
  if (array === undefined) return;
  const { FAILED, KILLED } = array.ended;
  state.arrays.put({ ...array, repeating: { after: 0, FAILED, KILLED } });
}

/** The run's pending instances try other agents first. */
export function noteFailure(
  { state, nowMs }: RunsTurn,
  runId: string,
  { site, tasks }: Launch,
): void {
  const run = state.run(runId);
  if (state.countsOf(run).WAITING === 0) return;
  const launches = withFailure(run.failedOn?.launches, site.agentId, tasks[0]?.message);
  state.runs.put({ ...run, failedOn: { launches, sinceMs: nowMs } });
}

/** An unreachable instance is not overdue before `extendedToMs`. */
export function extendWait(state: State, instance: InstanceRow, extendedToMs: number): void {
  const { launch } = instance;
  if (launch?.absence === undefined) return;
  const { isOverdue: _, ...wait } = launch.absence;
  const absence = { ...wait, extendedToMs };
  state.instances.put({ ...instance, launch: { ...launch, absence } });
}
