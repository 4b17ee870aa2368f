/**
 * The object's allocation times, write times and load, timed by the shell: the core has no clock.
 * At the edge the clock stands still while code runs, so work without I/O measures 0 ms.
 */
import { double, integer, type JsonText, object } from "../../protocol/wire/json-document.ts";
import { Distribution } from "../../std/distribution.ts";
import type { Metrics } from "./gauges.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

export class Vitals {
  readonly #allocation = new Distribution({ windowMs: HOUR_MS });
  readonly #allocationLatency = new Distribution({ windowMs: HOUR_MS });
  readonly #store = new Distribution({ windowMs: DAY_MS });
  readonly #load = new LoadAverage();
  #allocations = 0;
  #commits = 0;
  #waitingRequests = 0;
  #fetchMs: number | undefined;

  /** `latencyMs`: from the triggering input to the start of the allocation. */
  allocated(times: { readonly latencyMs: number; readonly tookMs: number }, nowMs: number): void {
    this.#allocations++;
    this.#allocation.add(times.tookMs, nowMs);
    this.#allocationLatency.add(times.latencyMs, nowMs);
  }

  /** A turn was decided and handed to the disk. */
  turned(tookMs: number, nowMs: number): void {
    this.#load.add(tookMs, nowMs);
  }

  /** Everything written so far became durable. */
  stored(tookMs: number, nowMs: number): void {
    this.#store.add(tookMs, nowMs);
    this.#load.add(tookMs, nowMs);
  }

  /** A commit of arriving requests begins. Their number shows a backlog without any clock. */
  gathered(waitingRequests: number): void {
    this.#commits++;
    this.#waitingRequests += waitingRequests;
  }

  /** The state was read from the disk. */
  fetched(tookMs: number): void {
    this.#fetchMs = tookMs;
  }

  metrics(nowMs: number): Metrics {
    const load = this.#load.at(nowMs);
    return {
      "allocator/mesos/allocation_runs": this.#allocations,
      ...this.#allocation.metrics("allocator/mesos/allocation_run_ms", nowMs),
      ...this.#allocationLatency.metrics("allocator/mesos/allocation_run_latency_ms", nowMs),
      ...(this.#fetchMs !== undefined && { "registrar/state_fetch_ms": this.#fetchMs }),
      ...this.#store.metrics("registrar/state_store_ms", nowMs),
      "rimrock/arrivals/commits": this.#commits,
      "rimrock/arrivals/waiting": this.#waitingRequests,
      // An object is one thread.
      "system/cpus_total": 1,
      "system/load_1min": load.one,
      "system/load_5min": load.five,
      "system/load_15min": load.fifteen,
    };
  }
}

/** Unix-style load: a decaying mean of the turns in progress or being stored; 1 is saturation. */
const PERIODS_MS = { one: 60_000, five: 300_000, fifteen: 900_000 };

export type LoadAverages = { readonly [P in keyof typeof PERIODS_MS]: number };

export class LoadAverage {
  #averages: LoadAverages = { one: 0, five: 0, fifteen: 0 };
  #atMs = 0;

  /** `busyMs` of work has just ended. */
  add(busyMs: number, nowMs: number): void {
    const { one, five, fifteen } = this.at(nowMs);
    this.#averages = {
      one: one + busyMs / PERIODS_MS.one,
      five: five + busyMs / PERIODS_MS.five,
      fifteen: fifteen + busyMs / PERIODS_MS.fifteen,
    };
    this.#atMs = nowMs;
  }

  at(nowMs: number): LoadAverages {
    const passedMs = Math.max(0, nowMs - this.#atMs);
    const faded = (period: keyof LoadAverages): number =>
      this.#averages[period] * Math.exp(-passedMs / PERIODS_MS[period]);
    return { one: faded("one"), five: faded("five"), fifteen: faded("fifteen") };
  }
}

/** `/system/stats.json`. Omits memory, which the object cannot measure. */
export function systemStats(metrics: Metrics): string {
  const number = (name: string, write: (value: number) => JsonText): JsonText | undefined => {
    const value = metrics[`system/${name}`];
    return value === undefined ? undefined : write(value);
  };
  return object({
    avg_load_15min: number("load_15min", double),
    avg_load_1min: number("load_1min", double),
    avg_load_5min: number("load_5min", double),
    cpus_total: number("cpus_total", integer),
  });
}
