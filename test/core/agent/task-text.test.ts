import { expect, test } from "vitest";
import { REQUEST_BYTES } from "../../../worker/protocol/limits.ts";
import { decodeTasks } from "../../../worker/protocol/link/task-text.ts";
import { assert } from "../../../worker/std/assert.ts";
import { Bench, framework, task, types } from "./bench.ts";

const launchOf = (text: string) =>
  decodeTasks({
    type: "RUN_TASK",
    number: 1n,
    launch: { framework: framework("f1"), tasks: [text] },
  });

test("a task that arrives as text is stored as that text", () => {
  const text = JSON.stringify(task("t1"), null, 1);
  const command = launchOf(text);
  assert(command.ok, "the task decodes");
  const bench = new Bench();
  expect(types(bench.commands(command.value))).toContain("LAUNCH");
  expect(bench.runRow(1)?.info).toBe(text);
});

test("a text that is not a task is an error", () => {
  expect(launchOf("{}").ok).toBe(false);
});

test("a task that fits a binary request can be read back, although its JSON is longer", () => {
  const bench = new Bench();
  const labels = { labels: [{ key: "k", value: "\n".repeat(REQUEST_BYTES / 2) }] };
  bench.run(1, task("t1", { labels }));
  expect(types(bench.crash([]))).toContain("LAUNCH");
});
