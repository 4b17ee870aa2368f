/** Built-in frameworks through export, import and restore. */
import { expect, test } from "vitest";
import { MemoryTexts } from "../../../agent/testing/hosts/texts.ts";
import { linesOf } from "../../../worker/backup/lines.ts";
import { exportStore } from "../../../worker/frameworks/host/export.ts";
import { importStaged, stageLine } from "../../../worker/frameworks/host/import.ts";
import { Store } from "../../../worker/frameworks/host/store.ts";
import { exported, importInto } from "../support/backup.ts";
import { startKeeper } from "./keeper.ts";

test("a new cluster gets the definitions of a backup, and subscribes with the same id", async () => {
  const [old, next] = [await startKeeper(), await startKeeper({ agents: 0 })];
  await old.wish({ id: "a", task: { command: { value: "😀".repeat(150_000) } } });
  await importInto(next, await exported(old));
  await next.advance(1_000);
  expect((await next.request("GET", "/services")).json).toMatchObject({
    wishes: await old.wishes(),
    past: ["a"],
  });
  const id = old.plane.state.tables.framework.rows()[0]?.id;
  expect(next.plane.state.tables.framework.rows()).toMatchObject([
    { id, connection: { state: "CONNECTED" } },
  ]);
});

test("an export without secrets has no password of a URI", async () => {
  const c = await startKeeper({ agents: 0 });
  await c.wish({
    id: "a",
    task: { command: { uris: [{ value: "https://me:hunter2@files.example/a" }] } },
  });
  expect((await exported(c)).match(/me:[^@]*@/g)).toEqual(["me:...@", "me:...@"]);
});

test.each([
  ["import", 1],
  ["import", 0],
  ["restore", 1],
  ["restore", 0],
])(
  "the %s of a time with %i definitions keeps the present ones and their tasks",
  async (way, count) => {
    const c = await startKeeper();
    if (count > 0) await c.wish({ id: "a" });
    await c.advance(10_000);
    const then = new Date(Date.now() - 1_000);
    c.plane.recovery.mark(then.toISOString());
    const file = await exported(c);
    await c.wish([{ id: "a" }, { id: "b" }]);
    await c.advance(10_000);
    await (way === "import"
      ? importInto(c, file)
      : c.site.json("/restore", { body: { to: then.getTime() / 1_000 } }));
    await c.advance(100_000);
    expect(c.taskIds()).toEqual(["a.0", "b.0"]);
    c.tasks()[1]?.end();
    await c.settle();
    expect(c.taskIds()).toEqual(["a.0", "b.1"]);
    expect(c.plane.texts("services").spaces()).not.toContain("staged");
  },
);

test("records that the framework cannot load refuse the whole import", async () => {
  const [old, next] = [await startKeeper(), await startKeeper({ agents: 0 })];
  const texts = old.plane.texts("services");
  texts.transaction(() => texts.set("rows/wish", "a", "{"));
  next.site.expectsErrors = true;
  await expect(importInto(next, await exported(old))).rejects.toThrow(
    "the cluster's services cannot be loaded",
  );
  expect([next.plane.state.tables.agent.size, await next.wishes()]).toEqual([0, []]);
});

test("an export holds the moment at which it began", async () => {
  const [store, copy] = [new Store(new MemoryTexts()), new Store(new MemoryTexts())];
  const table = store.cold<string>("t");
  store.texts.transaction(() => {
    for (let at = 100; at < 600; at++) table.put(String(at), "x".repeat(1_000));
  });
  const before = table.entries({ limit: 1_000 });
  const lines: string[] = [];
  for await (const line of linesOf(exportStore(store, { builtIn: "runs", hasSecrets: true }))) {
    if (lines.push(line) > 1) continue;
    store.texts.transaction(() => {
      for (const key of ["100", "598", "new"]) table.put(key, "changed");
      table.delete("599");
    });
  }
  stageLine(copy.texts, { digest: "d", records: `[${lines.slice(0, -1)}]` });
  importStaged(copy.texts, () => {});
  expect(copy.cold("t").entries({ limit: 1_000 })).toEqual(before);
  expect(store.watchers.size).toBe(0);
});
