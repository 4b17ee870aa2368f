import { expect, test } from "vitest";
import { sleep } from "../../worker/sdk/clock.ts";
import { FRAMEWORK, gate, newCluster, start, subscribed } from "./start-scheduler.ts";

test("a lost stream is opened again with the framework's id, and a DISCONNECTED event says why", async () => {
  const { cluster, seen, proxy, scheduler } = await subscribed();
  const id = { value: scheduler.frameworkId };
  cluster.breakStream();
  await cluster.until(() => seen("SUBSCRIBED").length === 2);
  expect(seen("SUBSCRIBED")).toMatchObject([{ resumed: false }, { resumed: true }]);
  expect(seen("DISCONNECTED")).toMatchObject([{ error: { code: "UNAVAILABLE" } }]);
  expect(proxy.callsOf("SUBSCRIBE")[0]?.framework_id).toBeUndefined();
  expect(proxy.callsOf("SUBSCRIBE")[1]).toMatchObject({
    framework_id: id,
    subscribe: { framework_info: { id } },
  });
});

test("a master that is away is tried again with growing pauses until it is back", async () => {
  const cluster = newCluster();
  cluster.lose("SUBSCRIBE", { times: 4 });
  const backOff = { initialMs: 400, maxMs: 2_000 };
  const { seen } = await subscribed({ backOff, random: () => 0.5 }, cluster);
  const error = { code: "UNAVAILABLE", message: expect.stringContaining("connection reset") };
  expect(seen("DISCONNECTED")).toMatchObject(
    [300, 600, 1_200, 1_500].map((retry_in_ms) => ({ error, retry_in_ms })),
  );
});

test("silence of several heartbeat intervals ends a stream", async () => {
  const { cluster, seen } = await subscribed({ heartbeatsMissedMax: 5 });
  await cluster.advance("5s");
  cluster.delay("HEARTBEAT", "10min");
  await cluster.advance("60s");
  expect(seen("DISCONNECTED")).toEqual([]);
  await cluster.advance("20s");
  expect(seen("DISCONNECTED")).toMatchObject([{ error: { code: "HEARTBEAT_LOST" } }]);
  expect(seen("SUBSCRIBED")).toHaveLength(2);
});

test("the master's heartbeats keep a stream alive, however slow the author's code is", async () => {
  const { cluster, scheduler, seen, run, proxy } = await subscribed({ heartbeatsMissedMax: 3 });
  run.onEvent = () => sleep(scheduler.clock, 100_000);
  await cluster.advance("4min");
  expect(proxy.callsOf("SUBSCRIBE")).toHaveLength(1);
  expect(seen("DISCONNECTED")).toEqual([]);
});

test("a subscription that is answered without events is given up after its time", async () => {
  const cluster = newCluster();
  cluster.delay("SUBSCRIBED", "10min");
  const { seen } = await subscribed({ subscribeTimeoutMs: 3_000 }, cluster);
  expect(seen("DISCONNECTED")).toMatchObject([{ error: { code: "HEARTBEAT_LOST" } }]);
});

test("after a re-subscription every living task is asked about, again and again until each is answered", async () => {
  const { cluster, scheduler, proxy, launch, reported } = await subscribed();
  await launch("t1", "t2", "t3");
  await reported("t2", "TASK_RUNNING");
  await cluster.wait(scheduler.kill("t2"));
  await cluster.advance("30s");
  expect(proxy.callsOf("RECONCILE")).toEqual([]);
  cluster.lose("RECONCILE");
  cluster.delay("UPDATE", "20s", { task: "t3" });
  cluster.breakStream();
  await cluster.advance("1min");
  const asked = () =>
    proxy
      .callsOf("RECONCILE")
      .map(({ reconcile }) => reconcile?.tasks?.map(({ task_id }) => task_id.value).join());
  const [lost, first, ...later] = asked();
  expect([lost, first, new Set(later)]).toEqual(["t1,t3", "t1,t3", new Set(["t3"])]);
  await cluster.advance("2min");
  expect(asked()).toHaveLength(2 + later.length);
});

