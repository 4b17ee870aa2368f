/** What an object has counted of the things that Cloudflare bills for. */

import type { BuiltInName } from "../api/built-ins.ts";
import type { BilledUsage } from "../protocol/billing.ts";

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
}

export interface MeterPort {
  /** The counts from the start of the hour that contains `fromMs`. */
  counts(fromMs: number): Promise<Counts>;
}
