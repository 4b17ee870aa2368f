/** Shows the requests that routers have counted. */

import { anyText, oneOf } from "../../../api/parameters.ts";
import {
  addTallies,
  BUCKETS_MS,
  requestsIn,
  TALLY,
  type Tally,
} from "../../../protocol/link/traffic.ts";
import type { RequestCounts, ServiceTraffic } from "../../../protocol/services/traffic.ts";
import { parametersOf } from "../../route.ts";
import { RINGS } from "../core/traffic.ts";
import { type Asking, serviceNamed } from "./asking.ts";

export function traffic(asking: Asking<"GET /services/traffic">): ServiceTraffic {
  const { env: visit } = asking;
  const table = { id: anyText, step: oneOf(["minute", "hour"]) };
  const { id: given, step: name = "minute" } = parametersOf(asking, table);
  const { id } = serviceNamed(visit, given);
  const { stepMs, length } = RINGS[name];
  const rows = visit.state().cold.traffic.entries({ prefix: `${name} `, limit: length });
  const byStep = new Map(rows.map(([, { step, tallies }]) => [step, tallies[id]]));
  const first = Math.floor(visit.nowMs() / stepMs) - length + 1;
  const tallies = Array.from({ length }, (_, at) => byStep.get(first + at));
  return {
    total: countsOf(tallies.reduce((sum, it) => (it ? addTallies(it, sum) : sum), undefined)),
    steps: tallies.map((it, at) => ({
      start: new Date((first + at) * stepMs).toISOString(),
      ...countsOf(it),
    })),
  };
}

function countsOf(tally: Tally = []): RequestCounts {
  const [errors = 0, abandoned = 0] = [tally[TALLY.errors], tally[TALLY.abandoned]];
  const counts = { requests: requestsIn(tally), errors, abandoned };
  if (counts.requests === 0) return counts;
  const at = (share: number) => Math.round(latencyAt(tally, share * counts.requests) * 10) / 10;
  return { ...counts, p50_ms: at(0.5), p95_ms: at(0.95), p99_ms: at(0.99) };
}

/** Interpolates within the bucket, like Prometheus' `histogram_quantile`. */
function latencyAt(tally: Tally, rank: number): number {
  let [below, fromMs] = [0, 0];
  for (const [at, toMs] of BUCKETS_MS.entries()) {
    const count = tally[TALLY.buckets + at] ?? 0;
    if (below + count >= rank) return fromMs + ((toMs - fromMs) * (rank - below)) / count;
    [below, fromMs] = [below + count, toMs];
  }
  return fromMs;
}