test.each([
  ["lose", "TASK_LOST"],
  ["loseResponse", "TASK_RUNNING"],
] as const)(
  "a task whose ACCEPT fails (%s) is asked about, and turns out %s",
  async (fault, state) => {
    const { cluster, proxy, launch, states } = await subscribed();
    cluster[fault]("ACCEPT");
    await expect(launch("t1")).rejects.toMatchObject({ code: "UNAVAILABLE", retryable: true });
    await cluster.advance("1min");
    expect(states("t1").at(-1)).toBe(state);
    for (const type of ["ACCEPT", "SUBSCRIBE", "RECONCILE"] as const)
      expect(proxy.callsOf(type), type).toHaveLength(1);
  },
);

/** A framework whose scheduler has stopped while the task "old" runs. */
async function abandoned() {
  const { cluster, scheduler, controller, launch, reported } = await subscribed();
  await launch("old");
  await reported("old", "TASK_RUNNING");
  await cluster.advance("1s");
  controller.abort();
  return { cluster, framework: { ...FRAMEWORK, id: { value: scheduler.frameworkId ?? "" } } };
}

test("a scheduler that takes a framework over asks for all of its tasks once", async () => {
  const { cluster, framework } = await abandoned();
  const { seen, proxy } = await subscribed({ framework }, cluster);
  await cluster.advance("1min");
  expect(proxy.callsOf("RECONCILE").filter(({ reconcile }) => !reconcile?.tasks)).toHaveLength(1);
  expect(seen("SUBSCRIBED")).toMatchObject([{ framework_id: framework.id }]);
  expect(seen("UPDATE")).toMatchObject([{ taskId: "old", status: { state: "TASK_RUNNING" } }]);
});

test("a takeover learns of the framework's tasks even if its first stream loses the answers", async () => {
  const { cluster, framework } = await abandoned();
  cluster.lose("UPDATE");
  await start(cluster, { framework }).reported("old", "TASK_RUNNING");
});

test("RECONCILED follows the tasks of a framework that is taken over, and each later round", async () => {
  const { cluster, framework } = await abandoned();
  const { events, seen } = start(cluster, { framework, reportsReconciled: true });
  await cluster.until(() => seen("RECONCILED").length === 1);
  cluster.breakStream();
  await cluster.until(() => seen("RECONCILED").length === 2);
  const round = ["SUBSCRIBED", "UPDATE", "RECONCILED"];
  const types = events
    .map(({ type }) => type)
    .filter((type) => type !== "HEARTBEAT" && type !== "OFFERS");
  expect(types).toEqual([...round, "DISCONNECTED", ...round]);
});

test("offers that were still queued when the stream was lost are thrown away, updates are kept", async () => {
  const { cluster, scheduler, events, seen, run, proxy } = await subscribed();
  await cluster.until(() => seen("OFFERS").length === 1);
  const handler = gate();
  run.onEvent = () => handler.opened;
  await cluster.wait(scheduler.reconcile(["first", "queued"]));
  await cluster.wait(
    scheduler.decline(seen("OFFERS")[0].offers, { filters: { refuse_seconds: 0 } }),
  );
  await cluster.advance("10s");
  const before = events.length;
  cluster.breakStream();
  await cluster.until(() => proxy.callsOf("SUBSCRIBE").length === 2);
  handler.open();
  await cluster.until(() => seen("SUBSCRIBED").length === 2);
  expect(events.slice(before, before + 3)).toMatchObject([
    { type: "UPDATE", taskId: "queued" },
    { type: "DISCONNECTED" },
    { type: "SUBSCRIBED" },
  ]);
});

test("a kill outlives a lost stream; an accept does not", async () => {
  const { cluster, scheduler, proxy, launch, reported } = await subscribed();
  await launch("t1");
  await reported("t1", "TASK_RUNNING");
  cluster.lose("KILL");
  cluster.breakStream();
  await cluster.until(() => !scheduler.subscribed);
  await expect(scheduler.accept({})).rejects.toMatchObject({ code: "NOT_SUBSCRIBED" });
  await cluster.wait(scheduler.kill({ task_id: { value: "t1" } }));
  expect(proxy.callsOf("KILL")).toHaveLength(2);
  await reported("t1", "TASK_KILLED");
});

