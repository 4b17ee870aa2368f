/** Notices a service that fails again and again, although each failure is over in seconds. */

import { delayedUntilMs } from "../facts/queue.ts";
import type { Relapses } from "../rows/problems.ts";
import type { InstanceRow, TargetRow } from "../rows.ts";

const RELAPSES_MIN = 3;
/** A failure after so long in service begins a new series. */
const SERIES_GAP_MS = 300_000;
const QUIET_MIN_MS = 60_000;

/** `upSinceMs`: when what has now failed was launched, if that is known. */
export function withRelapse(target: TargetRow, nowMs: number, upSinceMs = 0): Relapses {
  const { count = 0, lastMs = 0 } = target.relapses ?? {};
  const upMs = nowMs - Math.max(lastMs, upSinceMs);
  return count > 0 && upMs < SERIES_GAP_MS
    ? { count: count + 1, lastMs: nowMs, upMs }
    : { count: 1, lastMs: nowMs, upMs: 0 };
}

/**
 * Only what was launched after the last failure continues a series. So instances that fail
 * together count once, and the occasional crashes of a large service do not add up.
 */
export function relapsesAfterCrash(
  target: TargetRow,
  { launch }: InstanceRow,
  nowMs: number,
): Relapses {
  const { relapses } = target;
  const stagedMs = launch?.stagedMs ?? 0;
  if (relapses === undefined || stagedMs >= relapses.lastMs)
    return withRelapse(target, nowMs, stagedMs);
  return nowMs - relapses.lastMs < SERIES_GAP_MS ? relapses : withRelapse(target, nowMs);
}

/** A series ends once the service has been up for a minute, and half as long again as before. */
export function relapsingUntilMs(target: TargetRow): number {
  const { relapses } = target;
  if (relapses === undefined || relapses.count < RELAPSES_MIN) return 0;
  const restartMs = Math.max(relapses.lastMs, delayedUntilMs(target));
  return restartMs + Math.max(QUIET_MIN_MS, Math.ceil(1.5 * relapses.upMs));
}

/** Its previous launch has failed, and it has not proved itself since. */
export function hasJustFailed({ lastFailure }: TargetRow, instance: InstanceRow): boolean {
  const { id, sinceMs, launch } = instance;
  return lastFailure?.instanceId === id && lastFailure.atMs >= sinceMs && !launch?.isProved;
}
