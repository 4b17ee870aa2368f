/**
 * Runs with several instances. The run's own row waits for "INSTANCES" and counts their results.
 * An instance has a row only while it is pending or running, and that row goes through attempts,
 * retries and time limits like a run of its own.
 */

import { shareOf } from "../../../api/totals.ts";
import { memorySize } from "../../../std/memory-size.ts";
import { tooManyFailures } from "../../core/attempts.ts";
import { parseTaskId } from "../model/launch.ts";
import { endRun, stopRun } from "./endings.ts";
import { askForOffer, newRun, putRun, putWaiting } from "./entries.ts";
import type { JobsTurn } from "./kinds.ts";
import { INSTANCES_LIVE_MAX, INSTANCES_PENDING_MAX } from "./limits.ts";
import { endingOf, wholeOf } from "./progress.ts";
import { type RunFacts, type RunName, runKey, type WaitingRun } from "./rows.ts";
import type { State } from "./state.ts";
import { instancesDigest, pastSuccesses, successesAbove } from "./successes.ts";
import { needsSize } from "./usage.ts";

/** The run keeps these instances and parameters, even if its job is saved meanwhile. */
export function openInstances(turn: JobsTurn, run: WaitingRun, instances: number): void {
  const { state } = turn;
  const job = state.definitionOf(run.name);
  const { each } = job;
  const digest = instancesDigest(job);
  const successes = run.successes?.digest === digest ? run.successes : { digest, ranges: [] };
  if (each !== undefined) state.parameters.put(runKey(run), each);
  const progress = {
    instances,
    opened: 0,
    succeeded: successesAbove(successes, 0),
    failed: 0,
    killed: 0,
  };
  putWaiting(turn, { ...run, progress, successes }, { for: "INSTANCES" });
  tendInstances(turn, run);
}

/** Gives the next instances their rows, and ends the run after the last. */
export function tendInstances(turn: JobsTurn, named: RunName): void {
  const { state } = turn;
  const { run, progress } = wholeOf(state, named);
  const { name, dueMs, trigger, input, readyMs, traceparent } = run;
  const live = state.instancesOf(run);
  const excess = tooManyFailures(progress.failed, state.job(name).rules.maxFailedInstances);
  const ended = progress.succeeded + progress.failed + progress.killed;
  if (excess !== undefined && !progress.stop && ended < progress.instances) {
    stopRun(turn, run, { cause: "FAILURES", message: excess });
    return;
  }
  const room = progress.stop ? 0 : roomFor(state, run, live);
  const numbers: number[] = [];
  let opened = pastSuccesses(run.successes, progress.opened);
  while (numbers.length < room && opened < progress.instances) {
    numbers.push(opened + 1);
    opened = pastSuccesses(run.successes, opened + 1);
  }
  if (live.length + numbers.length === 0) {
    endRun(turn, run, endingOf(progress));
    return;
  }
  if (opened > progress.opened) putRun(turn, { ...run, progress: { ...progress, opened } });
  const ready = live.flatMap((it) =>
    it.state === "WAITING" && it.wait.for === "EARLIER_RUN" && !hasStray(state, it) ? it : [],
  );
  for (const instance of numbers) {
    const seed = { name, dueMs, instance, trigger, input, readyMs };
    ready.push({ ...newRun(state, seed), traceparent });
  }
  for (const instance of ready) askForOffer(turn, instance);
}

/** The instances that have no row yet, and that `parallel` would allow to run now. */
export function unopenedCount(state: State, named: RunName): number {
  const { run, progress } = wholeOf(state, named);
  if (progress.stop) return 0;
  const { instances, opened } = progress;
  const most = Math.min(state.job(run.name).rules.parallel ?? Infinity, INSTANCES_LIVE_MAX);
  const left = instances - opened - successesAbove(run.successes, opened);
  return Math.max(0, Math.min(left, most - state.instancesOf(run).length));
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
