/** How runs stop, end and are forgotten. */

import { FIRST_FAILURE } from "../../../protocol/runs/run-text.ts";
import { formatSpan } from "../../../std/readable.ts";
import { tooManyFailures } from "../../core/attempts.ts";
import type { Announcement } from "../../core/contract.ts";
import { hasFiles, withoutContents } from "../launch.ts";
import { releaseDependents } from "./dependencies.ts";
import { extendWait, saveInstance } from "./instances.ts";
import type { RunsTurn } from "./kinds.ts";
import { unreachableOf, whyHeld } from "./outlook.ts";
import { holderOf, type InstanceRow, instanceKey, isOver, type RunRow, type Stop } from "./rows.ts";
import { listedRun } from "./selectors.ts";
import { stopSidecars } from "./sidecars.ts";
import type { State } from "./state.ts";

/** Ended runs that are kept. Their tasks stay in the cluster's history. */
export const ENDED_MAX = { runs: 1_000, tasks: 10_000 };
const UNMET_PER_STEP = 100;

export function stopOverdue(turn: RunsTurn): void {
  for (;;) {
    const id = turn.state.deadlines.takeDue(turn.nowMs);
    if (id === undefined) return;
    const run = turn.state.run(id);
    const span = formatSpan(Math.ceil((turn.state.definitionOf(run).timeoutSeconds ?? 0) * 1_000));
    stopRun(turn, run, { state: "TIMED_OUT", message: `Exceeded the time limit of ${span}` });
  }
}

/** Each stop may make further runs due, so a long chain takes several steps. */
export function stopUnmet(turn: RunsTurn): void {
  for (let left = UNMET_PER_STEP; left > 0; left--) {
    const run = turn.state.runs.get(turn.state.unmet.takeDue(turn.nowMs) ?? "");
    if (run?.unmet === undefined) return;
    stopRun(turn, run, { state: "KILLED", message: run.unmet });
  }
}

export function stopRun(turn: RunsTurn, before: RunRow, stop: Stop): void {
  const { state } = turn;
  const run = state.runs.put({ ...before, stop });
  for (const instance of state.instancesOf(run)) {
    if (instance.state === "WAITING")
      saveInstance(state, { ...instance, state: "KILLED", retryAtMs: undefined });
  }
  killTasks(turn, run);
  endIfDone(turn, run);
}

export function killTasks({ state }: RunsTurn, run: RunRow): void {
  for (const instance of state.instancesOf(run)) killLaunch(state, instance);
}

export function killLaunch(state: State, instance: InstanceRow): void {
  const { launch } = instance;
  for (const task of launch?.tasks ?? [])
    if (!isOver(task) && !task.sidecar) state.session.ledger.kill(task.id);
  stopSidecars(state, instance);
  // It must not be replaced any more. Its timer gives it up instead.
  if (launch?.absence?.isOverdue) extendWait(state, instance, 0);
}

/** Also stops a run that has too many failed instances. */
export function endIfDone(turn: RunsTurn, before: RunRow): void {
  const { state } = turn;
  const { WAITING, RUNNING, FINISHED, FAILED } = state.countsOf(before);
  if (before.endedMs !== undefined) return;
  if (WAITING + RUNNING > 0) {
    const excess = tooManyFailures(FAILED, before.maxFailedInstances);
    if (excess === undefined || before.stop) return;
    const message = `${excess}. ${FIRST_FAILURE} ${listedRun(state, before).message}`;
    stopRun(turn, before, { state: "FAILED", message });
    return;
  }
  makeRoomFor(state, before);
  const definition = state.definitionOf(before);
  const keepsFiles =
    FINISHED < before.instances && hasFiles(definition) && makeRoomForFiles(state, before);
  const run = state.runs.put({ ...before, endedMs: turn.nowMs, ...(keepsFiles && { keepsFiles }) });
  if (!keepsFiles) state.definitions.put(run.id, withoutContents(definition));
  const { state: outcome, message = "" } = listedRun(state, run);
  releaseDependents(state, run);
  const badEnd = outcome === "KILLED" ? "run.killed" : "run.failed";
  announce(turn, run, { type: outcome === "FINISHED" ? "run.finished" : badEnd, message });
}

