/** Counts the launches and results of a run's instances in the run's own row. */

import { defined } from "../../../std/assert.ts";
import { formatCount, formatNumber } from "../../../std/readable.ts";
import { putRun } from "./entries.ts";
import type { JobsTurn } from "./kinds.ts";
import { ATTEMPTS_MAX } from "./limits.ts";
import {
  type Attempt,
  type Ending,
  type LiveRun,
  type Progress,
  type RunFacts,
  type RunName,
  runKey,
} from "./rows.ts";
import type { State } from "./state.ts";
import { withSuccess } from "./successes.ts";

/** Removes what a run has beside its own row. */
export function closeInstances(state: State, run: RunName): void {
  for (const instance of state.instancesOf(run)) state.runs.delete(runKey(instance));
  state.parameters.delete(runKey(run));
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
  const number = defined(instance.instance, "an instance has a number");
  const result = RESULTS[ending.state];
  const failure = {
    message: `Instance ${number}: ${ending.message}`,
    exitCode: instance.attempts.at(-1)?.exitCode,
  };
  const isFirst = result !== "succeeded" && progress.failed + progress[result] === 0;
  state.runs.delete(runKey(instance));
  putRun(turn, {
    ...run,
    successes:
      result === "succeeded" ? run.successes && withSuccess(run.successes, number) : run.successes,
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
  const counts = Object.entries({ succeeded, failed, killed, running, waiting: pending })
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

export function wholeOf(
  state: State,
  { name, dueMs }: RunName,
): { readonly run: LiveRun; readonly progress: Progress } {
  const run = defined(state.runs.get(runKey({ name, dueMs })), "an instance's run is live");
  return { run, progress: defined(run.progress, "the run has instances") };
}

export function endingOf({
  instances,
  succeeded,
  failed,
  killed,
  failure,
  stop,
}: Progress): Ending {
  if (succeeded === instances) return { state: "SUCCEEDED" };
  if (stop?.cause === "FAILURES")
    return { state: "FAILED", message: `${stop.message}. ${failure?.message}` };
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
