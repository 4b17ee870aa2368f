import { expect, test } from "vitest";
import { Clock } from "../../agent/testing/hosts/clock.ts";
import type { StoredLedger } from "../../worker/objects/ledger.ts";
import { Meter } from "../../worker/objects/meter.ts";
import type { Cause } from "../../worker/ports/meter.ts";
import { billedUsage, listPrice } from "../../worker/protocol/cloudflare/billing.ts";
import { type Runtime, systemRuntime } from "../../worker/runtime/runtime.ts";
import { prng } from "../../worker/std/prng.ts";

const HOUR_MS = 3_600_000;

/** An object on virtual time, whose instances share one stored value. */
class MeteredObject {
  readonly clock = new Clock();
  readonly timers = new Set<object>();
  readonly logged: string[] = [];
  stored: StoredLedger | undefined;
  writes = 0;
  isInUse = true;
  isDiskFull = false;
  readonly #random = prng(1);
  #instance = {};

  /** Ends the previous instance, as sleep or an eviction does. */
  start(run?: number): Meter {
    const instance = {};
    this.#instance = instance;
    const runtime: Runtime = {
      ...systemRuntime,
      nowMs: () => this.clock.nowMs,
      seed: () => this.#random.below(2 ** 32),
      log: (line) => void this.logged.push(line),
      after: (delayMs, onDue) => {
        const timer = this.clock.after(delayMs, () => {
          if (this.timers.delete(timer) && this.#instance === instance) onDue();
        });
        this.timers.add(timer);
        return () => void this.timers.delete(timer);
      },
    };
    const meter: Meter = new Meter({
      runtime,
      run,
      load: () => structuredClone(this.stored),
      mayStore: () => this.isInUse,
      store: (ledger) => {
        if (this.isDiskFull) throw new Error("SQLITE_FULL");
        this.stored = structuredClone(ledger);
        this.writes++;
        meter.wrote(1);
      },
    });
    return meter;
  }

  pass(durationMs: number): Promise<void> {
    return this.clock.runUntil(this.clock.nowMs + durationMs);
  }
}

function totalOf(meter: Meter, fromMs = 0) {
  const { causes } = meter.counts(fromMs);
  return billedUsage((item) => causes.reduce((sum, [, usage]) => sum + usage[item], 0));
}

function request(meter: Meter, cause: Cause = "other", handle = (): unknown => undefined): void {
  meter.serve([[cause, 1, 1]], handle);
}

test("an object that sleeps after each event is counted right, with few writes", async () => {
  const object = new MeteredObject();
  const wakes = 8_000;
  for (let at = 0; at < wakes; at++) {
    const meter = object.start();
    meter.serve([["timers", 0, 1]], () => meter.wrote(1));
    await object.pass(10_000);
  }
  const total = totalOf(object.start());
  expect(total.object_requests / wakes).toBeCloseTo(1, 0.7);
  expect(total.rows_written / wakes).toBeCloseTo(1, 0.7);
  expect(total.awake_seconds).toBe(0);
  expect(listPrice({ rows_written: object.writes }) / listPrice(total)).toBeLessThan(0.03);
});

test("the time awake before evictions is counted", async () => {
  const object = new MeteredObject();
  for (let at = 0; at < 100; at++) {
    const meter = object.start();
    request(meter, "other", () => meter.runtime.after(HOUR_MS, () => {}));
    await object.pass(102_000);
  }
  expect(totalOf(object.start()).awake_seconds / (100 * 102)).toBeCloseTo(1, 0.9);
});

test("a busy object is counted exactly, and writes for a fifth of a percent", async () => {
  const object = new MeteredObject();
  const meter = object.start();
  for (let at = 0; at < 1_000; at++) {
    meter.serve([["framework|f|DECLINE", 500, 500]], () => {});
    await object.pass(1);
  }
  const total = totalOf(meter);
  expect(total).toMatchObject({ worker_requests: 500_000, rows_written: object.writes });
  expect(listPrice({ rows_written: object.writes }) / listPrice(total)).toBeLessThan(0.002);
});

test("the meter has no timer once the object has none", async () => {
  const object = new MeteredObject();
  const meter = object.start();
  request(meter, "other", () => meter.runtime.after(12_000, () => {}));
  await object.pass(12_000);
  expect(object.timers.size).toBe(0);
  const cancel = meter.runtime.after(HOUR_MS, () => {});
  await object.pass(1_000);
  cancel();
  cancel();
  expect(object.timers.size).toBe(0);
  await object.pass(HOUR_MS);
  expect(totalOf(meter).awake_seconds).toBe(13);
});

test("a timer counts until Cloudflare would evict, and an open call until it ends", async () => {
  const object = new MeteredObject();
  const meter = object.start();
  request(meter, "other", () => meter.runtime.after(2 * HOUR_MS, () => {}));
  await object.pass(HOUR_MS);
  expect(totalOf(meter).awake_seconds).toBe(140);
  request(meter, "other", () => new Promise<void>((done) => object.clock.after(600_000, done)));
  await object.pass(HOUR_MS / 2);
  expect(totalOf(meter).awake_seconds).toBe(140 + 600 + 140);
});

test("old hours are dropped, and a read can leave out more", async () => {
  const object = new MeteredObject();
  const meter = object.start();
  for (let hour = 0; hour < 40; hour++) {
    await object.pass(HOUR_MS);
    meter.serve([["other", 1_000, 0]], () => {});
  }
  await object.pass(0);
  expect(totalOf(meter).worker_requests).toBe(25_000);
  expect(totalOf(meter, object.clock.nowMs - HOUR_MS).worker_requests).toBe(2_000);
  expect(object.stored?.hours.size).toBe(25);
});

test("many small causes are merged, and do not displace a large one", () => {
  const meter = new MeteredObject().start();
  for (let at = 0; at < 1_000; at++) {
    request(meter, `client|c${at}|GET /state`);
    if (at >= 500) request(meter, "framework|f|DECLINE");
  }
  const causes = new Map(meter.counts(0).causes);
  expect(causes.size).toBe(64);
  expect(causes.get("framework|f|DECLINE")?.worker_requests).toBe(500);
  expect(totalOf(meter).worker_requests).toBe(1_500);
});

test("a local cluster counts anew after it was stopped", async () => {
  const object = new MeteredObject();
  object.start(1).serve([["other", 1_000, 0]], () => {});
  await object.pass(HOUR_MS);
  expect(totalOf(object.start(1)).worker_requests).toBeGreaterThan(800);
  expect(object.start(2).counts(0)).toEqual({ sinceMs: object.clock.nowMs, causes: [] });
});

test("an unused object stores nothing, and a failed write is logged once", async () => {
  const object = new MeteredObject();
  const meter = object.start();
  object.isInUse = false;
  request(meter);
  await object.pass(1);
  expect(object.stored).toBeUndefined();
  Object.assign(object, { isInUse: true, isDiskFull: true });
  for (let at = 0; at < 3; at++) {
    request(meter);
    await object.pass(1);
  }
  expect(object.logged).toEqual([expect.stringContaining("SQLITE_FULL")]);
  expect(totalOf(meter).worker_requests).toBe(4);
});
