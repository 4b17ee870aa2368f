/** When the outbox sends what, on virtual time. `history.slow.test.ts` has the real database. */
import { expect, test, vi } from "vitest";
import { BATCH_EVENTS } from "../../../worker/durable/records/history/batch.ts";
import type { HistoryDatabase } from "../../../worker/history/database.ts";
import { err, ok } from "../../../worker/std/result.ts";
import { TestDeployment } from "../../control-plane/deployment.ts";
import { FLUSH_MS, numbered, Scene, type SceneOptions } from "./scene.ts";

function spyDatabase() {
  return {
    append: vi.fn<HistoryDatabase["append"]>(async () => ok(undefined)),
    prune: vi.fn<HistoryDatabase["prune"]>(async () => ok(0)),
    candidates: async () => err("Away."),
    usage: async () => err("Away."),
  };
}

async function start(options: SceneOptions = {}) {
  const database = spyDatabase();
  const scene = await Scene.start({ ...options, database });
  const sentIds = () =>
    database.append.mock.calls.flatMap(([, events]) =>
      events.flatMap((text) => JSON.parse(text).task?.id ?? []),
    );
  return { scene, sentIds, ...database };
}

test("a few events wait for the interval and leave in one batch, once", async () => {
  const { scene, append, prune, sentIds } = await start();
  await scene.lose(["a"]);
  await scene.pass(5_000);
  expect(await scene.metric("oldest_pending_secs")).toBe(6);
  await scene.lose(["b"]);
  expect(append).not.toHaveBeenCalled();
  await scene.flush();
  expect(append).toHaveBeenCalledOnce();
  scene.site.plane().master.evict();
  await scene.site.plane().wake();
  await scene.flush();
  expect(sentIds().filter((id) => id.length === 1)).toEqual(["a", "b"]);
  expect(prune).not.toHaveBeenCalled();
});

test("many entries leave at once, in order, in bounded batches; other events do not count", async () => {
  const { scene, append, sentIds } = await start();
  const ids = numbered("t", BATCH_EVENTS);
  // Only the second of a lost task's two events is history.
  await scene.lose(ids.slice(0, BATCH_EVENTS / 2));
  await scene.pass(10);
  expect(await scene.metric("pending_events")).toBeGreaterThan(BATCH_EVENTS);
  expect(append).not.toHaveBeenCalled();
  await scene.lose(ids.slice(BATCH_EVENTS / 2));
  await scene.pass(10);
  expect(sentIds()).toEqual(ids);
  expect(append.mock.calls.length).toBeGreaterThan(1);
});

test("retries slow down to the flush interval, even if the master keeps being evicted", async () => {
  const database = spyDatabase();
  const site = await TestDeployment.start();
  site.expectsErrors = true;
  Object.assign(site.ports ?? {}, { history: { database, flushIntervalMs: 900_000 } });
  const attemptsMs: number[] = [];
  database.append.mockImplementation(async () => {
    attemptsMs.push(site.clock.nowMs);
    return err("Away.");
  });
  await site.token({ kind: "viewer", principal: "vic" });
  for (let step = 0; step < 40; step++) {
    await site.clock.runUntil(site.clock.nowMs + 100_000);
    site.plane().master.evict();
    await site.plane().wake();
  }
  const pauses = attemptsMs
    .slice(1)
    .map((ms, at) => Math.round((ms - (attemptsMs[at] ?? 0)) / 1_000));
  expect(pauses).toEqual([1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 900, 900]);
  database.append.mockResolvedValue(ok(undefined));
  await site.clock.runUntil(site.clock.nowMs + 900_000);
  expect(await site.json("/metrics/snapshot")).toMatchObject({
    "rimrock/history/failing": 0,
    "rimrock/history/pending_events": 0,
  });
});

test("the alarm repeats an evicted master's batch, and then an empty cluster sleeps", async () => {
  const database = spyDatabase();
  const site = await TestDeployment.start();
  Object.assign(site.ports ?? {}, {
    history: { database, flushIntervalMs: 900_000, retentionMs: 86_400_000 },
  });
  database.append.mockReturnValueOnce(new Promise(() => {}));
  await site.token({ kind: "viewer", principal: "vic" });
  for (const calls of [1, 2]) {
    site.plane().master.evict();
    await site.clock.runUntil(site.clock.nowMs + 1_000_000);
    expect(database.append).toHaveBeenCalledTimes(calls);
  }
  expect(database.append.mock.calls[1]).toEqual(database.append.mock.calls[0]);
  const { turns } = site.plane();
  await site.clock.runUntil(site.clock.nowMs + 86_400_000);
  expect(site.plane().turns).toBe(turns);
});

test("a database that never answers delays no call, and gets no second batch", async () => {
  const { scene, append } = await start();
  append.mockReturnValue(new Promise(() => {}));
  await scene.pass(FLUSH_MS);
  await scene.lose(["a"]);
  await scene.pass(2 * FLUSH_MS);
  expect(await scene.taskIds("source=object")).toEqual(["a"]);
  expect(append).toHaveBeenCalledOnce();
});

test("failures are retried ever more slowly and logged once, and the log keeps the events", async () => {
  const { scene, append, sentIds } = await start({ logBounds: { events: 10, bytes: 1e9 } });
  scene.site.expectsErrors = true;
  append.mockResolvedValue(err("Away."));
  const ids = numbered("t", 40);
  for (const id of ids) await scene.lose([id]);
  await scene.pass(FLUSH_MS + 15_000);
  expect([await scene.metric("failures"), await scene.metric("failing")]).toEqual([5, 1]);
  expect(scene.site.plane().logged.filter((line) => line.includes("Away."))).toHaveLength(1);
  append.mockReset();
  await scene.flush();
  expect(sentIds()).toEqual(ids);
  expect([await scene.metric("dropped_events"), await scene.metric("failing")]).toEqual([0, 0]);
});

test("a full log drops its oldest events, and the audit counts them all", async () => {
  const { scene, sentIds } = await start({ logBounds: { events: 10, bytes: 30_000 } });
  for (const prefix of "abcdef") await scene.lose(numbered(prefix, 10));
  await scene.flush();
  expect(sentIds()).not.toContain("a0");
  expect(sentIds()).toContain("f9");
  const entries = async () =>
    (await scene.lab.json("/audit")).entries.filter(
      ({ call }: { call: string }) => call === "HISTORY_DROPPED",
    );
  const [first, ...others] = await entries();
  expect(others).toEqual([]);
  scene.site.plane().master.evict();
  const after = String(await scene.metric("dropped_events"));
  await scene.pass(1);
  expect(await entries()).toMatchObject([
    { changes: [{ before: first.changes[0].after, after }] },
    { changes: [{ before: "0" }] },
  ]);
});

test("retention deletes slices until none is left, and then rests", async () => {
  const { scene, prune } = await start({ retentionMs: 86_400_000 });
  prune.mockResolvedValueOnce(ok(2_000)).mockResolvedValueOnce(ok(7));
  await scene.flush();
  const beforeMs = scene.site.clock.nowMs - 1_000 - 86_400_000;
  await scene.lose(["a"]);
  await scene.flush();
  expect(prune.mock.calls).toEqual([[beforeMs], [beforeMs], [beforeMs]]);
  expect(await scene.metric("deleted_rows")).toBe(2_007);
});
