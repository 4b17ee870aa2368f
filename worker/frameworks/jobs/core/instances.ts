/**
 * Runs with several instances. The run's own row waits for "INSTANCES" and counts their results.
 * An instance has a row only while it is pending or running, and that row goes through attempts,
 * retries and time limits like a run of its own.
 */

import { shareOf } from "../../../api/totals.ts";
import { defined } from "../../../std/assert.ts";
import { memorySize } from "../../../std/memory-size.ts";
import { formatCount, formatNumber } from "../../../std/readable.ts";
import { parseTaskId } from "../model/launch.ts";
import { endRun } from "./endings.ts";
import type { JobsTurn } from "./kinds.ts";
import { ATTEMPTS_MAX, INSTANCES_LIVE_MAX, INSTANCES_PENDING_MAX } from "./limits.ts";
import { newRun, putRun, putWaiting } from "./lines.ts";
import { askForOffer } from "./queue.ts";
import {
  type Attempt,
  type Ending,
  type Progress,
  type RunFacts,
  type RunName,
  runKey,
  type WaitingRun,
} from "./rows.ts";
import type { State } from "./state.ts";
import { needsSize } from "./usage.ts";

/** The run keeps these instances and parameters, even if its job is saved meanwhile. */
export function openInstances(turn: JobsTurn, run: WaitingRun, instances: number): void {
  const { state } = turn;
  const { each } = state.definitionOf(run.name);
  if (each !== undefined) state.parameters.put(runKey(run), each);
  const progress = { instances, opened: 0, succeeded: 0, failed: 0, killed: 0 };
  putWaiting(turn, { ...run, progress }, { for: "INSTANCES" });
  tendInstances(turn, run);
}

/** Removes what a run has beside its own row. */
export function closeInstances(state: State, run: RunName): void {
  for (const instance of state.instancesOf(run)) state.runs.delete(runKey(instance));
  state.parameters.delete(runKey(run));
}

/** Gives the next instances their rows, and ends the run after the last. */
export function tendInstances(turn: JobsTurn, named: RunName): void {
  const { state } = turn;
  const { run, progress } = wholeOf(state, named);
  const { name, dueMs, trigger, input, readyMs, traceparent } = run;
  const live = state.instancesOf(run);
  const room = progress.stop ? 0 : roomFor(state, run, live);
  const opened = Math.min(progress.opened + room, progress.instances);
  if (live.length === 0 && opened === progress.opened) {
    endRun(turn, run, endingOf(progress));
    return;
  }
  if (opened > progress.opened) putRun(turn, { ...run, progress: { ...progress, opened } });
  const ready = live.flatMap((it) =>
    it.state === "WAITING" && it.wait.for === "EARLIER_RUN" && !hasStray(state, it) ? it : [],
  );
  for (let instance = progress.opened + 1; instance <= opened; instance++) {
    const seed = { name, dueMs, instance, trigger, input, readyMs };
    ready.push({ ...newRun(state, seed), traceparent });
  }
  for (const instance of ready) askForOffer(turn, instance);
}

/** Returns the attempt's number, which counts over all instances of the run. */
export function countLaunch(turn: JobsTurn, instance: RunName, least: number): number {
  const { run, progress } = wholeOf(turn.state, instance);
  const number = Math.max(run.launches, least);
  const startedMs = progress.startedMs ?? turn.nowMs;
  putRun(turn, { ...run, launches: number + 1, progress: { ...progress, startedMs } });
  turn.state.untended.add(run.name);
  return number;
}

export function endInstance(turn: JobsTurn, instance: RunFacts, ending: Ending): void {
  const { state } = turn;
  const { run, progress } = wholeOf(state, instance);
  const result = RESULTS[ending.state];
  const failure = {
    message: `Instance ${instance.instance}: ${ending.message}`,
    exitCode: instance.attempts.at(-1)?.exitCode,
  };
  const isFirst = result !== "succeeded" && progress.failed + progress[result] === 0;
  state.runs.delete(runKey(instance));
  putRun(turn, {
    ...run,
    attempts: keptAttempts([...run.attempts, ...instance.attempts]),
    progress: { ...progress, [result]: progress[result] + 1, ...(isFirst && { failure }) },
  });
  state.untended.add(run.name);
}