export function announceIfStuck(turn: RunsTurn, run: RunRow): void {
  const unreachable = unreachableOf(turn.state, run);
  if (unreachable?.command) raiseAlert(turn, run.id, unreachable.message);
}

/** A run has one alert, however many of its instances are stuck. */
export function raiseAlert(turn: RunsTurn, id: string, message: string): void {
  const run = turn.state.run(id);
  if (!run.hasAlert)
    announce(turn, turn.state.runs.put({ ...run, hasAlert: true }), { type: "run.stuck", message });
}

export function endAlerts(turn: RunsTurn): void {
  const { state } = turn;
  for (const id of state.alerted) {
    const run = state.run(id);
    const hasEnded = run.endedMs !== undefined;
    if (!hasEnded && (state.absent.has(id) || whyHeld(state, run))) continue;
    const message = hasEnded ? "The run has ended" : "The run is no longer stuck";
    announce(turn, state.runs.put({ ...run, hasAlert: undefined }), {
      type: "run.resolved",
      message,
    });
  }
}

export function announce(
  { effects }: RunsTurn,
  { id, role, owner, user }: RunRow,
  what: Pick<Announcement, "type" | "message">,
): void {
  effects.push({ type: "ANNOUNCE", announcement: { ...what, id, role, owner, user } });
}

/** The holder that has the most, counting the new run, loses the run that ended first. */
function makeRoomFor(state: State, run: RunRow): void {
  const [runs, runTasks] = [state.ended.tally("runs"), state.ended.tally("runTasks")];
  const own = holderOf(run);
  const spared: RunRow[] = [];
  while (runs.sum >= ENDED_MAX.runs || runTasks.sum + run.tasks > ENDED_MAX.tasks) {
    const [full, added] = runs.sum >= ENDED_MAX.runs ? [runs, 1] : [runTasks, run.tasks];
    const others = [...full.entries()].filter(([holder]) => holder !== own);
    const [largest, most = 0] = others.sort(([, a], [, b]) => b - a)[0] ?? [];
    // A holder always keeps its latest run. Others pay for that only beyond twice the limit.
    const isFarOver = full === runs || runTasks.sum + added > 2 * ENDED_MAX.tasks;
    const isOwn = full.of(own) + added >= most && (full.of(own) > 0 || !isFarOver || most === 0);
    const id = state.endsOf(isOwn ? own : largest).takeDue(Infinity);
    if (id === undefined) break;
    // A watcher may not have read all its results yet.
    const hasRoom = runs.sum < 2 * ENDED_MAX.runs && runTasks.sum < 2 * ENDED_MAX.tasks;
    if (state.watchers.has(id) && hasRoom) spared.push(state.run(id));
    else forget(state, state.run(id));
  }
  for (const it of spared) state.endsOf(holderOf(it)).set(it.id, it.endedMs ?? 0);
}

function forget(state: State, run: RunRow): void {
  for (const instance of state.instancesOf(run)) state.instances.delete(instanceKey(instance));
  state.arrays.delete(run.id);
  state.archive.forget(run.id);
  state.deleteRun(run);
  state.definitions.delete(run.id);
}

/** Deletes the files of the holder's oldest runs. False if that does not make room. */
function makeRoomForFiles(state: State, run: RunRow): boolean {
  const holder = holderOf(run);
  const fits = () => state.ended.refusal(holder, { runBytes: run.bytes }) === undefined;
  if (fits()) return true;
  for (const { keepsFiles, ...older } of state.runs.rows()) {
    if (!keepsFiles || holderOf(older) !== holder) continue;
    state.runs.put(older);
    state.definitions.put(older.id, withoutContents(state.definitionOf(older)));
    if (fits()) return true;
  }
  return false;
}
