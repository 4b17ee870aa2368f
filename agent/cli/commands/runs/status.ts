/** What the commands share: creating and finding a run, polling it, and its state in words. */

import { decidingTasks } from "../../../../worker/protocol/runs/run-text.ts";
import type {
  LaunchedTask,
  ListedRun,
  Run,
  RunDefinition,
} from "../../../../worker/protocol/runs/runs.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { sleep } from "../../../../worker/sdk/clock.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { afterFailure, runStateText } from "../../../../worker/sdk/views/run.ts";
import { stateCounts } from "../../../../worker/sdk/views/states.ts";
import type { Next } from "../../../../worker/sdk/views/view.ts";
import { type CommandContext, fail, oneOperand, orFail } from "../../toolkit/command.ts";
import { EXIT_NO_STATUS, EXIT_TIMEOUT } from "../../toolkit/exit-code.ts";
import { runsNamed } from "../../toolkit/lookup/named-runs.ts";
import { matching, type Noun, onlyOne } from "../../toolkit/lookup/names.ts";
import { lookUpTask } from "../../toolkit/lookup/task-lookup.ts";
import { errorText } from "../../toolkit/terminal/error-line.ts";
import { printable, warn } from "../../toolkit/terminal/print.ts";

const POLL_MS = { initial: 50, max: 2_000 };

export function createRun(
  { operator }: CommandContext,
  definition: RunDefinition | string,
  key?: string,
): Promise<ListedRun> {
  return operator.runs.create(definition, { key }).catch((error) => {
    if (!SchedulerError.is(error, "NOT_FOUND")) throw error;
    return fail(
      `this cluster does not support detached runs; it may run an older release (${errorText(error)})`,
    );
  });
}

/** Calls `onPoll` until the run has ended, the last time included. Outlasts a lost connection. */
export async function pollRun(
  context: CommandContext,
  id: string,
  signal: AbortSignal,
  onPoll: (run: ListedRun) => Promise<void> | void,
): Promise<void> {
  let isLost = false;
  for (let ms = POLL_MS.initial; !signal.aborted; ms = Math.min(1.5 * ms, POLL_MS.max)) {
    try {
      const { runs } = await context.operator.runs.list({ run: id, signal });
      const run = runs.find((each) => each.id === id);
      if (run === undefined) return;
      await onPoll(run);
      if (run.ended) return;
      isLost = false;
    } catch (error) {
      if (signal.aborted) return;
      if (!SchedulerError.is(error) || !error.retryable) throw error;
      if (!isLost) warn(context, `retrying: ${errorText(error)}`);
      isLost = true;
    }
    await sleep(context.operator.clock, ms, signal);
  }
}

/** Earlier releases did not store the container, so only the master knows it. */
export async function locate(
  context: CommandContext,
  task: LaunchedTask,
  frameworkId: string,
): Promise<mesos.Task> {
  const { id, state, agent, containerId, parentContainerId } = task;
  if (containerId !== undefined) {
    const parent = parentContainerId === undefined ? undefined : { value: parentContainerId };
    const container_status = { container_id: { value: containerId, parent } };
    const status = { task_id: { value: id }, agent_id: { value: agent.id }, state };
    return {
      ...status,
      name: id,
      framework_id: { value: frameworkId },
      executor_id: parent && { value: id.slice(0, id.lastIndexOf(".")) },
      statuses: [{ ...status, container_status }],
    };
  }
  return await lookUpTask(context, id);
}

/** A failure counts before the kills that it caused in its group. */
export function exitCodeOf({ state, tasks }: Run): number {
  if (state === "FINISHED") return 0;
  if (state === "TIMED_OUT") return EXIT_TIMEOUT;
  // Every common command loads this file, so it imports no module for grouping.
  const attempts = new Map<number | undefined, LaunchedTask[]>();
  for (const it of tasks) attempts.set(it.instance, [...(attempts.get(it.instance) ?? []), it]);
  const bad = [...attempts.values()]
    .flatMap(decidingTasks)
    .filter(({ exitCode, reason }) => (exitCode !== 0 || reason) && reason !== "GANG_ENDED");
  const cause = bad.find((task) => task.state !== "TASK_KILLED") ?? bad[0];
  return cause?.reason === "TIME_LIMIT" ? EXIT_TIMEOUT : cause?.exitCode || EXIT_NO_STATUS;
}

export function stateLine(run: ListedRun): string {
  return printable(`${run.id} ${runStateText(run)}${run.message ? `: ${run.message}` : ""}`);
}

export function outcomeLine(run: ListedRun): string {
  return run.instances === 1 ? stateLine(run) : `${stateLine(run)} (${stateCounts(run.counts)})`;
}

export function failureHints(run: ListedRun): string {
  return hintLines(afterFailure(run));
}

export function hintLines(next: readonly Next[]): string {
  return next.map(([command, purpose]) => `  rimrock ${command}  # ${purpose}\n`).join("");
}

export function runOperand(context: CommandContext): string {
  return oneOperand(context, "specify one run, by name or ID; see: rimrock runs list");
}

const runNoun: Noun<ListedRun> = {
  noun: "run",
  list: "rimrock runs list --all",
  idsOf: ({ id }) => [id],
  namesOf: ({ name }) => [name],
  textOf: ({ id }) => id,
};

export async function idOf({ operator }: CommandContext, word: string): Promise<string> {
  // An empty filter would match every run.
  if (word === "") fail("the run name must not be empty");
  const runs = await runsNamed(operator, word);
  if (runs.some(({ id }) => id === word)) return word;
  const live = runs.filter(({ ended }) => ended === undefined);
  if (live.length > 1)
    fail(`${live.length} active runs are named "${word}"; specify an ID from "rimrock runs list"`);
  const named = live[0] ?? runs[0];
  if (named !== undefined) return named.id;
  const { runs: latest } = await operator.runs.list({ limit: 1_000 });
  return orFail(onlyOne(word, orFail(matching(word, latest, runNoun)), runNoun)).id;
}