/** Those that have ended, and those in progress. */
export function attemptsOf(state: State, run: RunFacts): readonly Attempt[] {
  if (run.progress === undefined) return run.attempts;
  const live = state.instancesOf(run).flatMap(({ attempts }) => attempts);
  return [...run.attempts, ...live.slice(0, ATTEMPTS_MAX)].sort((a, b) => a.number - b.number);
}

export function progressText(state: State, run: RunFacts): string {
  const { instances, succeeded, failed, killed, stop } = defined(run.progress, "it has instances");
  const running = state.instancesOf(run).filter((it) => it.state === "RUNNING").length;
  const pending = stop ? 0 : instances - succeeded - failed - killed - running;
  const counts = Object.entries({ succeeded, failed, killed, running, pending })
    .filter(([, count]) => count > 0)
    .map(([word, count]) => `${formatNumber(count)} ${word}`);
  const text = `${formatCount(instances, "instance")}: ${counts.join(", ")}.`;
  return stop ? `${stop.message}. ${text}` : text;
}

const RESULTS = {
  SUCCEEDED: "succeeded",
  FAILED: "failed",
  KILLED: "killed",
  SKIPPED: "failed",
} as const;

function wholeOf(state: State, { name, dueMs }: RunName) {
  const run = defined(state.runs.get(runKey({ name, dueMs })), "an instance's run is live");
  return { run, progress: defined(run.progress, "the run has instances") };
}

/** A run always gets one row, and more only up to half of its principal's share. */
function roomFor(state: State, run: RunFacts, live: readonly { readonly state: string }[]): number {
  const { owner, rules, needs } = state.job(run.name);
  const { holdings } = state.usage;
  const runs = holdings.tally("jobRuns");
  const share = shareOf("scheduledRuns", runs.heldByOthers(owner, "scheduledRuns"));
  const wanted = Math.min(
    Math.min(rules.parallel ?? Infinity, INSTANCES_LIVE_MAX) - live.length,
    INSTANCES_PENDING_MAX - live.filter((it) => it.state === "WAITING").length,
    Math.floor(share / 2) - runs.of(owner),
  );
  const jobRunBytes = wanted * (needsSize(needs) + memorySize(run.input));
  const isAllowed = wanted > 0 && holdings.refusal(owner, { jobRunBytes }) === undefined;
  return isAllowed ? wanted : Number(live.length === 0);
}

/** An attempt that was given up, and that has turned out to be running. */
function hasStray(state: State, { name, dueMs, instance }: RunName): boolean {
  return state
    .straysOf(name)
    .some((stray) => stray.dueMs === dueMs && parseTaskId(stray.taskId)?.instance === instance);
}

function endingOf({ instances, succeeded, failed, killed, failure, stop }: Progress): Ending {
  if (succeeded === instances) return { state: "SUCCEEDED" };
  if (stop) return { state: "KILLED", message: stop.message };
  const of = (count: number) => `${formatNumber(count)} of ${formatCount(instances, "instance")}`;
  return failed > 0
    ? { state: "FAILED", message: `${of(failed)} failed. ${failure?.message}` }
    : {
        state: "KILLED",
        message: `${of(killed)} ${killed === 1 ? "was" : "were"} killed. ${failure?.message}`,
      };
}

/** The latest, but a success makes way before a failure does. */
function keptAttempts(attempts: readonly Attempt[]): readonly Attempt[] {
  const isSuccess = ({ state }: Attempt) => Number(state === "TASK_FINISHED");
  return attempts
    .toSorted((a, b) => isSuccess(b) - isSuccess(a) || a.number - b.number)
    .slice(-ATTEMPTS_MAX)
    .sort((a, b) => a.number - b.number);
}
