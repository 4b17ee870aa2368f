/** A detached run has no task while it waits, so the commands for tasks ask about it here. */

import type { Run } from "../../../../worker/protocol/runs/runs.ts";
import { sleep } from "../../../../worker/sdk/clock.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { type CommandContext, fail } from "../command.ts";
import { printable, warn } from "../terminal/print.ts";

const RUN_ID = /^[\w-]+-[\da-f]{8}$/;
const POLL_MS = 1_000;

export async function failIfWaiting(context: CommandContext, word: string): Promise<void> {
  const run = await waitingRun(context, word);
  if (run) fail(`${waitText(run)} To cancel it: rimrock runs kill ${run.id}`);
}

/** Resolves at once unless `word` is the id of a waiting run. */
export async function untilLaunched(context: CommandContext, word: string): Promise<void> {
  const run = await waitingRun(context, word);
  if (run === undefined) return;
  warn(context, waitText(run));
  for (let isWaiting = true; isWaiting;) {
    const { runs } = await context.operator.runs.list({ run: run.id });
    isWaiting = runs.some(({ counts, instances }) => counts.WAITING === instances);
    // The last pause lets the launch reach the master.
    await sleep(context.operator.clock, POLL_MS);
  }
}

/** Also takes a run's name. Call it only after no task was found by that name. */
export async function failIfNamedRunWaits(context: CommandContext, name: string): Promise<void> {
  const page = await context.operator.runs.list({ run: name, state: "live" }).catch((error) => {
    if (!SchedulerError.is(error)) throw error;
  });
  for (const { id } of page?.runs ?? []) await failIfWaiting(context, id);
}

async function waitingRun({ operator }: CommandContext, word: string): Promise<Run | undefined> {
  if (!RUN_ID.test(word)) return undefined;
  try {
    const run = await operator.runs.get(word);
    return run.state === "WAITING" && run.tasks.length === 0 ? run : undefined;
  } catch (error) {
    // Any framework's task may have such an id, and the search for it reports its own failures.
    if (SchedulerError.is(error)) return undefined;
    throw error;
  }
}

function waitText({ id, why = "" }: Run): string {
  return printable(`run ${id} is waiting and has no task yet. ${why}`);
}
