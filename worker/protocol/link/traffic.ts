/** What routers count about each service's requests, and report to the services framework. */

/** Takes a `TrafficReport`. */
export const TRAFFIC_PATH = "/services/network/traffic";
export const REPORTED_SERVICES_MAX = 500;

/** The latency buckets' upper bounds, which are Prometheus' defaults. One more has the rest. */
export const BUCKETS_MS = [5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000];

/**
 * Positions in a `Tally`. `errors`: responses with a status from 500, except 501 and 505.
 * `abandoned`: the client left without a response. Latency is the time until the response's head,
 * or until the client left.
 */
export const TALLY = { errors: 0, abandoned: 1, sumMs: 2, buckets: 3 } as const;
export const TALLY_LENGTH = TALLY.buckets + BUCKETS_MS.length + 1;

/** Counts of requests. It is an array because thousands are stored. */
export type Tally = readonly number[];
/** By service ID. */
export type Tallies = Readonly<Record<string, Tally>>;

export const REQUEST_FAULTS = ["REQUESTS_FAIL", "REQUESTS_HANG"] as const;
export type RequestFault = (typeof REQUEST_FAULTS)[number];

export const FAULT_PATH_MAX = 200;

/** Which requests fail, if not nearly all. */
export type FaultExtent =
  /** `instanceId`: the instance that all of them went to. */
  | { readonly type: "PART"; readonly instanceId?: string }
  /** Only one client's, to one path. */
  | { readonly type: "URL"; readonly path: string };

export interface TrafficReport {
  readonly hostname: string;
  /** By service ID. They expire unless repeated each minute. Absent: the agent has just started. */
  readonly faults?: Readonly<Record<string, RequestFault>> | undefined;
  /** For some of `faults`. It is separate so that a control plane of 0.2.0 accepts the report. */
  readonly extents?: Readonly<Record<string, FaultExtent>> | undefined;
  /** The requests since the last batch. A retry has the same `id`, and is not counted again. */
  readonly batch?:
    | { readonly id: string; readonly ageMs: number; readonly tallies: Tallies }
    | undefined;
}

export function requestsIn(tally: Tally): number {
  return tally.slice(TALLY.buckets).reduce((sum, count) => sum + count, 0);
}

export function addTallies(a: Tally, b: Tally = []): Tally {
  return a.map((count, at) => count + (b[at] ?? 0));
}

/** The sums for each service, of at most `REPORTED_SERVICES_MAX` with the most requests. */
export function mergeTallies(a: Tallies, b: Tallies): Tallies {
  const merged = new Map(Object.entries(a));
  for (const [id, tally] of Object.entries(b)) merged.set(id, addTallies(tally, merged.get(id)));
  const busiest = [...merged].sort(([, x], [, y]) => requestsIn(y) - requestsIn(x));
  return Object.fromEntries(busiest.slice(0, REPORTED_SERVICES_MAX));
}
