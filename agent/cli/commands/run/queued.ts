/** `rimrock run` through the cluster's queue: submits a run, and stays attached to it. */

import type { RunDefinition } from "../../../../worker/protocol/runs.ts";
import type { CommandContext } from "../../toolkit/command.ts";
import { errorText } from "../../toolkit/error-line.ts";
import { EXIT_INTERRUPTED } from "../../toolkit/exit-code.ts";
import { warn } from "../../toolkit/print.ts";
import { printOutput } from "../runs/output.ts";
import { createRun, exitCodeOf, failureHints, outcomeLine } from "../runs/status.ts";

/** How long to wait for killed tasks; longer than an agent's grace period. */
export const STOP_MS = 10_000;

export async function runQueued(
  context: CommandContext,
  definition: RunDefinition,
): Promise<number> {
  const { operator, terminal, json } = context;
  const leave = new AbortController();
  const created = createRun(context, definition);
  let killed: Promise<void> | undefined;
  let stopTimer: NodeJS.Timeout | undefined;
  const kill = async (): Promise<void> => {
    // A failure to create the run is reported below.
    const run = await created.catch(() => undefined);
    if (run === undefined) return;
    await operator.runs.kill(run.id, { signal: AbortSignal.timeout(STOP_MS) }).catch((error) => {
      warn(
        context,
        `could not kill the run (${errorText(error)}); use: rimrock runs kill ${run.id}`,
      );
    });
  };
  const offInterrupt = context.onInterrupt(() => {
    if (killed) return leave.abort();
    warn(context, "killing the run; press Ctrl-C again to exit without waiting");
    killed = kill();
    stopTimer = setTimeout(() => leave.abort(), STOP_MS);
  });
  context.onReaderGone(() => {
    killed ??= kill();
    leave.abort();
  });
  try {
    const { id } = await created;
    const streams = ["stdout", "stderr"] as const;
    const choice = {
      streams,
      follow: true,
      tail: undefined,
      sinceMs: undefined,
      timestamps: false,
    };
    await printOutput(context, id, { ...choice, showsStates: json }, leave.signal).catch(
      (error) => {
        warn(context, `the run continues; to stop it, use: rimrock runs kill ${id}`);
        throw error;
      },
    );
    await killed;
    const run = killed ? undefined : await operator.runs.get(id);
    if (run && run.state !== "FINISHED" && (run.instances > 1 || run.state !== "FAILED")) {
      warn(context, outcomeLine(run));
      terminal.err(failureHints(run));
    }
    const code = run ? exitCodeOf(run) : EXIT_INTERRUPTED;
    if (json) terminal.out(`${JSON.stringify({ event: "EXIT", exit_code: code, run: id })}\n`);
    return code;
  } finally {
    leave.abort();
    offInterrupt();
    clearTimeout(stopTimer);
  }
}
