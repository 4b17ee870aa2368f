/**
 * Counts what Cloudflare bills for an instance of an object: requests, written rows, time awake.
 *
 * 1. Rows belong to the cause of the latest event.
 * 2. The object is awake while it serves an event or has a timer. The meter has a timer of its own
 *    only while the object has one, so it never keeps the object awake.
 */

import type { Cause, Counts, MeterPort } from "../ports/meter.ts";
import type { BilledUsage } from "../protocol/cloudflare/billing.ts";
import type { CancelTimer, Runtime, Served } from "../runtime/runtime.ts";
import { Ledger, type StoredLedger } from "./ledger.ts";

/** A timer does not prevent eviction ("Lifecycle of a Durable Object"), except in local workerd. */
const EVICTED_AFTER_MS = 140_000;
/** The most time awake that an eviction hides. */
const TICK_MS = 5_000;

/** What an incoming event costs. */
export type Charge = readonly [cause: Cause, workerRequests: number, objectRequests: number];

export const ALARM: readonly Charge[] = [["timers", 0, 1]];

export interface MeterPorts {
  readonly runtime: Runtime;
  readonly run: number | undefined;
  readonly isFreePlan?: boolean;
  load(): StoredLedger | undefined;
  /** False if the object stores nothing else: an unused or deleted object must stay empty. */
  mayStore(): boolean;
  store(ledger: StoredLedger): void;
}

export class Meter implements Served<MeterPort> {
  /** The runtime for the object's host, whose timers the meter must see. */
  readonly runtime: Runtime;
  readonly #ports: MeterPorts;
  readonly #ledger: Ledger;
  #cause: Cause = "other";
  #openEvents = 0;
  #timers = 0;
  /** The latest event or timer. The heartbeats of an open stream keep this recent. */
  #activeMs: number;
  #countedUntilMs: number;
  #cancelTick: CancelTimer | undefined;
  /** Stays set after a failed write: a full disk must not fill the log. */
  #isStoring = false;

  constructor(ports: MeterPorts) {
    const { runtime, run } = ports;
    const nowMs = runtime.nowMs();
    this.#ports = ports;
    this.#ledger = new Ledger({
      stored: ports.load(),
      run,
      nowMs,
      chance: runtime.seed() / 2 ** 32,
    });
    this.#activeMs = nowMs;
    this.#countedUntilMs = nowMs;
    this.runtime = { ...runtime, after: (delayMs, onDue) => this.#after(delayMs, onDue) };
  }

  /** Runs the handler of an incoming event. The first charge is the event's own. */
  serve<T>(charges: readonly Charge[], handle: () => T): T {
    this.#noteActivity();
    for (const [cause, worker_requests, object_requests] of charges)
      this.#add(cause, { worker_requests, object_requests });
    this.#cause = charges[0]?.[0] ?? "other";
    const result = handle();
    if (!(result instanceof Promise)) return result;
    this.#openEvents++;
    const end = (): void => {
      this.#noteActivity();
      this.#openEvents--;
    };
    result.then(end, end);
    return result;
  }

  /** The cause of the work in progress. */
  get cause(): Cause {
    return this.#cause;
  }

  /** For work that does not come with an event, such as handling the response to a call. */
  blame(cause: Cause): void {
    this.#cause = cause;
  }

  wrote(rows: number): void {
    if (rows > 0) this.#add(this.#cause, { rows_written: rows });
  }

  counts(fromMs: number): Counts {
    this.#countTime();
    return { ...this.#ledger.counts(fromMs), ...(this.#ports.isFreePlan && { isFreePlan: true }) };
  }

  #after(delayMs: number, onDue: () => void): CancelTimer {
    let isPending = true;
    const end = (): void => {
      if (!isPending) return;
      isPending = false;
      this.#countTime();
      this.#timers--;
      this.#planTick();
    };
    const cancel = this.#ports.runtime.after(delayMs, () => {
      this.#noteActivity();
      end();
      onDue();
    });
    this.#countTime();
    this.#timers++;
    this.#planTick();
    return () => {
      cancel();
      end();
    };
  }

  #noteActivity(): void {
    this.#countTime();
    this.#activeMs = this.#countedUntilMs;
    this.#planTick();
  }

  #planTick(): void {
    if (this.#timers === 0 || this.#countedUntilMs >= this.#activeMs + EVICTED_AFTER_MS) {
      this.#cancelTick?.();
      this.#cancelTick = undefined;
      return;
    }
    this.#cancelTick ??= this.#ports.runtime.after(TICK_MS, () => {
      this.#cancelTick = undefined;
      this.#countTime();
      this.#planTick();
    });
  }

  /** Call it before anything changes that keeps the object awake. */
  #countTime(): void {
    const fromMs = this.#countedUntilMs;
    const nowMs = Math.max(this.#ports.runtime.nowMs(), fromMs);
    this.#countedUntilMs = nowMs;
    if (this.#openEvents === 0 && this.#timers === 0) return;
    const untilMs =
      this.#openEvents > 0 ? nowMs : Math.min(nowMs, this.#activeMs + EVICTED_AFTER_MS);
    if (untilMs > fromMs) this.#add("awake", { awake_seconds: (untilMs - fromMs) / 1_000 });
  }

  #add(cause: Cause, usage: Partial<BilledUsage>): void {
    this.#ledger.add(cause, usage, this.#ports.runtime.nowMs());
    if (this.#isStoring || !this.#ledger.isDue) return;
    this.#isStoring = true;
    // Outside the host's transaction, but in time to reach the disk with it.
    queueMicrotask(() => this.#store());
  }

  #store(): void {
    const { mayStore, store, runtime } = this.#ports;
    try {
      if (mayStore()) store(this.#ledger.take());
      this.#isStoring = false;
    } catch (error) {
      runtime.log(
        `could not store the counts for "rimrock cost", whose projection may be too low: ${String(error)}`,
      );
    }
  }
}
