/** What an object has counted of the things that Cloudflare bills for. */

import { type BuiltInName, builtInNames } from "../api/built-ins.ts";
import { type BilledUsage, billedUsage } from "../protocol/cloudflare/billing.ts";
import { DAY_MS } from "../protocol/cloudflare/free-plan.ts";
import type { RelayId } from "../protocol/ids.ts";
import { type Runtime, within } from "../runtime/runtime.ts";

/** Who or what has caused a cost. Causes are stored, and no part of one contains a `|`. */
export type Cause =
  | `framework|${string}|${string}` // its id, and the call's type
  | `client|${string}|${string}` // its kind, and the method with the route
  | `agents|${string}` // the last part of the route, or "messages"
  | `built_in|${BuiltInName}`
  | "timers"
  | "awake"
  | "other";

export interface Counts {
  /** When the object began to count. It may have dropped the oldest counts since. */
  readonly sinceMs: number;
  readonly causes: readonly (readonly [Cause, BilledUsage])[];
  readonly isFreePlan?: true;
}

export interface MeterPort {
  /** The counts from the start of the hour that contains `fromMs`. */
  counts(fromMs: number): Promise<Counts>;
}

interface MeteredCluster {
  readonly master: MeterPort;
  relay(relayId: RelayId): MeterPort;
  framework(name: BuiltInName): MeterPort;
}

export const COUNTS_WAIT_MS = 5_000;

/**
 * The use since midnight UTC, without the objects that are `missing`. The Free plan's limits allow
 * too few agents for a second relay.
 */
export async function usedToday(
  clusters: readonly MeteredCluster[],
  runtime: Runtime,
): Promise<{ readonly used: BilledUsage; readonly missing: number }> {
  const fromMs = runtime.nowMs() - (runtime.nowMs() % DAY_MS);
  const objects = clusters.flatMap((cluster) => [
    cluster.master,
    cluster.relay("relay-1" as RelayId),
    ...builtInNames.map((name) => cluster.framework(name)),
  ]);
  const counts = await Promise.all(
    objects.map((it) => within(runtime, COUNTS_WAIT_MS, it.counts(fromMs)).catch(() => undefined)),
  );
  const causes = counts.flatMap((it) => it?.causes ?? []);
  return {
    used: billedUsage((item) => Math.round(causes.reduce((sum, [, used]) => sum + used[item], 0))),
    missing: counts.filter((it) => it === undefined).length,
  };
}

export function missingText(missing: number): string {
  return `today's use is too low, because ${missing} of the control plane's objects did not respond`;
}
