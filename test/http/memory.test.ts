import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { Amount } from "../../worker/api/reserved.ts";
import { TaskCache } from "../../worker/durable/records/lists/task-cache.ts";
import { MemoryBudget, QUEUED_BYTES } from "../../worker/runtime/memory.ts";
import { QueueAccount } from "../../worker/runtime/queue-account.ts";
import { readRequestBody } from "../../worker/runtime/request-body.ts";
import {
  ifRoom,
  Reservation,
  ROOM_WAIT_MS,
  reportMemory,
} from "../../worker/runtime/reservation.ts";
import { type Runtime, systemRuntime } from "../../worker/runtime/runtime.ts";

const MB = 1024 * 1024;
const HUGE: Amount = { lane: "LARGE", bytes: 90 * MB };

let runtime: Runtime;

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] });
  runtime = { ...systemRuntime, memory: new MemoryBudget() };
});

afterEach(() => void vi.useRealTimers());

const metric = (name: string) => runtime.memory.metrics(Date.now())[`rimrock/memory/${name}`];
const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);

/** The runtime of a request that the platform has canceled, or of an evicted object. */
const dead = (): Runtime => ({ ...runtime, after: () => () => {} });

function ask(amount: Amount, holder = runtime) {
  const reservation = new Reservation(holder);
  const asked = { reservation, isTaken: undefined as boolean | undefined };
  void reservation.take(amount).then((isTaken) => {
    asked.isTaken = isTaken;
  });
  return asked;
}

/** A body of spaces, in pieces of 64 KB. */
function upload(bytes: number, { declared = "", stalls = false } = {}) {
  let left = bytes;
  const piece = new Uint8Array(65_536).fill(32);
  const body = new ReadableStream<Uint8Array>({
    pull: (controller) => {
      if (left > 0) controller.enqueue(piece.subarray(0, left));
      else if (!stalls) controller.close();
      left -= piece.length;
    },
  });
  const headers = declared === "" ? {} : { "Content-Length": declared };
  // The option is not in the platform's types.
  const init = { method: "POST", headers, body, duplex: "half" } as RequestInit;
  const reservation = new Reservation(runtime);
  const sent = { reservation, outcome: "WAITING" as string | number, left: () => left };
  void readRequestBody(new Request("http://edge/", init), 8 * MB, reservation).then((read) => {
    const { status, headers } = read.ok ? { status: 0, headers: {} } : read.error;
    sent.outcome = read.ok ? read.value.length : `${status} ${JSON.stringify(headers)}`;
  });
  return sent;
}

