/** `--wait`: polls runs until they end, through restarts of the cluster. */

import type { JobRun } from "../../../../worker/protocol/jobs/answers.ts";
import { sleep } from "../../../../worker/sdk/clock.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { shellLine } from "../../../../worker/std/shell-words.ts";
import { type CommandContext, CommandExit, type Flags } from "../../toolkit/command.ts";
import { EXIT_INTERRUPTED, EXIT_NO_STATUS, EXIT_TIMEOUT } from "../../toolkit/exit-code.ts";
import { untilInterrupted } from "../../toolkit/tasks/log-view.ts";
import { printable, warn } from "../../toolkit/terminal/print.ts";
import { timeoutFlag } from "../service/wait.ts";
import { runColumns } from "./list.ts";

const POLL_MS = { first: 20, most: 1_000 };
/** A shorter wait is not worth a line. */
const QUIET_MS = 2_000;

export const waitFlags = {
  wait: { kind: "switch", help: "wait until the run finishes" },
  ...timeoutFlag,
} as const satisfies Flags;

export const WAIT_HELP = `When waiting, the exit code is that of the job's command, ${EXIT_NO_STATUS} if the run did not succeed and
has no exit code, and ${EXIT_TIMEOUT} after --timeout. Ctrl-C and --timeout do not stop the run.`;

export interface Waiting extends CommandContext {
  readonly signal: AbortSignal;
}

export function waitFor(
  context: CommandContext,
  timeoutMs: number | undefined,
  work: (waiting: Waiting) => Promise<number>,
): Promise<number> {
  return untilInterrupted(context, async (interrupt) => {
    const limit = new AbortController();
    const { clock } = context.operator;
    const cancel = timeoutMs ? clock.after(timeoutMs, () => limit.abort()) : undefined;
    const signal = AbortSignal.any([interrupt, limit.signal]);
    try {
      const code = await work({ ...context, signal });
      signal.throwIfAborted();
      return code;
    } catch (error) {
      if (!signal.aborted) throw error;
      throw new CommandExit(
        "stopped waiting; the job is not affected",
        interrupt.aborted ? EXIT_INTERRUPTED : EXIT_TIMEOUT,
      );
    } finally {
      cancel?.();
    }
  });
}

/** Reads until nothing is `pending`, and says why the first pending run waits. */
export async function poll<T>(
  { terminal, signal, operator: { clock } }: Waiting,
  read: () => Promise<T>,
  pending: (value: T) => JobRun | undefined,
): Promise<T> {
  const startMs = clock.now();
  let said: string | undefined;
  for (let delayMs = POLL_MS.first; ; delayMs = Math.min(delayMs * 1.5, POLL_MS.most)) {
    signal.throwIfAborted();
    let line = "The cluster is not responding; retrying.";
    try {
      const value = await read();
      const run = pending(value);
      if (run === undefined) return value;
      line = `${run.job}: ${run.why ?? `Running on ${runColumns.HOST(run)}.`}`;
    } catch (error) {
      if (signal.aborted || !SchedulerError.is(error) || !error.retryable) throw error;
    }
    if (line !== said && clock.now() - startMs > QUIET_MS) {
      terminal.err(`  ${printable(line)}\n`);
      said = line;
    }
    await sleep(clock, delayMs, signal);
  }
}

/** Also ends with the run. */
export function pollRun(
  waiting: Waiting,
  { job, due }: Pick<JobRun, "job" | "due">,
  isEnough: (run: JobRun) => boolean = () => false,
): Promise<JobRun> {
  const read = () => waiting.operator.jobs.getRun(job, due, { signal: waiting.signal });
  return poll(waiting, read, (run) => (run.ended || isEnough(run) ? undefined : run));
}

/** Says what became of an ended run, and returns the exit code. */
export function judge(context: CommandContext, run: JobRun): number {
  const { job, due, state, why = "", exit_code, started } = run;
  if (state === "succeeded") {
    context.terminal.err(
      `Job ${job} succeeded${started ? ` in ${runColumns.DURATION(run)}` : ""}.\n`,
    );
    return 0;
  }
  const hint = started
    ? `\n(to see the logs: ${shellLine(["rimrock", "job", "logs", job, due])})`
    : "";
  warn(
    context,
    `job ${job} ${state === "failed" ? state : `was ${state}`}. ${printable(why)}${hint}`,
  );
  return exit_code || EXIT_NO_STATUS;
}
