import { expect, onTestFinished, test, vi } from "vitest";
import { longLived, memoryStore, Scheduler, type SchedulerStore } from "../../worker/sdk/index.ts";
import { FRAMEWORK, gate, listen, newCluster, start, subscribed } from "./start-scheduler.ts";

const KEPT = { task_id: "kept", metadata: { line: 1 } };

/** Its method `name` first runs `before`, which may wait or throw. */
function hooked(name: keyof SchedulerStore, before: (...args) => unknown, store = memoryStore()) {
  const hook = async (...args) => {
    await before(...args);
    return Reflect.apply(store[name], store, args);
  };
  return { ...store, [name]: hook };
}

function diskFull(): never {
  throw new Error("disk full");
}

/** A store whose scheduler has stopped while the tasks "kept" and "plain" run. */
async function stopped(framework = longLived(FRAMEWORK)) {
  const options = { store: memoryStore(), framework };
  const { cluster, scheduler, controller, launch, reported } = await subscribed(options);
  await launch(KEPT, "plain");
  for (const id of ["kept", "plain"]) await reported(id, "TASK_RUNNING");
  await cluster.advance("1s");
  controller.abort();
  return { cluster, options, frameworkId: scheduler.frameworkId ?? "" };
}

test("a restarted scheduler reads its tasks, resumes the framework and reconciles", async () => {
  const { cluster, options, frameworkId } = await stopped();
  const agentId = expect.any(String);
  expect(await new Scheduler({ ...cluster.connection, ...options }).storedTasks()).toEqual([
    { taskId: "kept", agentId, metadata: { line: 1 } },
    { taskId: "plain", agentId },
  ]);
  const { scheduler, reported } = start(cluster, options);
  // A call that waits for the subscription also waits for the store.
  await cluster.wait(scheduler.kill("plain"));
  await reported("kept", "TASK_RUNNING");
  await reported("plain", "TASK_KILLED");
  expect(scheduler.frameworkId).toBe(frameworkId);
});

test("a task that has ended leaves the store, but with metadata only when it is forgotten", async () => {
  const { cluster, options } = await stopped();
  const { scheduler } = await subscribed(options, cluster);
  await expect(scheduler.forgetTask("kept")).rejects.toThrow("kept, which may be running");
  await cluster.wait(Promise.all([scheduler.kill("kept"), scheduler.kill("plain")]));
  await cluster.advance("30s");
  await cluster.wait(scheduler.reconcile(["kept"]));
  await cluster.advance("1s");
  expect((await options.store.load()).tasks).toMatchObject([
    { taskId: "kept", endState: "TASK_KILLED", metadata: { line: 1 } },
  ]);
  await scheduler.forgetTask("kept");
  await scheduler.forgetTask("never launched");
  expect((await options.store.load()).tasks).toEqual([]);
});

test("the ID is stored before SUBSCRIBED is delivered, and a task before its launch is sent", async () => {
  const [id, task] = [gate(), gate()];
  const store = hooked(
    "saveTasks",
    () => task.opened,
    hooked("saveFrameworkId", () => id.opened),
  );
  const { cluster, scheduler, events, proxy, nextOffer, reported } = start(newCluster(), { store });
  await cluster.advance("5s");
  expect(events).toEqual([]);
  id.open();
  const offer = await nextOffer();
  const { resources } = offer;
  const launched = scheduler.launch(offer, [
    { name: "t", task_id: "t", command: { value: "x" }, resources },
  ]);
  await cluster.advance("5s");
  expect(proxy.callsOf("ACCEPT")).toEqual([]);
  task.open();
  await cluster.wait(launched);
  await reported("t", "TASK_RUNNING");
});

test("a task that was stored but never sent is reported as ended after a restart", async () => {
  const { cluster, options } = await stopped();
  await options.store.saveTasks([{ taskId: "unsent", metadata: 1 }]);
  const { scheduler, reported } = start(cluster, options);
  await reported("unsent", "TASK_UNKNOWN");
  expect(await scheduler.storedTasks()).toContainEqual({
    taskId: "unsent",
    metadata: 1,
    endState: "TASK_UNKNOWN",
  });
});

test("a task that was reported lost, and whose agent returns, counts as running again", async () => {
  const { cluster, scheduler, launch, reported } = await subscribed({ store: memoryStore() });
  await launch(KEPT);
  await reported("kept", "TASK_RUNNING");
  cluster.agent("a1").cut("5min");
  await reported("kept", "TASK_LOST");
  expect(await scheduler.storedTasks()).toMatchObject([{ endState: "TASK_LOST" }]);
  await cluster.quiet();
  expect(await scheduler.storedTasks()).toEqual([
    { taskId: "kept", agentId: expect.any(String), metadata: { line: 1 } },
  ]);
});

test("an end whose handler failed is reported again, even if the master does not repeat it", async () => {
  const store = memoryStore();
  const { cluster, run, launch, failed } = await subscribed({ store });
  run.onEvent = async ({ type }) => (type === "UPDATE" ? diskFull() : undefined);
  await launch({ task_id: "invalid", command: undefined });
  expect(await cluster.wait(failed)).toMatchObject({ message: "disk full" });
  await start(cluster, { store }).reported("invalid", "TASK_LOST");
  await cluster.until(async () => (await store.load()).tasks.length === 0);
});

