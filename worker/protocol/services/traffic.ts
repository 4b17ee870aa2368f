/** The HTTP requests that routers passed to a service. */

export interface RequestCounts {
  readonly requests: number;
  /** Responses with a status from 500, including the router's own. */
  readonly errors: number;
  /** The client waited for at least a second, and left without a response. */
  readonly abandoned: number;
  /** The median time until the response began, estimated from buckets that end at 10 s. */
  readonly p50_ms?: number;
  readonly p95_ms?: number;
  readonly p99_ms?: number;
}

export interface ServiceTraffic {
  /** The sum of the steps. */
  readonly total: RequestCounts;
  /** The last 60 minutes or 48 hours, oldest first. The last one is incomplete. */
  readonly steps: readonly (RequestCounts & { readonly start: string })[];
}
