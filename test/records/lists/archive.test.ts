/** The history that stays in the master object. */
import { expect, test } from "vitest";
import { Disk } from "../../../agent/testing/hosts/disk.ts";
import {
  type Catalog,
  packOf,
  type Shelving,
  shelve,
  shelves,
} from "../../../worker/durable/records/archive/shelves.ts";
import { numbered, Yard } from "./yard.ts";

const ALL = "sort=id&limit=1000&fields=id";

test("tasks and frameworks outlast the log, the 50 completed frameworks and restarts", async () => {
  const yard = await Yard.start({ logBounds: { events: 20, bytes: 1e9 } });
  const { frameworkId } = yard;
  await yard.launchAll(numbered("t", 150));
  for (let n = 0; n < 52; n++) {
    await yard.replaceFramework();
    if (n % 25 > 0) continue;
    yard.site.plane().master.evict();
    await yard.subscribe();
  }
  expect((await yard.site.json("/tasks")).tasks).toEqual([]);
  expect((await yard.site.json("/events/search?types=task")).events).toEqual([]);
  expect(await yard.taskIds(ALL)).toEqual(numbered("t", 150));
  expect(await yard.search("frameworks", "sort=registered&limit=1")).toMatchObject({
    frameworks: [{ id: frameworkId, state: "REMOVED" }],
    states: { REMOVED: 52, CONNECTED: 1 },
  });
});

test("a few completed tasks are found without a row written for them", async () => {
  const yard = await Yard.start();
  await yard.launchAll(["a", "b"]);
  await yard.replaceFramework();
  expect(await yard.taskIds(ALL)).toEqual(["a", "b"]);
  expect(yard.site.plane().store.span("archive")).toBeUndefined();
});

test("completed tasks from before an upgrade are taken over once, even across a crash", async () => {
  const yard = await Yard.start();
  const plane = yard.site.plane();
  await yard.launchAll(numbered("t", 450), { labels: { labels: [{ key: "old" }] } });
  await yard.replaceFramework();
  for (const table of ["event", "archive", "delivery", "outbox"] as const) plane.store.clear(table);
  plane.master.evict();
  await yard.site.settle(plane.wake());
  while (!plane.store.span("archive")?.last) await yard.pass(5);
  expect(plane.store.cold.get("archive", 0)).toContain("inheritance");
  plane.master.evict();
  expect(await yard.taskIds(ALL)).toEqual(numbered("t", 450));
  expect((await yard.search("tasks", "id=t-7&label=old")).tasks).toMatchObject([
    {
      agent: { hostname: "node-10" },
      framework: { name: "f" },
      resources: { cpus: 1 },
      status: { reason: "REASON_FRAMEWORK_REMOVED" },
    },
  ]);
});

test("an import brings its completed tasks, and neither it nor a restore doubles any", async () => {
  const yard = await Yard.start();
  for (const _ of [1, 2]) {
    await yard.launchAll(["again"]);
    await yard.update("again", "TASK_FINISHED");
  }
  const restore = yard.mark();
  await yard.json(`cluster export ${yard.backup}`);
  await yard.json("cluster create blue");
  await yard.json(`cluster import --cluster blue ${yard.backup}`);
  expect((await yard.site.json("/c/blue/tasks/search")).states).toEqual({ TASK_FINISHED: 2 });
  await yard.json(`${restore} --yes`);
  expect(await yard.taskIds(ALL)).toEqual(["again", "again"]);
});

test("a shelf keeps its latest events in few rows, and deletes the others", () => {
  const disk = new Disk();
  const catalog: Catalog = { packs: {}, lastPack: 0 };
  const write: Shelving["write"] = (table, number, after) =>
    void disk.write({ changes: [], coldChanges: [{ table, number, after }] });
  const lines = numbered("n", 3_000).map((id) =>
    JSON.stringify({ time: "2026-01-01T00:00:00.000Z", id }).padEnd(1_000),
  );
  for (let at = 0; at < lines.length; at += 100)
    shelve({ catalog, cold: disk.cold, write }, "removedFrameworks", lines.slice(at, at + 100));
  const { removedFrameworks: packs = [] } = catalog.packs;
  const kept = packs.flatMap((pack) => packOf(disk.cold, pack).lines());
  expect(kept).toEqual(lines.slice(packs[0].first));
  expect(kept.length).toBeGreaterThanOrEqual(shelves.removedFrameworks.kept);
  expect(kept.length - packs[0].count).toBeLessThan(shelves.removedFrameworks.kept);
  expect(disk.span("archive")?.first).toBe(packs[0].number);
  expect(disk.rowsWritten).toBeLessThan(100);
});
