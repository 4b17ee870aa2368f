/** Runs a command's work until the user interrupts it. */
import type { CommandContext } from "../command.ts";
import { EXIT_INTERRUPTED } from "../exit-code.ts";

/** `signal` aborts at Ctrl-C, and when `work` is over. Returns the exit code. */
export async function untilInterrupted(
  context: CommandContext,
  work: (signal: AbortSignal) => Promise<number>,
): Promise<number> {
  const leave = new AbortController();
  const offInterrupt = context.onInterrupt(() => leave.abort());
  try {
    const code = await work(leave.signal);
    return leave.signal.aborted ? EXIT_INTERRUPTED : code;
  } finally {
    leave.abort();
    offInterrupt();
  }
}