test("an end that cannot be stored is neither delivered nor acknowledged, so the next start gets it", async () => {
  const { cluster, options } = await stopped();
  const store = hooked("saveTasks", diskFull, options.store);
  const { scheduler, failed, states } = await subscribed({ ...options, store }, cluster);
  await cluster.wait(scheduler.kill("kept"));
  expect(await cluster.wait(failed)).toMatchObject({
    code: "STORE_FAILED",
    message: "the scheduler's store failed to save task kept: disk full",
  });
  expect(states("kept")).not.toContain("TASK_KILLED");
  const next = start(cluster, options);
  await cluster.until(() =>
    next.seen("UPDATE").some(({ status }) => status.state === "TASK_KILLED" && status.uuid),
  );
});

test.each([
  ["a failing store", hooked("saveTasks", diskFull), 1, "disk full"],
  ["metadata that is not JSON", memoryStore(), 1n, "BigInt"],
])("%s fails the launch, and nothing is sent", async (_, store, metadata, reason) => {
  const { scheduler, proxy, launch } = await subscribed({ store });
  const message = expect.stringMatching(`so they were not launched: .*${reason}`);
  await expect(launch({ metadata })).rejects.toMatchObject({
    code: "STORE_FAILED",
    retryable: false,
    message,
  });
  expect([proxy.callsOf("ACCEPT"), await scheduler.storedTasks()]).toEqual([[], []]);
});

test.each([
  ["load", "load", 0],
  ["saveFrameworkId", "save the framework's ID", 1],
] as const)(
  "a store that fails in %s ends the loop before any event",
  async (name, action, calls) => {
    const { cluster, failed, events, proxy } = start(newCluster(), {
      store: hooked(name, diskFull),
    });
    const message = `the scheduler's store failed to ${action}: disk full`;
    expect(await cluster.wait(failed)).toMatchObject({ code: "STORE_FAILED", message });
    expect([events, proxy.calls.length]).toEqual([[], calls]);
  },
);

test("teardown empties the store, and the next start is a new framework", async () => {
  const { cluster, options, frameworkId } = await stopped();
  const { scheduler, failed } = await subscribed(options, cluster);
  await cluster.wait(scheduler.teardown());
  expect(await cluster.wait(failed)).toBeUndefined();
  expect(await options.store.load()).toEqual({ tasks: [] });
  expect((await subscribed(options, cluster)).scheduler.frameworkId).not.toBe(frameworkId);
});

test.each(["an operator", "the failover timeout"])(
  "after %s has removed the framework, the next start is a new one whose old tasks end",
  async (who) => {
    const { cluster, options, frameworkId } = await stopped({ ...FRAMEWORK, failover_timeout: 30 });
    const teardown = { framework_id: frameworkId };
    if (who === "an operator")
      await cluster.wait(cluster.operator.change({ type: "TEARDOWN", teardown }));
    else await cluster.advance("5min");
    const { scheduler, reported, launch } = start(cluster, options);
    for (const id of ["kept", "plain"]) await reported(id, "TASK_LOST");
    expect(scheduler.frameworkId).not.toBe(frameworkId);
    await launch("new");
    expect(await options.store.load()).toMatchObject({
      frameworkId: scheduler.frameworkId,
      tasks: [{ taskId: "kept", endState: "TASK_LOST" }, { taskId: "new" }],
    });
  },
);

test("a framework that is removed while its scheduler runs does not come back by itself", async () => {
  const { cluster, options, frameworkId: framework_id } = await stopped();
  const { failed } = await subscribed(options, cluster);
  await cluster.wait(cluster.operator.change({ type: "TEARDOWN", teardown: { framework_id } }));
  expect(await cluster.wait(failed)).toMatchObject({ code: "FRAMEWORK_REMOVED" });
});

test("a new store learns the tasks of the framework that is named, and refuses another one", async () => {
  const { cluster, frameworkId: id } = await stopped();
  const store = memoryStore();
  const named = (id: string) =>
    listen(
      new Scheduler({ ...cluster.connection, store, framework: longLived({ ...FRAMEWORK, id }) }),
    );
  named(id);
  await cluster.until(async () => (await store.load()).tasks.length === 2);
  expect(await cluster.wait(named("other").failed)).toMatchObject({
    code: "INVALID_CALL",
    message: expect.stringContaining(`the store belongs to framework ${id}, not other`),
  });
});

test("a scheduler that was replaced stores no more launches", async () => {
  const store = memoryStore();
  const { cluster, failed, launch } = await subscribed({ store });
  await cluster.advance("20s");
  start(cluster, { store });
  expect(await cluster.wait(failed)).toMatchObject({ code: "FAILED_OVER" });
  await expect(launch("late")).rejects.toMatchObject({ code: "NOT_SUBSCRIBED" });
  expect((await store.load()).tasks).toEqual([]);
});

test("stored tasks cannot be read without a store", async () => {
  const scheduler = new Scheduler({ master: "http://master.test", framework: FRAMEWORK });
  await expect(scheduler.storedTasks()).rejects.toThrow("set the `store` option");
});

test("metadata without a store gets one warning", async () => {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const { launch } = await subscribed({});
  await launch(KEPT);
  await launch({ ...KEPT, task_id: "second" });
  expect(warn.mock.calls).toEqual([[expect.stringContaining("give the Scheduler a 'store'")]]);
});
