/** Shows why a task of a deployment failed, while `--wait` follows that deployment. */

import type { Deployment } from "../../../../worker/protocol/services/answers.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { abortable } from "../../../../worker/sdk/transport.ts";
import type { CommandContext } from "../../toolkit/command.ts";
import { captured } from "../../toolkit/list/watch.ts";
import { taskWithId } from "../../toolkit/lookup/task-lookup.ts";
import { printable } from "../../toolkit/terminal/print.ts";
import { showLogs } from "../logs.ts";

const LINES = 10;
/** An unreachable agent must not hold up the progress. */
const OUTPUT_WAIT_MS = 5_000;

export async function printFailure(
  context: CommandContext,
  { service, task_id, state, message, hostname }: NonNullable<Deployment["last_failure"]>,
  interrupt: AbortSignal,
): Promise<void> {
  const say = (line: string): void => context.terminal.err(`  ${printable(line)}\n`);
  say(`${service}: a task failed on ${hostname}: ${message || state}`);
  if (state === "TASK_FINISHED")
    say("It will be restarted. To run it only once, set step: true in rimrock or x-rimrock.");
  const limit = new AbortController();
  const cancel = context.operator.clock.after(OUTPUT_WAIT_MS, () => limit.abort());
  const signal = AbortSignal.any([interrupt, limit.signal]);
  try {
    // Stack traces are indented with tabs, which `printable` would show as question marks.
    for (const line of await abortable(lastOutput(context, task_id, signal), signal))
      say(`  | ${line.replaceAll("\t", "    ")}`);
  } catch (error) {
    if (!SchedulerError.is(error) && !signal.aborted) throw error;
    say(`Could not read the task's logs. Try: rimrock logs ${task_id}`);
  } finally {
    cancel();
  }
}

async function lastOutput(
  context: CommandContext,
  id: string,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const task = await taskWithId(context.operator, id);
  if (task === undefined) return [];
  const choice = { task, streams: ["stdout", "stderr"], follow: false, tail: LINES } as const;
  const { out, err } = await captured({ ...context, json: false }, (into) =>
    showLogs(into, choice, signal),
  );
  return [out, err].flatMap((text) => (text === "" ? [] : text.trimEnd().split(/\r?\n/)));
}
