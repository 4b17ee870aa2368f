import { expect, test } from "vitest";
import { TaskLedger } from "../../worker/sdk/scheduler/task-ledger.ts";

const task = (value: string) => ({ task_id: { value }, agent_id: { value: "S1" } });

test("a new stream asks about each task, with growing pauses, until all have answered", () => {
  const ledger = new TaskLedger({ initialMs: 100, maxMs: 1_000 });
  for (const id of ["a", "b"]) ledger.add(id, "S1");
  expect([ledger.isReconciled, ledger.nextDueMs()]).toEqual([false, undefined]);
  ledger.subscribed();
  expect(ledger.due(0, 0)).toMatchObject([{ reconcile: { tasks: [task("a"), task("b")] } }]);
  ledger.update({ ...task("a"), state: "TASK_RUNNING" });
  expect(ledger.due(49, 0)).toEqual([]);
  expect(ledger.due(50, 0)).toMatchObject([{ reconcile: { tasks: [task("b")] } }]);
  expect(ledger.nextDueMs()).toBe(150);
  ledger.update({ ...task("b"), state: "TASK_GONE" });
  expect([ledger.isReconciled, ledger.nextDueMs(), ledger.has("b")]).toEqual([
    true,
    undefined,
    false,
  ]);
});

test("a kill is repeated until the task ends, but rests while it is unreachable", () => {
  const ledger = new TaskLedger();
  const kill = [{ type: "KILL", kill: task("a") }];
  ledger.resumed();
  ledger.add("a", "S1");
  ledger.kill("a");
  expect([0, 29_999, 30_000].map((nowMs) => ledger.due(nowMs, 0))).toEqual([kill, [], kill]);
  ledger.update({ ...task("a"), state: "TASK_UNREACHABLE" });
  expect(ledger.nextDueMs()).toBeUndefined();
  ledger.update({ ...task("a"), state: "TASK_RUNNING" });
  expect(ledger.due(30_001, 0)).toEqual(kill);
  ledger.update({ ...task("a"), state: "TASK_KILLED" });
  expect(ledger.nextDueMs()).toBeUndefined();
});
