/** Says when to read again: after an event, and now and then for what has none. */
import { pause } from "../../../../worker/sdk/back-off.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";

/** Polling is all there is with Mesos, an older Rimrock, or a lost stream. */
const POLL_MS = { withEvents: 15_000, without: 2_000 };
const LEAST_PAUSE_MS = 200;

/** Yields at once, and then whenever a read may be outdated. Slow reads repeat less often. */
export async function* changes(
  operator: Operator,
  types: readonly string[],
  caller: AbortSignal,
): AsyncGenerator<void> {
  const end = new AbortController();
  const { signal } = end;
  let [outdated, hasEvents] = [new AbortController(), false];
  const note = (isConnected: boolean): void => {
    hasEvents = isConnected;
    outdated.abort();
  };
  const stop = (): void => {
    end.abort();
    note(false);
  };
  const follow = async (): Promise<void> => {
    const options = { signal, onConnected: () => note(true), onDisconnected: () => note(false) };
    for await (const _ of operator.records.events({ types }, options)) note(true);
  };
  caller.addEventListener("abort", stop);
  if (types.length > 0) follow().catch(() => note(false));
  try {
    while (!caller.aborted) {
      outdated = new AbortController();
      const startMs = performance.now();
      yield;
      await pause(
        Math.min(Math.max(LEAST_PAUSE_MS, 2 * (performance.now() - startMs)), POLL_MS.withEvents),
        signal,
      );
      await pause(hasEvents ? POLL_MS.withEvents : POLL_MS.without, outdated.signal);
    }
  } finally {
    caller.removeEventListener("abort", stop);
    stop();
  }
}
