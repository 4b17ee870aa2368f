/** The object of a built-in framework on the platform: its SQLite, and its link to the master. */
import { abortAllDurableObjects, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import { MemoryTexts } from "../../../agent/testing/hosts/texts.ts";
import { SqlTexts } from "../../../worker/frameworks/host/sql-texts.ts";
import type { Env } from "../../../worker/objects/env.ts";
import type { Run } from "../../../worker/protocol/runs/runs.ts";
import { post, request, TestAgent } from "../cluster.ts";
import { resetObjects } from "../reset-objects.ts";

afterEach(resetObjects);

const { FRAMEWORK } = env as unknown as Env;

function inRuns<T>(use: (storage: DurableObjectStorage) => T | Promise<T>): Promise<T> {
  return runInDurableObject(FRAMEWORK.getByName("default/runs"), (_, { storage }) => use(storage));
}

test("reading leaves no table, value or alarm, and neither does a first write that fails", async () => {
  expect(await (await request("/runs")).json()).toMatchObject({ runs: [] });
  await inRuns(async (storage) => {
    const texts = new SqlTexts(storage, () => {});
    const failing = () => {
      texts.set("s", "k", "text");
      throw new Error("undone");
    };
    expect(() => texts.transaction(failing)).toThrow("undone");
    const tables = storage.sql.exec("SELECT name FROM sqlite_master WHERE name NOT GLOB '_cf_*'");
    expect([
      ...tables,
      ...storage.kv.list(),
      await storage.getAlarm(),
      texts.get("s", "k"),
    ]).toEqual([null, undefined]);
    texts.transaction(() => texts.transaction(() => texts.set("s", "k", "again")));
    expect(new SqlTexts(storage, () => {}).get("s", "k")).toBe("again");
  });
});

test("a text beyond 2 MB comes back whole, and leaves nothing when it shrinks", () =>
  inRuns((storage) => {
    const texts = new SqlTexts(storage, () => {});
    for (const text of [`x${"😀".repeat(800_000)}`, "short", ""]) {
      texts.set("s", "a", text);
      texts.set("s", "b", "next");
      expect(texts.get("s", "a") === text).toBe(true);
      expect(Array.from(texts.values("s"), ({ length }) => length)).toEqual([text.length, 4]);
      expect(texts.keys("s", { limit: 9 })).toEqual(["a", "b"]);
    }
  }));

test("SQLite lists keys as the store of the other tests does", () =>
  inRuns((storage) => {
    const [sql, memory] = [new SqlTexts(storage, () => {}), new MemoryTexts()];
    const keys = ["", "10", "9", "a", "a%", "a/1", "a/2", "a/é", "a0", "b"];
    for (const texts of [sql, memory])
      texts.transaction(() => {
        for (const key of keys) texts.set("s", key, key);
        texts.set("t", "a/3", "other");
        texts.set("s", "a/2", undefined);
      });
    const ranges = [undefined, "a/", "a%", "c"].flatMap((prefix) =>
      [undefined, ...keys].flatMap((after) => [
        { prefix, after, limit: Number.POSITIVE_INFINITY },
        { prefix, after, limit: 2, order: "DESCENDING" as const },
      ]),
    );
    for (const range of ranges)
      expect(sql.keys("s", range), JSON.stringify(range)).toEqual(memory.keys("s", range));
    expect(sql.spaces()).toEqual(memory.spaces());
  }));

test("a run is launched, and ends after a crash of all objects", async () => {
  const agent = await TestAgent.register({ capabilities: ["MULTI_ROLE"] });
  const { id } = await (await post("/runs", { command: "true" })).json<Run>();
  const shown = async () => (await request(`/runs/${id}`)).json<Run>();
  const [{ number: run = 0 } = {}] = await agent.commands();
  const { frameworkId = "", tasks } = await shown();
  await abortAllDurableObjects();
  // As by its alarm, which does not tell the object its name.
  const nameless = FRAMEWORK.idFromString(FRAMEWORK.idFromName("default/runs").toString());
  await runInDurableObject(FRAMEWORK.get(nameless), () => {});
  const report = () =>
    agent.reportState(frameworkId, tasks[0]?.id ?? "", { state: "TASK_FINISHED", run });
  await expect.poll(async () => (await report()).status).toBe(200);
  await expect.poll(shown).toMatchObject({ state: "FINISHED" });
  const events = async () => (await request("/events/search?types=run")).json();
  await expect
    .poll(events)
    .toMatchObject({ events: [{ type: "run.finished" }, { type: "run.created" }] });
});
