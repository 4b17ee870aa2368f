/** The settings and counts. Locally the edge and all objects share one isolate, and so these. */

import {
  type ObjectKind,
  STRICT_DEFAULTS,
  type StrictSettings,
  type WorkerMeter,
} from "../protocol/cloudflare/strict.ts";

export const strict: { settings: StrictSettings; meter: WorkerMeter; isFreePlan: boolean } = {
  settings: STRICT_DEFAULTS,
  meter: emptyMeter(),
  isFreePlan: false,
};

export function emptyMeter(): WorkerMeter {
  const byKind = (): Record<ObjectKind, number> => ({
    master: 0,
    relay: 0,
    framework: 0,
    directory: 0,
  });
  return {
    maxDepth: 0,
    deepestChain: [],
    refusedCalls: 0,
    maxSubrequests: 0,
    workerRequests: 0,
    calls: {},
    alarms: byKind(),
    frames: byKind(),
    starts: byKind(),
    evictions: byKind(),
  };
}
