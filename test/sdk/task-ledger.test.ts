import { expect, test } from "vitest";
import { TaskLedger } from "../../worker/sdk/task-ledger.ts";
import { FakeMaster } from "./fake-master.ts";
import { start } from "./start-scheduler.ts";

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

test("RECONCILED follows the tasks of a framework that is taken over, and each later round", async () => {
  const master = new FakeMaster();
  const framework = { user: "", name: "test", id: { value: "F7" } };
  const { events, seen } = start(master, { framework, reportsReconciled: true });
  await master.until(() => master.callsOf("RECONCILE").length >= 2);
  const [all, probe] = master.callsOf("RECONCILE");
  expect(all?.reconcile?.tasks).toBeUndefined();
  master.update("old", "TASK_RUNNING");
  master.update(probe?.reconcile?.tasks?.[0]?.task_id.value ?? "", "TASK_UNKNOWN");
  await master.until(() => seen("RECONCILED").length === 1);
  master.cut();
  await master.until(() => seen("SUBSCRIBED").length === 2);
  master.update("old", "TASK_RUNNING");
  await master.until(() => seen("RECONCILED").length === 2);
  const round = ["SUBSCRIBED", "UPDATE", "RECONCILED"];
  expect(events.map(({ type }) => type).filter((type) => type !== "HEARTBEAT")).toEqual([
    ...round,
    "DISCONNECTED",
    ...round,
  ]);
});
