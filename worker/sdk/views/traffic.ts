/** A service's requests, as the CLI and the web UI describe them. */

import type { RequestCounts } from "../../protocol/services/traffic.ts";
import { formatCount, formatNumber } from "../../std/readable.ts";

/** "1,200 requests, 3 errors; p50 12 ms, p95 80 ms, p99 240 ms" */
export function trafficText(counts: RequestCounts): string {
  const { requests, errors, abandoned, p50_ms: p50, p95_ms: p95, p99_ms: p99 } = counts;
  if (requests === 0) return "no requests";
  const left = abandoned > 0 ? `, ${formatNumber(abandoned)} abandoned` : "";
  const latencies = Object.entries({ p50, p95, p99 }).map(
    ([name, ms = 0]) => `${name} ${formatNumber(Math.ceil(ms))} ms`,
  );
  return `${formatCount(requests, "request")}, ${formatCount(errors, "error")}${left}; ${latencies.join(", ")}`;
}
