/** What several commands say about a cluster whose isolation mode has not been chosen. */

import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { CommandContext } from "../command.ts";
import { warn } from "../terminal/print.ts";

export const STRICT_PROPOSAL = `Strict isolation runs the tasks of all non-operators unprivileged, with a read-only host.
Without it, anyone with a framework token can run commands as root on every machine.
Use strict isolation? [Y/n] `;

/** An empty answer accepts the proposal. Undefined leaves the mode unset. */
export function modeOfAnswer(answer: string | undefined): "strict" | "trusted" | undefined {
  if (answer !== undefined && /^\s*(y|yes)?\s*$/i.test(answer)) return "strict";
  return /^\s*no?\s*$/i.test(answer ?? "") ? "trusted" : undefined;
}

export async function warnIfIsolationUnset(context: CommandContext): Promise<void> {
  const isolation = await context.operator.isolation.get().catch((error: unknown) => {
    // A master of an earlier release has no modes, and a warning must not fail its command.
    if (!SchedulerError.is(error)) throw error;
  });
  if (!isolation || isolation.is_set) return;
  warn(
    context,
    "no isolation mode is set, so anyone with a framework token can run tasks as root on every " +
      "machine; choose a mode with: rimrock isolation set strict|trusted",
  );
}