test("a call whose stream the master does not know any more makes the scheduler subscribe again", async () => {
  const { cluster, seen, scheduler, proxy } = await subscribed();
  proxy.refuse("REVIVE", 403, "Framework is not subscribed");
  await cluster.wait(scheduler.revive());
  expect(proxy.callsOf("REVIVE")).toHaveLength(2);
  expect(proxy.callsOf("SUBSCRIBE")).toHaveLength(2);
  expect(seen("DISCONNECTED")).toMatchObject([{ error: { code: "NOT_SUBSCRIBED", status: 403 } }]);
});

test("suppressed roles stay suppressed over a restart of the master", async () => {
  const capabilities = [{ type: "MULTI_ROLE" }] as const;
  const framework = { ...FRAMEWORK, roles: ["a", "b"], capabilities };
  const { cluster, seen, scheduler, proxy, nextOffer } = await subscribed({ framework });
  await cluster.wait(scheduler.suppress());
  await cluster.wait(scheduler.revive({ roles: ["b"] }));
  cluster.master.restart();
  await cluster.until(() => seen("SUBSCRIBED").length === 2);
  const [first, ...later] = proxy
    .callsOf("SUBSCRIBE")
    .map((call) => call.subscribe?.suppressed_roles);
  expect([first, later.at(-1)]).toEqual([undefined, ["a"]]);
  expect((await nextOffer()).allocation_info?.role).toBe("b");
});

test("a refused framework ends the subscription with the master's words", async () => {
  const cluster = newCluster();
  const { failed, proxy } = start(cluster, { framework: { ...FRAMEWORK, role: "a b" } });
  expect(await cluster.wait(failed)).toMatchObject({
    code: "REFUSED",
    message: expect.stringMatching(/^the master ended the subscription: .*'a b'/),
  });
  expect(proxy.callsOf("SUBSCRIBE")).toHaveLength(1);
});

test("a framework that failed over to another instance does not fight for its id", async () => {
  const { cluster, failed, proxy, seen } = await subscribed();
  const framework = { ...FRAMEWORK, id: seen("SUBSCRIBED")[0].framework_id };
  const successor = start(cluster, { framework });
  expect(await cluster.wait(failed)).toMatchObject({ code: "FAILED_OVER" });
  expect(proxy.callsOf("SUBSCRIBE")).toHaveLength(1);
  expect(successor.seen("DISCONNECTED")).toEqual([]);
});

test("a replaced scheduler whose call fails first does not displace its successor", async () => {
  const { cluster, failed, proxy, seen, scheduler } = await subscribed();
  await cluster.advance("20s");
  cluster.delay("ERROR", "1s");
  const framework = { ...FRAMEWORK, id: seen("SUBSCRIBED")[0].framework_id };
  const successor = await subscribed({ framework }, cluster);
  await expect(cluster.wait(scheduler.accept({}))).rejects.toMatchObject({
    code: "NOT_SUBSCRIBED",
  });
  expect(await cluster.wait(failed)).toMatchObject({ code: "FAILED_OVER" });
  expect(proxy.callsOf("SUBSCRIBE")).toHaveLength(1);
  expect(successor.seen("DISCONNECTED")).toEqual([]);
});

test.each([
  [302, { Location: "/login?secret" }],
  [307, { Location: "/login?secret" }],
  [307, { Location: "//id.test/?secret" }],
  [200, { "Content-Type": "text/html" }],
  [403, { "Content-Type": "text/html" }],
])("a kill outlasts an access proxy that responds with %i %j", async (status, headers) => {
  const cluster = newCluster();
  const { master, transport } = cluster.connection;
  let isSignedOut = false;
  const page = () => new Response("<html>", { headers: { "Content-Type": "text/html" } });
  const send = async (request: Request, signal: AbortSignal): Promise<Response> => {
    if (!request.url.startsWith(`${master}/api/`)) return page();
    return isSignedOut
      ? new Response("<html>", { status, headers })
      : transport.send(request, signal);
  };
  const { scheduler, seen, states } = await subscribed({ transport: { send } }, cluster);
  isSignedOut = true;
  const error = await cluster.wait(scheduler.accept({}).catch((cause) => cause));
  expect(error).toMatchObject({ code: "UNAVAILABLE", message: expect.stringMatching(/proxy/) });
  expect(error.message).not.toContain("secret");
  const killed = scheduler.kill("t1");
  cluster.breakStream();
  await cluster.until(() => seen("DISCONNECTED").length >= 2);
  isSignedOut = false;
  await cluster.wait(killed);
  await cluster.advance("10s");
  // The master answers each KILL of an unknown task.
  expect(states("t1")).toEqual(["TASK_LOST"]);
});

