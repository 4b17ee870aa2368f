import type { FollowEventsOptions } from "../../../../worker/sdk/follow-events.ts";
import type { CommandContext } from "../command.ts";
import { errorText } from "../terminal/error-line.ts";
import { warn } from "../terminal/print.ts";

/** Follows a stream until Ctrl-C, and reports each loss and return of its connection once. */
export async function untilInterrupted(
  context: CommandContext,
  follow: (options: FollowEventsOptions) => Promise<void>,
): Promise<void> {
  const stop = new AbortController();
  const forget = context.onInterrupt(() => stop.abort());
  let isLost = false;
  const report = (error?: Error): void => {
    if (isLost === (error !== undefined)) return;
    isLost = !isLost;
    warn(context, error ? `${errorText(error)}; reconnecting` : "reconnected");
  };
  try {
    await follow({ signal: stop.signal, onConnected: report, onDisconnected: report });
  } finally {
    forget();
  }
}
