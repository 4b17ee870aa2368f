/** Decides from a router's counts whether a service's requests keep failing. Pure. */

import {
  BUCKETS_MS,
  type FaultExtent,
  type RequestFault,
  requestsIn,
  TALLY,
} from "../../worker/protocol/link/traffic.ts";
import { commonTo, type Origin, type TrafficSample } from "../router/traffic.ts";

/** A fault is at least this share of the requests, and this many, over this long. */
const FAILED_SHARE = 0.2;
const FAILED_MIN = 5;
export const FAULT_MS = 30_000;
/** Two groups of long polls that begin at different times look like a pile. */
const SAMPLES_MIN = 3;
const FIRST_SLOW_BUCKET = TALLY.buckets + BUCKETS_MS.indexOf(5_000);
/** The window has this much time. On a quiet site, it reaches back further for enough requests. */
const WINDOW_MS = 120_000;
const WINDOW_REQUESTS = FAILED_MIN / FAILED_SHARE;
const WINDOW_MAX_MS = 3_600_000;
/** A fault ends after three of its longest gaps between failures, within these limits. */
const RECOVERED_MS = { min: 15_000, max: 600_000 };
/** The same, if no request has come since the last failure. */
const QUIET_MS = { min: WINDOW_MS, max: WINDOW_MAX_MS };
/** From this share on, the service is down. It stays so above the lower one. */
const OUTAGE_SHARE = { begins: 0.9, lasts: 0.6 };

/** The requests of a few seconds. */
interface Count {
  readonly atMs: number;
  readonly requests: number;
  readonly errors: number;
  readonly abandoned: number;
  /** Those that were still waiting, while nothing got a response. */
  readonly piled: number;
  readonly origin: Origin;
}

export interface Fault {
  readonly code: RequestFault;
  /** Absent if nearly all requests fail. */
  readonly extent?: FaultExtent;
}

/** A service's recent requests. */
export interface Window {
  /** Oldest first. */
  readonly counts: readonly Count[];
  /** As of the last sample. */
  readonly waiting: number;
  readonly fault?: Fault;
}

/** Call it every few seconds. `sample`: undefined if there was no request. */
export function nextWindow(
  before: Window | undefined,
  sample: TrafficSample | undefined,
  nowMs: number,
): Window | undefined {
  // The control plane knows that the service has no ready instance, and whether it should.
  if (sample?.hasInstances === false) return undefined;
  const waiting = sample?.waiting ?? 0;
  const added = sample ? [countOf(sample, before?.waiting ?? 0, nowMs)] : [];
  const wereSlow = sample !== undefined && answersWaiting(sample, before?.waiting ?? 0);
  const earlier = (before?.counts ?? []).map((it) =>
    wereSlow ? { ...it, requests: it.requests - it.piled, piled: 0 } : it,
  );
  const counts = windowOf(
    [...earlier, ...added].filter(({ requests }) => requests > 0),
    nowMs,
  );
  // Old failures must not begin the next fault.
  if (before?.fault && hasRecovered(counts, nowMs)) return { counts: [], waiting };
  if (counts.length === 0 && waiting === 0) return undefined;
  // The shorter time finds a busy site's fault sooner.
  const recent = counts.filter(({ atMs }) => nowMs - atMs <= FAULT_MS + 1_000);
  const judged = added.some(isBad)
    ? [recent, counts].map(fromFirstBad).find(keepsFailing)
    : undefined;
  return { counts, waiting, fault: judged ? faultOf(judged, before?.fault) : before?.fault };
}

/** Then the requests that seemed to pile up were only slow. A monitor's quick ones do not count. */
function answersWaiting({ tally, waiting }: TrafficSample, waitedBefore: number): boolean {
  const abandoned = tally[TALLY.abandoned] ?? 0;
  // A long poll's client asks again at once, so the pile does not shrink.
  const slow = tally.slice(FIRST_SLOW_BUCKET).reduce((sum, count) => sum + count, 0);
  return slow > abandoned || (waiting < waitedBefore && requestsIn(tally) > abandoned);
}