test.each([
  [401, "", "UNAUTHENTICATED"],
  [403, "no", "FORBIDDEN"],
  [404, "", "NOT_FOUND"],
  [415, "", "UNSUPPORTED"],
  [400, "Failed to validate scheduler::Call", "INVALID_CALL"],
])("a subscription answered with %i is not tried again", async (status, body, code) => {
  const cluster = newCluster({ agents: {} });
  const { failed, proxy } = start(cluster);
  proxy.refuse("SUBSCRIBE", status, body);
  expect(await cluster.wait(failed)).toMatchObject({ code, status });
  expect(proxy.callsOf("SUBSCRIBE")).toHaveLength(1);
});

test.each([429, 500, 502, 503])(
  "a subscription answered with %i is tried again",
  async (status) => {
    const cluster = newCluster({ agents: {} });
    const { seen, proxy } = start(cluster);
    proxy.refuse("SUBSCRIBE", status);
    await cluster.until(() => seen("SUBSCRIBED").length === 1);
    expect(seen("DISCONNECTED")).toMatchObject([{ error: { code: "UNAVAILABLE", status } }]);
  },
);

test("teardown ends the subscription without an error, also when the master was away", async () => {
  const { cluster, scheduler, failed, seen, proxy } = await subscribed();
  proxy.away = true;
  cluster.breakStream();
  await cluster.until(() => seen("DISCONNECTED").length >= 2);
  expect(seen("DISCONNECTED")[1].error.message).toContain("ECONNREFUSED");
  const torn = scheduler.teardown();
  proxy.away = false;
  await cluster.wait(torn);
  expect(await cluster.wait(failed)).toBeUndefined();
  expect(proxy.callsOf("TEARDOWN")).toHaveLength(1);
});

test("a teardown whose response is lost still ends without an error", async () => {
  const { cluster, scheduler, failed } = await subscribed();
  cluster.loseResponse("TEARDOWN");
  await cluster.wait(scheduler.teardown());
  expect(await cluster.wait(failed)).toBeUndefined();
});

test("a framework that an operator removed ends with FRAMEWORK_REMOVED", async () => {
  const { cluster, failed, seen } = await subscribed();
  const teardown = { framework_id: seen("SUBSCRIBED")[0].frameworkId };
  await cluster.wait(cluster.operator.change({ type: "TEARDOWN", teardown }));
  expect(await cluster.wait(failed)).toMatchObject({ code: "FRAMEWORK_REMOVED" });
});

test("a new stream reconciles pending operations, but not finished ones", async () => {
  const capabilities = [{ type: "RESERVATION_REFINEMENT" }] as const;
  const framework = { ...FRAMEWORK, role: "web", capabilities };
  const { cluster, scheduler, seen, proxy, nextOffer } = await subscribed({ framework });
  const reservations = [{ type: "DYNAMIC", role: "web" }] as const;
  const resources = [{ name: "cpus", type: "SCALAR", scalar: { value: 1 }, reservations }] as const;
  const reserve = async (id: string): Promise<void> => {
    const operations = [{ type: "RESERVE", id, reserve: { resources } }] as const;
    const offer_ids = [(await nextOffer()).offerId];
    await cluster.wait(scheduler.accept({ offer_ids, operations, filters: { refuse_seconds: 0 } }));
  };
  await reserve("finished");
  await cluster.until(() => seen("UPDATE_OPERATION_STATUS").length === 1);
  expect(seen("UPDATE_OPERATION_STATUS")).toMatchObject([
    { operationId: "finished", status: { state: "OPERATION_FINISHED" } },
  ]);
  cluster.lose("UPDATE_OPERATION_STATUS");
  await reserve("pending");
  await cluster.until(() => proxy.callsOf("RECONCILE_OPERATIONS").length > 0);
  expect(proxy.callsOf("RECONCILE_OPERATIONS")[0]?.reconcile_operations).toEqual({
    operations: [{ operation_id: { value: "pending" } }],
  });
});
