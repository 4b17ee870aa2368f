/** Notices a service that fails again and again, although each failure is over in seconds. */

import { delayedUntilMs } from "../facts/queue.ts";
import { isServing, startedMsOf } from "../rows/instance-facts.ts";
import type { Relapses } from "../rows/problems.ts";
import type { Definition, InstanceRow, TargetRow } from "../rows.ts";

const RELAPSES_MIN = 3;
/** A failure after so long in service begins a new series. */
const SERIES_GAP_MS = 300_000;
const QUIET_MIN_MS = 60_000;

/** `upSinceMs`: when what has now failed was launched, if that is known. */
export function withRelapse(target: TargetRow, nowMs: number, upSinceMs = 0): Relapses {
  const { count = 0, lastMs = 0 } = target.relapses ?? {};
  const upMs = nowMs - Math.max(lastMs, upSinceMs);
  return count > 0 && upMs < SERIES_GAP_MS && upSinceMs - restartMsOf(target) < SERIES_GAP_MS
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
export function relapsingUntilMs(
  { target, all }: { readonly target: TargetRow; readonly all: readonly InstanceRow[] },
  countMin = RELAPSES_MIN,
): number {
  const { relapses, lastFailure } = target;
  if (relapses === undefined || relapses.count < countMin) return 0;
  // After its backoff, the instance may have waited for room or for its image.
  const restarted = all.find(({ id, launch }) => launch && id === lastFailure?.instanceId);
  const [restartMs, startedMs] = [restartMsOf(target), restarted ? startedMsOf(restarted) : 0];
  const upSinceMs =
    startedMs < restartMs + SERIES_GAP_MS ? Math.max(restartMs, startedMs) : restartMs;
  return upSinceMs + Math.max(QUIET_MIN_MS, Math.ceil(1.5 * relapses.upMs));
}

/** When the last failure's backoff ends. That of a later, uncounted failure revives no series. */
function restartMsOf(target: TargetRow): number {
  const { lastMs = 0 } = target.relapses ?? {};
  const isOfSeries = (target.backoff?.failedMs ?? 0) < lastMs + QUIET_MIN_MS;
  return Math.max(lastMs, isOfSeries ? delayedUntilMs(target) : 0);
}

/** Whether the last failure was of an earlier revision than this one. */
export function hasOldRelapses(
  { relapses, lastFailure }: TargetRow,
  { revision }: Definition,
): boolean {
  if (relapses === undefined) return false;
  if (!lastFailure || lastFailure.atMs < relapses.lastMs)
    return relapses.lastMs < Date.parse(revision);
  return lastFailure.version < revision;
}

/** Whether an instance serves, and has outlasted the whole launch that crashed last. */
export function hasSurvivor(target: TargetRow, all: readonly InstanceRow[]): boolean {
  const { relapses, lastFailure, backoff } = target;
  if (backoff?.isCrashLoop) return all.some(isServing);
  // A series of failed health checks has affected all instances.
  if (!relapses || !lastFailure || lastFailure.atMs < relapses.lastMs) return false;
  return all.some((it) => isServing(it) && startedMsOf(it) < relapses.lastMs - relapses.upMs);
}

/** Its previous launch has failed, and it has not proved itself since. */
export function hasJustFailed({ lastFailure }: TargetRow, instance: InstanceRow): boolean {
  const { id, sinceMs, launch } = instance;
  return lastFailure?.instanceId === id && lastFailure.atMs >= sinceMs && !launch?.isProved;
}
