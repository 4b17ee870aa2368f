import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { fileStore } from "../../worker/sdk/scheduler/file-store.ts";
import { memoryStore } from "../../worker/sdk/scheduler/store.ts";

function newPath(): string {
  const folder = mkdtempSync(join(tmpdir(), "rimrock-store-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return join(folder, "state", "store.jsonl");
}

test.each([
  ["memoryStore", () => memoryStore()],
  ["fileStore", () => fileStore(newPath())],
])("%s saves, replaces, deletes and clears, and keeps copies", async (_, newStore) => {
  const store = newStore();
  expect(await store.load()).toEqual({ tasks: [] });
  const metadata = { text: "a\nü" };
  await store.saveTasks([{ taskId: "__proto__", metadata }, { taskId: "b" }, { taskId: "c" }]);
  metadata.text = "changed";
  await Promise.all([
    store.saveFrameworkId("F1"),
    store.saveTasks([{ taskId: "b", endState: "TASK_FAILED" }]),
    store.deleteTask("c"),
    store.deleteTask("none"),
  ]);
  expect(await store.load()).toEqual({
    frameworkId: "F1",
    tasks: [
      { taskId: "__proto__", metadata: { text: "a\nü" } },
      { taskId: "b", endState: "TASK_FAILED" },
    ],
  });
  await store.clear();
  expect(await store.load()).toEqual({ tasks: [] });
});

test("a crash at any byte of a change loses only that change, and the file stays usable", async () => {
  const path = newPath();
  await fileStore(path).saveFrameworkId("F1");
  const before = statSync(path).size;
  await fileStore(path).saveTasks([{ taskId: "ü" }]);
  const whole = readFileSync(path);
  for (let length = before; length < whole.length; length++) {
    writeFileSync(path, whole.subarray(0, length));
    writeFileSync(`${path}.new`, "left by a crash while compacting");
    await fileStore(path).saveTasks([{ taskId: "next" }]);
    expect(await fileStore(path).load()).toEqual({
      frameworkId: "F1",
      tasks: [{ taskId: "next" }],
    });
  }
});

test("the file is private, and does not grow with the number of changes", async () => {
  const path = newPath();
  const store = fileStore(path);
  await store.saveTasks([{ taskId: "stays" }]);
  for (let metadata = 1; metadata <= 120; metadata++)
    await store.saveTasks([{ taskId: "t", metadata }]);
  expect(readFileSync(path, "utf8").split("\n").length).toBeLessThan(30);
  expect((await fileStore(path).load()).tasks).toEqual([
    { taskId: "stays" },
    { taskId: "t", metadata: 120 },
  ]);
  expect(statSync(path).mode & 0o777).toBe(0o600);
});

const HEADER = '{"rimrock":"scheduler-store","format":1}\n';

test.each([
  ["my notes\n", /is not a scheduler store/],
  [HEADER.replace("1", "2"), /is not a scheduler store of this release/],
  [`${HEADER}{"tasks":\n{}\n`, /line 2 of .* is damaged/],
  [`${HEADER}{}\n{"tasks":[{}]}\n`, /line 3 of .* is damaged/],
])("the file %j is refused and left as it is", async (text, message) => {
  const path = newPath();
  mkdirSync(dirname(path));
  writeFileSync(path, text);
  await expect(fileStore(path).load()).rejects.toThrow(message);
  await expect(fileStore(path).clear()).rejects.toThrow(message);
  expect(readFileSync(path, "utf8")).toBe(text);
});

test("a file that is deleted while in use is written again in full", async () => {
  const path = newPath();
  const store = fileStore(path);
  await store.saveFrameworkId("F1");
  rmSync(dirname(path), { recursive: true });
  await store.saveTasks([{ taskId: "t" }]);
  expect(await fileStore(path).load()).toEqual({ frameworkId: "F1", tasks: [{ taskId: "t" }] });
});

test("outside Node, fileStore says what to use instead", () => {
  const spy = vi.spyOn(process, "getBuiltinModule").mockReturnValue(undefined);
  onTestFinished(() => spy.mockRestore());
  expect(() => fileStore("x")).toThrow("elsewhere, implement SchedulerStore");
});
