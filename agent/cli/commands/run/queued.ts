/** `rimrock run` through the cluster's queue: submits a run, and stays attached to it. */

import type { ListedRun, Run, RunDefinition } from "../../../../worker/protocol/runs/runs.ts";
import type { CommandContext } from "../../toolkit/command.ts";
import { EXIT_INTERRUPTED } from "../../toolkit/exit-code.ts";
import { errorText } from "../../toolkit/terminal/error-line.ts";
import { warn } from "../../toolkit/terminal/print.ts";
import { printOutput, runningTask } from "../runs/output.ts";
import { createRun, exitCodeOf, failureHints, outcomeLine } from "../runs/status.ts";
import type { Forward } from "./forward.ts";
import type { Session, SessionFlags } from "./session.ts";

/** How long to wait for killed tasks; longer than an agent's grace period. */
export const STOP_MS = 10_000;

/** What to do besides showing the run's output, as the flags of the same names say. */
export interface Attachment extends SessionFlags {
  readonly forward?: readonly string[];
  readonly output?: readonly string[];
  /** Called once the flags have proved valid, before the run is created. */
  readonly upload?: () => Promise<void>;
}

/** Returns the exit code. */
export async function runQueued(
  context: CommandContext,
  given: RunDefinition,
  attachment: Attachment = {},
): Promise<number> {
  const { terminal, json } = context;
  const { interactive, tty, forward: ports = [], output = [], upload } = attachment;
  // Every `rimrock run` loads this file, so the parts that few need are loaded on demand.
  const paths =
    output.length > 0 ? output.map((await import("../files/files.ts")).pathInSandbox) : [];
  const forward =
    ports.length > 0
      ? (await import("./forward.ts")).planForward(context, given, ports)
      : undefined;
  const withPorts = forward?.definition ?? given;
  const session =
    interactive || tty
      ? (await import("./session.ts")).planSession(context, withPorts, attachment)
      : undefined;
  await upload?.();
  const created = createRun(context, session?.definition ?? withPorts);
  const run = await follow(context, created, { forward, session });
  if (run && run.state !== "FINISHED" && (run.instances > 1 || run.state !== "FAILED")) {
    warn(context, outcomeLine(run));
    terminal.err(failureHints(run));
  }
  let code = run ? exitCodeOf(run) : EXIT_INTERRUPTED;
  if (run && paths.length > 0) {
    const { downloadResults } = await import("../runs/get.ts");
    const { problems } = await downloadResults(context, run, { paths, force: true });
    if (problems.length > 0) code ||= 1;
  }
  const { id } = await created;
  if (json) terminal.out(`${JSON.stringify({ event: "EXIT", exit_code: code, run: id })}\n`);
  return code;
}

/** Returns the ended run, or undefined if the user has killed it. */
async function follow(
  context: CommandContext,
  created: Promise<ListedRun>,
  {
    forward,
    session,
  }: { readonly forward: Forward | undefined; readonly session: Session | undefined },
): Promise<Run | undefined> {
  const leave = new AbortController();
  let killed: Promise<void> | undefined;
  let stopTimer: NodeJS.Timeout | undefined;
  let failure: unknown;
  let isInSession = false;
  const stop = (): void => {
    killed ??= kill(context, created);
    stopTimer ??= setTimeout(() => leave.abort(), STOP_MS);
  };
  const stopFor = (error: unknown): void => {
    failure ??= error;
    stop();
  };
  const offInterrupt = context.onInterrupt(() => {
    // A session passes the signal to its command.
    if (isInSession) return;
    if (killed) return leave.abort();
    warn(context, "killing the run; press Ctrl-C again to exit without waiting");
    stop();
  });
  context.onReaderGone(() => {
    stop();
    leave.abort();
  });
  try {
    const { id } = await created;
    if (forward)
      (await import("./forward.ts"))
        .keepForwarding(context, id, forward, leave.signal)
        .catch(stopFor);
    const task = session && (await runningTask(context, id, leave.signal, { explains: true }));
    if (task && !killed) {
      isInSession = true;
      await session.attach(task).catch(stopFor);
      isInSession = false;
    }
    const whole = { follow: true, tail: undefined, isFromStart: true };
    const choice = { ...whole, streams: ["stdout", "stderr"] as const, showsStates: context.json };
    await printOutput(context, id, choice, leave.signal).catch((error) => {
      if (leave.signal.aborted) return;
      warn(context, `the run continues; to stop it, use: rimrock runs kill ${id}`);
      throw error;
    });
    await killed;
    if (failure !== undefined) throw failure;
    return killed ? undefined : await context.operator.runs.get(id);
  } finally {
    leave.abort();
    offInterrupt();
    clearTimeout(stopTimer);
  }
}

async function kill(context: CommandContext, created: Promise<ListedRun>): Promise<void> {
  // The caller reports a failure to create the run.
  const run = await created.catch(() => undefined);
  if (run === undefined) return;
  const signal = AbortSignal.timeout(STOP_MS);
  await context.operator.runs.kill(run.id, { signal }).catch((error) => {
    warn(context, `could not kill the run (${errorText(error)}); use: rimrock runs kill ${run.id}`);
  });
}
