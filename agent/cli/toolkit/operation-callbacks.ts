/** Connects the SDK's operations to the terminal. */

import type { OperationCallbacks } from "../../../worker/sdk/operation.ts";
import { canAsk, confirmOrFail } from "./change.ts";
import { type CommandContext, fail } from "./command.ts";
import { printable, warn } from "./terminal/print.ts";

export function printing(context: CommandContext): OperationCallbacks {
  return {
    onProgress: (line) => context.terminal.err(`  ${printable(line)}\n`),
    onWarning: (warning) => warn(context, printable(warning)),
  };
}

/** Runs a move or a restore. Once it is confirmed, Ctrl-C lets it delete the new volumes. */
export async function withPrompts<T>(
  context: CommandContext,
  { yes }: { readonly yes: boolean | undefined },
  operation: (callbacks: OperationCallbacks) => Promise<T>,
): Promise<T> {
  const abort = new AbortController();
  let offInterrupt: (() => void) | undefined;
  return await operation({
    ...printing(context),
    signal: abort.signal,
    async confirm({ text, affectsOthers, risk }) {
      if (affectsOthers && !yes && !canAsk(context))
        fail("other services would get empty or older volumes; to accept that, add --yes");
      if (risk && !yes && !canAsk(context)) fail(`${risk}, or add --yes`);
      if (risk) warn(context, risk);
      if (!yes) await confirmOrFail(context, text);
      offInterrupt ??= context.onInterrupt(() => abort.abort());
      return true;
    },
  }).finally(() => offInterrupt?.());
}