describe("requests", () => {
  test("that exceed the budget pass one at a time, and smaller ones do not overtake them", async () => {
    const asked = [HUGE, HUGE, { lane: "LARGE", bytes: MB } as const].map((one) => ask(one));
    for (const [at, { reservation }] of asked.entries()) {
      await pass(1_000);
      expect(asked.map(({ isTaken }) => isTaken)).toEqual(
        asked.map((_, n) => n <= at || undefined),
      );
      reservation.release();
    }
    expect([metric("requests_bytes"), metric("waits"), vi.getTimerCount()]).toEqual([0, 2, 0]);
  });

  test("that are small, and agents' reports, pass while large ones fill the budget", async () => {
    ask(HUGE);
    upload(8 * MB);
    upload(8 * MB);
    await pass(100);
    const small = [upload(300), upload(100_000), upload(100_000, { declared: "100000" })];
    await pass(0);
    expect(small.map(({ outcome }) => outcome)).toEqual([300, 100_000, 100_000]);
    expect(await ifRoom(runtime, reportMemory(2 * MB), async () => "done")).toBe("done");
  });

  test("get 429 after a wait, with their body read to its end", async () => {
    ask(HUGE);
    const sent = [upload(4 * MB), upload(4 * MB, { declared: `${4 * MB}` })];
    await pass(ROOM_WAIT_MS - 100);
    expect(sent.map(({ outcome }) => outcome)).toEqual(["WAITING", "WAITING"]);
    await pass(200);
    for (const { outcome, left } of sent)
      expect([outcome, left() <= 0]).toEqual([expect.stringMatching(/^429 .*Retry-After/), true]);
    expect([metric("requests_bytes"), metric("rejections")]).toEqual([HUGE.bytes, 2]);
  });

  test("that arrive together do not block each other with half of their bodies", async () => {
    const sent = Array.from({ length: 6 }, () => upload(6 * MB));
    for (let waitedMs = 0; waitedMs < 2_000; waitedMs += 50) {
      await pass(50);
      const done = sent.filter(
        ({ outcome, reservation }) => outcome !== "WAITING" && reservation.reserved,
      );
      expect(done.length).toBeLessThanOrEqual(1);
      expect(metric("requests_bytes")).toBeLessThanOrEqual((36 + 16 + 6) * MB);
      done[0]?.reservation.release();
    }
    expect(sent.map(({ outcome }) => outcome)).toEqual(sent.map(() => 6 * MB));
  });

  test("hold what has arrived, and not what they declare", async () => {
    upload(MB, { stalls: true });
    upload(0, { stalls: true, declared: `${8 * MB}` });
    await pass(100);
    expect(metric("requests_bytes")).toBe(MB + 128 * 1024);
  });

  test("that stall are left alone until another needs their memory", async () => {
    const stalled = [];
    for (let count = 0; count < 3; count++) {
      stalled.push(upload(8 * MB, { stalls: true }));
      await pass(60_000);
    }
    expect(stalled.map(({ outcome }) => outcome)).toEqual(["WAITING", "WAITING", "WAITING"]);
    const next = upload(MB);
    await pass(1_000);
    expect(next.outcome).toBe(MB);
    expect(stalled.map(({ outcome }) => outcome)).toContainEqual(expect.stringMatching(/^429/));
  });

  test("that the platform cancels lose their memory and their place before the next gives up", async () => {
    ask(HUGE, dead());
    ask(HUGE, dead());
    const next = ask(HUGE);
    await pass(ROOM_WAIT_MS / 2);
    expect([next.isTaken, metric("requests_bytes")]).toEqual([true, HUGE.bytes]);
  });

  test("keep their memory through a long computation, but not for a long wait", async () => {
    ask(HUGE);
    const next = ask(HUGE);
    vi.setSystemTime(Date.now() + 5_000);
    await pass(2_000);
    expect(next.isTaken).toBe(undefined);
    await pass(30_000);
    expect([next.isTaken, metric("requests_bytes")]).toEqual([false, 0]);
  });

  test("are counted again only by an object in another isolate, also if it fails", async () => {
    const { reservation } = ask(HUGE);
    const work = vi.fn(async () => "done");
    expect(await ifRoom(runtime, reservation.reserved, work)).toBe("done");
    const foreign = { ...HUGE, isolate: "another" };
    expect([ifRoom(runtime, foreign, work), work.mock.calls.length]).toEqual([undefined, 1]);
    reservation.release();
    const failing = ifRoom(runtime, foreign, () => Promise.reject(new Error("aborted")));
    expect(metric("requests_bytes")).toBe(HUGE.bytes);
    await expect(failing).rejects.toThrow("aborted");
    expect(metric("requests_bytes")).toBe(0);
  });
});

/** An object whose readers each leave one megabyte unread. */
function queues(megabytes: number, holder = runtime) {
  const object = { readers: 0 };
  const account = new QueueAccount(holder, {
    queuedBytes: () => object.readers * MB,
    cutSlowest: () => void object.readers--,
  });
  for (let count = 0; count < megabytes; count++) {
    object.readers++;
    account.added(MB);
  }
  return object;
}

describe("stream queues", () => {
  test("of all objects share one limit, at the expense of the largest", async () => {
    const [large, small] = [queues(40), queues(5)];
    await pass(1_000);
    expect([large.readers, small.readers, metric("streams_bytes")]).toEqual([27, 5, QUEUED_BYTES]);
    large.readers = small.readers = 0;
    await pass(1_000);
    expect([metric("streams_bytes"), vi.getTimerCount()]).toEqual([0, 0]);
  });

  test("are not cut for a request, and do not keep it out", async () => {
    const object = queues(32);
    const asked = ask(HUGE);
    await pass(2_000);
    expect([asked.isTaken, object.readers]).toEqual([true, 32]);
  });

  test("of an evicted object stop counting, and abandoned ones let their object sleep", async () => {
    queues(30, dead());
    queues(1);
    await pass(5_000);
    expect(metric("streams_bytes")).toBe(MB);
    await pass(660_000);
    expect(vi.getTimerCount()).toBe(0);
  });
});

test("a cache gives way to a request and to another cache, and then starts again", () => {
  const [one, other] = [new TaskCache(runtime.memory), new TaskCache(runtime.memory)];
  const fill = (cache: TaskCache) => {
    const parsed = cache.open(Date.now());
    parsed.keep(new WeakMap(), {}, 1, 10 * MB);
    return parsed;
  };
  const [first, second] = [fill(one), fill(other)];
  expect([first.isCleared, second.isCleared]).toEqual([true, false]);
  const { reservation } = ask({ lane: "LARGE", bytes: 40 * MB });
  expect([second.isCleared, metric("caches_bytes"), metric("waits")]).toEqual([true, 0, 0]);
  reservation.release();
  expect(fill(other).isFull).toBe(false);
  other.close();
  expect(metric("caches_bytes")).toBe(0);
});