function countOf(sample: TrafficSample, waitedBefore: number, atMs: number): Count {
  const { tally, waiting, origin = {} } = sample;
  const [errors = 0, abandoned = 0] = [tally[TALLY.errors], tally[TALLY.abandoned]];
  const ended = requestsIn(tally);
  // Long polls wait too, but they do not pile up while nothing gets a response.
  const piled = ended === abandoned ? Math.max(0, waiting - waitedBefore) : 0;
  return {
    atMs,
    requests: ended + piled,
    errors,
    abandoned,
    piled,
    origin: piled > 0 ? {} : origin,
  };
}

function windowOf(counts: readonly Count[], nowMs: number): readonly Count[] {
  let requests = 0;
  const lastDropped = counts.findLastIndex((it) => {
    const limitMs = requests < WINDOW_REQUESTS ? WINDOW_MAX_MS : WINDOW_MS;
    requests += it.requests;
    return nowMs - it.atMs > limitMs;
  });
  return counts.slice(lastDropped + 1);
}

function fromFirstBad(counts: readonly Count[]): readonly Count[] {
  return counts.slice(counts.findIndex(isBad));
}

function keepsFailing(counts: readonly Count[]): boolean {
  const bad = counts.filter(isBad);
  const spanMs = (bad.at(-1)?.atMs ?? 0) - (bad[0]?.atMs ?? 0);
  const hasLasted = bad.length >= SAMPLES_MIN && spanMs >= FAULT_MS;
  return hasLasted && failedIn(bad) >= FAILED_MIN && shareOf(counts) >= FAILED_SHARE;
}

function faultOf(counts: readonly Count[], before: Fault | undefined): Fault {
  const bad = counts.filter(isBad);
  const errors = bad.reduce((sum, it) => sum + it.errors, 0);
  const code = 2 * errors >= failedIn(bad) ? "REQUESTS_FAIL" : "REQUESTS_HANG";
  const { client, path, instanceId } = bad.map(({ origin }) => origin).reduce(commonTo);
  const wasOutage = before !== undefined && before.extent === undefined;
  const isOutage = shareOf(counts) >= (wasOutage ? OUTAGE_SHARE.lasts : OUTAGE_SHARE.begins);
  // An outage does not end because all clients but one have given up.
  if (client !== undefined && path !== undefined && !(wasOutage && isOutage))
    return { code, extent: { type: "URL", path } };
  return isOutage ? { code } : { code, extent: { type: "PART", instanceId } };
}

function hasRecovered(counts: readonly Count[], nowMs: number): boolean {
  const since = fromFirstBad(counts);
  const isLong = nowMs - (since[0]?.atMs ?? nowMs) >= FAULT_MS;
  if (isLong && requestsOf(since) >= WINDOW_REQUESTS && shareOf(since) < FAILED_SHARE / 2)
    return true;
  const times = counts.filter(isBad).map(({ atMs }) => atMs);
  const gapMs = Math.max(0, ...times.slice(1).map((atMs, at) => atMs - (times[at] ?? atMs)));
  const lastFailedMs = times.at(-1) ?? -Infinity;
  const hasResponses = (counts.at(-1)?.atMs ?? -Infinity) > lastFailedMs;
  const { min, max } = hasResponses ? RECOVERED_MS : QUIET_MS;
  return nowMs - lastFailedMs >= Math.min(Math.max(min, 3 * gapMs), max);
}

/** Half the limit, so that a share that hovers around it does not begin and end many faults. */
function isBad(count: Count): boolean {
  return shareOf([count]) >= FAILED_SHARE / 2;
}

function failedIn(counts: readonly Count[]): number {
  return counts.reduce((sum, { errors, abandoned, piled }) => sum + errors + abandoned + piled, 0);
}

function shareOf(counts: readonly Count[]): number {
  return failedIn(counts) / requestsOf(counts);
}

function requestsOf(counts: readonly Count[]): number {
  return counts.reduce((sum, { requests }) => sum + requests, 0);
}
