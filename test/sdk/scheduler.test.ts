import { expect, test } from "vitest";
import { Scheduler } from "../../worker/sdk/scheduler/scheduler.ts";
import {
  FRAMEWORK,
  gate,
  listen,
  newCluster,
  start,
  subscribed,
  TASK,
  tasksOn,
} from "./start-scheduler.ts";

test("a subscription gives typed events in the order the master sent them", async () => {
  const { cluster, events, seen, scheduler, nextOffer } = await subscribed();
  const { id, agent_id, offerId, agentId } = await nextOffer();
  expect([offerId, agentId]).toEqual([id.value, agent_id.value]);
  await cluster.wait(
    cluster.operator.change({ type: "MARK_AGENT_GONE", mark_agent_gone: { agent_id: agentId } }),
  );
  await cluster.until(() => seen("FAILURE").length === 1);
  const { frameworkId } = scheduler;
  expect(events.filter(({ type }) => type !== "HEARTBEAT")).toMatchObject([
    { type: "SUBSCRIBED", frameworkId, framework_id: { value: frameworkId } },
    { type: "OFFERS", offers: [{ framework_id: { value: frameworkId } }] },
    { type: "RESCIND", offerId, offer_id: id },
    { type: "FAILURE", agentId, agent_id },
  ]);
  expect(seen("HEARTBEAT")).not.toEqual([]);
});

test("calls carry the framework's id and the stream's id, and launch fills in the offer's agent", async () => {
  const { cluster, scheduler, proxy, nextOffer, reported } = await subscribed();
  const offer = await nextOffer();
  const filters = { refuse_seconds: 1 };
  await cluster.wait(scheduler.launch(offer, tasksOn(offer, [TASK]), { filters }));
  const task_infos = [{ ...TASK, agent_id: offer.agent_id }];
  expect(proxy.callsOf("ACCEPT")).toMatchObject([
    {
      framework_id: { value: scheduler.frameworkId },
      accept: {
        offer_ids: [offer.id],
        filters,
        operations: [{ type: "LAUNCH", launch: { task_infos } }],
      },
    },
  ]);
  await reported("t1", "TASK_RUNNING");
});

test("a call before the subscription is refused with what to wait for", async () => {
  const scheduler = new Scheduler({ master: "http://master.test", framework: FRAMEWORK });
  await expect(scheduler.accept({})).rejects.toMatchObject({ code: "NOT_SUBSCRIBED" });
  await expect(scheduler.kill("t")).rejects.toMatchObject({ code: "NOT_SUBSCRIBED" });
  await expect(scheduler.decline({})).resolves.toBeUndefined();
});

test("an update is acknowledged only after its handler, and a repetition meanwhile is not delivered", async () => {
  const { cluster, run, seen, proxy, launch } = await subscribed();
  const handler = gate();
  run.onEvent = async ({ type }) => (type === "UPDATE" ? handler.opened : undefined);
  const repeated = cluster.repeat("UPDATE");
  await launch("t1");
  await cluster.until(() => seen("UPDATE").length === 1);
  await cluster.advance("30s");
  expect([repeated.fired, proxy.callsOf("ACKNOWLEDGE")]).toEqual([1, []]);
  handler.open();
  await cluster.advance("5s");
  const updates = seen("UPDATE").map(({ status: { uuid, task_id, agent_id } }) => ({
    uuid,
    task_id,
    agent_id,
  }));
  expect(new Set(updates.map(({ uuid }) => uuid?.join())).size).toBe(updates.length);
  expect(proxy.callsOf("ACKNOWLEDGE").map((call) => call.acknowledge)).toEqual(updates);
});

test("an update without uuid is not acknowledged", async () => {
  const { cluster, scheduler, proxy, reported } = await subscribed();
  await cluster.wait(scheduler.reconcile(["t1"]));
  await reported("t1", "TASK_LOST");
  await cluster.advance("1s");
  expect(proxy.callsOf("ACKNOWLEDGE")).toEqual([]);
});

test("a scheduler that acknowledges by itself sees an update until it does", async () => {
  const { cluster, scheduler, seen, proxy, launch } = await subscribed({ acknowledge: "EXPLICIT" });
  await launch("t1");
  await cluster.until(() => seen("UPDATE").length === 2);
  const [first, second] = seen("UPDATE");
  expect(second.status.uuid).toEqual(first.status.uuid);
  expect(proxy.callsOf("ACKNOWLEDGE")).toEqual([]);
  await cluster.wait(scheduler.acknowledge(first.status));
  expect(proxy.callsOf("ACKNOWLEDGE")).toHaveLength(1);
});

test("an update that comes again is acknowledged again and not delivered twice", async () => {
  const { cluster, states, proxy, launch } = await subscribed();
  cluster.lose("ACKNOWLEDGE", { state: "TASK_RUNNING" });
  await launch("t1");
  await cluster.advance("1min");
  expect(states("t1").filter((state) => state === "TASK_RUNNING")).toHaveLength(1);
  const [lost, again] = proxy.callsOf("ACKNOWLEDGE").slice(-2);
  expect(again).toEqual(lost);
});

test("an update whose handler failed is delivered again to the next subscription", async () => {
  const { cluster, run, failed, seen, scheduler, proxy, launch } = await subscribed();
  run.onEvent = async ({ type }) => {
    if (type === "UPDATE") throw new Error("disk full");
  };
  await launch("t1");
  expect(await cluster.wait(failed)).toMatchObject({ message: "disk full" });
  expect(proxy.callsOf("ACKNOWLEDGE")).toEqual([]);
  expect(scheduler.subscribed).toBe(false);

  const again = listen(scheduler);
  const uuid = seen("UPDATE")[0].status.uuid?.join();
  await cluster.until(() =>
    again.seen("UPDATE").some(({ status }) => status.uuid?.join() === uuid),
  );
});

