import { expect, test } from "vitest";
import { messageText, retryText, settingsText } from "../../worker/protocol/runs/run-text.ts";
import type { ListedRun } from "../../worker/protocol/runs/runs.ts";
import { shownState } from "../../worker/sdk/views/run.ts";

const run = (counts: object, fields: object = {}): ListedRun => ({
  ...{ id: "a-1", name: "a", state: "WAITING", role: "*", instances: 4, created: "" },
  counts: { WAITING: 0, RUNNING: 0, FINISHED: 0, FAILED: 0, KILLED: 0, ...counts },
  ...fields,
});

test("an array is shown as pending only while none of its instances runs", () => {
  expect(shownState(run({ WAITING: 3, RUNNING: 1 }))).toBe("RUNNING");
  expect(shownState(run({ WAITING: 3, FINISHED: 1 }))).toBe("WAITING");
});

test("one instance's failure is not shown as the result of its array", () => {
  const counts = { RUNNING: 3, FAILED: 1 };
  expect(messageText(run(counts, { message: "exit 1" }))).toBe("First failure: exit 1");
  expect(messageText(run(counts, { state: "KILLING", message: "Killed" }))).toBe("Killed");
});

test("a gang is named as one, and its retry repeats the members that succeeded too", () => {
  const counts = { FINISHED: 3, FAILED: 1 };
  expect(settingsText({ gang: { perAgent: 1 } })).toBe("gang, at most 1 per agent");
  expect(retryText(run(counts, { gang: {} }))).toBe("Queues the whole gang of 4 members again.");
  expect(retryText(run(counts))).toContain("Queues 1 instance again.");
});
