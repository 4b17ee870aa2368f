/** Decides from a router's counts whether a service's requests keep failing. Pure. */

import { type RequestFault, requestsIn, TALLY } from "../../worker/protocol/link/traffic.ts";
import type { TrafficSample } from "../router/traffic.ts";

/** A fault is at least this share of the requests, and this many, for this long. */
const FAILED_SHARE = 0.2;
const FAILED_MIN = 5;
export const FAULT_MS = 30_000;
/** Two groups of long polls that begin at different times look like a pile. */
const SAMPLES_MIN = 3;
/** It ends after this long with good responses, or without requests. */
const RECOVERED_MS = 15_000;
const QUIET_MS = 120_000;

/** A time in which requests have kept failing. */
export interface Streak {
  readonly sinceMs: number;
  readonly lastFailedMs: number;
  /** Those with failures. */
  readonly samples: number;
  readonly errors: number;
  readonly stalled: number;
  /** As of the last sample. */
  readonly waiting: number;
  /** Set once it has lasted. */
  readonly fault?: RequestFault | undefined;
}

/** Call it every few seconds. `sample`: undefined if there was no request. */
export function nextStreak(
  streak: Streak | undefined,
  sample: TrafficSample | undefined,
  nowMs: number,
): Streak | undefined {
  // The control plane knows that the service has no ready instance, and whether it should.
  if (sample?.hasInstances === false) return undefined;
  const { tally = [], waiting = 0 } = sample ?? {};
  const [newErrors = 0, abandoned = 0] = [tally[TALLY.errors], tally[TALLY.abandoned]];
  const responses = requestsIn(tally) - abandoned;
  // Long polls wait too, but they do not pile up while nothing gets a response.
  const piled = responses === 0 ? Math.max(0, waiting - (streak?.waiting ?? 0)) : 0;
  const failed = newErrors + abandoned + piled;
  // A share that hovers around the limit must not begin and end faults all the time.
  const share = streak?.fault ? FAILED_SHARE / 2 : FAILED_SHARE;
  if (failed === 0 || failed < share * (responses + abandoned + piled)) {
    const limitMs = responses === 0 ? QUIET_MS : streak?.fault ? RECOVERED_MS : RECOVERED_MS / 2;
    return streak && nowMs - streak.lastFailedMs < limitMs ? { ...streak, waiting } : undefined;
  }
  const sinceMs = streak?.sinceMs ?? nowMs;
  const errors = (streak?.errors ?? 0) + newErrors;
  const stalled = (streak?.stalled ?? 0) + abandoned + piled;
  const samples = (streak?.samples ?? 0) + 1;
  const hasLasted =
    nowMs - sinceMs >= FAULT_MS && errors + stalled >= FAILED_MIN && samples >= SAMPLES_MIN;
  const fault = !hasLasted ? undefined : errors >= stalled ? "REQUESTS_FAIL" : "REQUESTS_HANG";
  return { sinceMs, lastFailedMs: nowMs, samples, errors, stalled, waiting, fault };
}
