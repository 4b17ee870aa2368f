/** The runner reports its fleets to the master, and executes the orders. It stores nothing. */

import { FLEET_SYNC_MS } from "../../worker/protocol/fleets/fleets.ts";
import { sleep } from "../../worker/sdk/clock.ts";
import { InterceptedError, SchedulerError } from "../../worker/sdk/error.ts";
import type { Fleets } from "../../worker/sdk/fleets.ts";
import type { Fleet } from "./file.ts";
import { Provider, type Surroundings } from "./provider.ts";

export interface RunnerOptions extends Surroundings {
  readonly sync: Fleets["sync"];
  /** Ends the runner. Machines stay as they are. */
  readonly signal: AbortSignal;
}

/** Each `list` begins this long before the call that reports it. */
const LIST_LEAD_MS = FLEET_SYNC_MS / 2;
/** How long running commands may still take when the runner ends. */
export const GRACE_MS = 10_000;

/** Resolves after `signal`. Rejects if the master rejects the fleets or the credentials. */
export async function serveFleets(fleets: readonly Fleet[], options: RunnerOptions): Promise<void> {
  const { clock, sync, signal, log } = options;
  const providers = fleets.map((fleet) => new Provider(fleet, options));
  const listAll = (): Promise<unknown> => Promise.all(providers.map((each) => each.list()));
  let hasSynced = false;
  let trouble: string | undefined;
  try {
    await Promise.race([listAll(), sleep(clock, LIST_LEAD_MS, signal)]);
    while (!signal.aborted) {
      const pause = sleep(clock, FLEET_SYNC_MS - LIST_LEAD_MS, signal);
      const reports = new Map(providers.map((each) => [each, each.report()]));
      try {
        const orders = await sync([...reports.values()], { signal });
        if (!hasSynced || trouble) log("connected to the master");
        [hasSynced, trouble] = [true, undefined];
        for (const [provider, report] of reports) provider.obey(report, orders);
      } catch (error) {
        if (signal.aborted) return;
        if (!SchedulerError.is(error) || isFinal(error, { hasSynced })) throw error;
        if (error.message !== trouble) log(`cannot reach the master, retrying: ${error.message}`);
        trouble = error.message;
      }
      await pause;
      if (!signal.aborted) void listAll();
      await sleep(clock, LIST_LEAD_MS, signal);
    }
  } finally {
    await Promise.all(providers.map((each) => each.close(GRACE_MS)));
  }
}

/** Once the address has worked, a proxy's page or a missing route counts as an outage. */
function isFinal(error: SchedulerError, { hasSynced }: { readonly hasSynced: boolean }): boolean {
  const isOutage =
    error instanceof InterceptedError || error.code === "NOT_FOUND" || error.code === "UNSUPPORTED";
  return !error.retryable && !(hasSynced && isOutage);
}