test("a redirect to the leader is followed with the same call, and later calls go there", async () => {
  const cluster = newCluster();
  const { master, transport } = cluster.connection;
  const { host, protocol } = new URL(master);
  const asked: [string, boolean][] = [];
  const send = async (request: Request, signal: AbortSignal): Promise<Response> => {
    const url = new URL(request.url);
    asked.push([url.host, request.headers.has("Mesos-Stream-Id")]);
    if (url.host === host) return transport.send(request, signal);
    return new Response(null, { status: 307, headers: { Location: `//${host}${url.pathname}` } });
  };
  const { scheduler } = await subscribed(
    { master: `${protocol}//standby.test`, transport: { send } },
    cluster,
  );
  await cluster.wait(scheduler.suppress());
  expect(asked).toEqual([
    ["standby.test", false],
    [host, false],
    [host, true],
  ]);
  expect(scheduler.masterUrl).toBe(master);
});

test("aborting ends the subscription quietly and closes the stream", async () => {
  const { cluster, controller, failed } = await subscribed();
  controller.abort();
  expect(await cluster.wait(failed)).toBeUndefined();
  await cluster.until(async () => {
    const { get_frameworks } = await cluster.operator.ask({ type: "GET_FRAMEWORKS" });
    const ours = get_frameworks?.frameworks?.find((it) => it.framework_info.name === "test");
    return ours?.connected === false;
  });
});

test("aborting a call rejects it and leaves the subscription up", async () => {
  const { cluster, scheduler } = await subscribed();
  const call = scheduler.accept({}, { signal: AbortSignal.abort() });
  await expect(cluster.wait(call)).rejects.toMatchObject({ code: "ABORTED" });
  expect(scheduler.subscribed).toBe(true);
});

test("run awaits each type's own handler before the next event", async () => {
  const cluster = newCluster();
  const scheduler = new Scheduler({ ...cluster.connection, framework: FRAMEWORK });
  const order: string[] = [];
  const running = scheduler.run({
    SUBSCRIBED: async ({ frameworkId }) => {
      await new Promise<void>((resolve) => scheduler.clock.after(30_000, resolve));
      order.push(`subscribed ${frameworkId}`);
    },
    OFFERS: async ({ offers }) => {
      order.push(`offers ${offers.length}`);
      await scheduler.teardown();
    },
  });
  await cluster.wait(running);
  expect(order).toEqual([`subscribed ${scheduler.frameworkId}`, "offers 1"]);
});

test("a second loop on one scheduler is refused", async () => {
  const { scheduler } = start(newCluster());
  await expect(scheduler.subscribe().next()).rejects.toMatchObject({ code: "INVALID_CALL" });
});

test("a URL that is none is refused at once", () => {
  expect(() => new Scheduler({ master: "localhost:5050", framework: FRAMEWORK })).toThrow(
    /not a master URL/,
  );
});

test("an offer that is withdrawn before the author sees it is never handed over", async () => {
  const cluster = newCluster({ agents: { a1: "cpus:1;mem:64", a2: "cpus:1;mem:64" } });
  const { seen, run } = start(cluster);
  const busy = gate();
  run.onEvent = () => busy.opened;
  await cluster.advance("10s");
  const { get_agents } = await cluster.wait(cluster.operator.ask({ type: "GET_AGENTS" }));
  const [gone, kept] = (get_agents?.agents ?? []).map(({ agent_info }) => agent_info.id);
  await cluster.wait(
    cluster.operator.change({ type: "MARK_AGENT_GONE", mark_agent_gone: { agent_id: gone } }),
  );
  await cluster.advance("1s");
  busy.open();
  await cluster.until(() => seen("FAILURE").length === 1);
  expect(seen("OFFERS")).toMatchObject([{ offers: [{ agent_id: kept }] }]);
  expect(seen("RESCIND")).toEqual([]);
});

test("strings and offers stand for IDs, and reach the master in the wire form", async () => {
  const { cluster, scheduler, proxy, seen, nextOffer, launch, reported } = await subscribed();
  const filters = { refuse_seconds: 0 };
  for (const form of [
    (offer) => scheduler.decline(offer, { filters }),
    (offer) => scheduler.decline([offer], { filters }),
    (offer) => scheduler.decline(offer.offerId, { filters }),
    (offer) => scheduler.decline({ offer_ids: [offer.offerId], filters }),
    (offer) => scheduler.decline({ offer_ids: [offer.id], filters }),
  ]) {
    const offer = await nextOffer();
    await cluster.wait(form(offer));
    expect(proxy.calls.at(-1)?.decline).toEqual({ offer_ids: [offer.id], filters });
  }
  await launch("t1", "t2", "t3");
  await reported("t3", "TASK_RUNNING");
  const { agentId, status } = seen("UPDATE").findLast(({ taskId }) => taskId === "t3") ?? {};
  expect(agentId).toBe(status?.agent_id?.value);
  await cluster.wait(scheduler.kill("t1"));
  await cluster.wait(scheduler.send({ type: "KILL", kill: { task_id: "t2", agent_id: agentId } }));
  await cluster.wait(scheduler.kill(status));
  for (const id of ["t1", "t2", "t3"]) await reported(id, "TASK_KILLED");
});
