/** Persist before send: the fault hook holds durability back, and nothing may leave meanwhile. */
import { reset, runInDurableObject } from "cloudflare:test";
import { afterEach, expect, test, vi } from "vitest";
import { parseReproduction } from "../../../worker/durable/turn-log.ts";
import { store } from "../../../worker/objects/master-object.ts";
import { masterStub, request, sleep, TestAgent, TestFramework } from "../cluster.ts";
import { failNextTransaction, holdDurability } from "../store-faults.ts";

afterEach(async () => {
  vi.restoreAllMocks();
  await reset();
});

test("no byte of OFFERS leaves before its rows are durable", async () => {
  const framework = await TestFramework.subscribe();
  await framework.next("HEARTBEAT");
  const release = await holdDurability({ from: "agent" });
  await TestAgent.register();
  expect(await framework.arrived(200)).toEqual([]);
  release();
  expect((await framework.next("OFFERS")).offers?.offers).toHaveLength(1);
});

test("no byte of an UPDATE leaves before its rows are durable", async () => {
  const framework = await TestFramework.subscribe();
  const agent = await TestAgent.register();
  const offer = (await framework.next("OFFERS")).offers?.offers[0];
  if (offer === undefined) throw new Error("an offer is expected");
  await framework.launch(offer, "t1");
  const [run] = await agent.commands();
  const release = await holdDurability();
  const reported = agent.reportState(framework.id, "t1", {
    state: "TASK_RUNNING",
    run: run?.number ?? 0,
  });
  expect(await framework.arrived(200)).toEqual([]);
  release();
  expect((await framework.next("UPDATE")).update?.status.state).toBe("TASK_RUNNING");
  expect((await reported).status).toBe(200);
});

test("no command reaches the agent before its rows are durable", async () => {
  const framework = await TestFramework.subscribe();
  const agent = await TestAgent.register();
  const offer = (await framework.next("OFFERS")).offers?.offers[0];
  if (offer === undefined) throw new Error("an offer is expected");
  const commands = agent.commands();
  await sleep(50);
  const release = await holdDurability({ from: "task" });
  await framework.launch(offer, "t1");
  expect(await Promise.race([commands, sleep(200)])).toBeUndefined();
  release();
  expect((await commands)[0]?.type).toBe("RUN_TASK");
});

test("a turn whose transaction fails changes nothing, is logged, and the master goes on", async () => {
  const framework = await TestFramework.subscribe({ failover_timeout: 3600 });
  const agent = await TestAgent.register();
  const offer = (await framework.next("OFFERS")).offers?.offers[0];
  if (offer === undefined) throw new Error("an offer is expected");
  // Answered when the relay has said all that it has to say at its start.
  await agent.report([]);
  const logged = vi.spyOn(console, "error").mockImplementation(() => {});
  await runInDurableObject(masterStub(), (master) => {
    failNextTransaction(master[store]);
  });

  const failed = await framework.launch(offer, "t1");
  expect(failed.status).toBe(500);
  expect(await framework.ends()).toBe(true);
  const line = logged.mock.calls
    .map(([text]) => JSON.parse(text))
    .find(({ message }) => message.startsWith("{"));
  expect(line).toMatchObject({ level: "error", request_id: failed.headers.get("X-Request-Id") });
  const { input } = parseReproduction(line.message);
  expect(input.type === "SCHEDULER_CALL" && input.call.type).toBe("ACCEPT");
  const { tasks } = await (await request("/tasks")).json<{ tasks: unknown[] }>();
  expect(tasks).toEqual([]);

  const again = await TestFramework.subscribe({ failover_timeout: 3600 }, { id: framework.id });
  const fresh = (await again.next("OFFERS")).offers?.offers[0];
  if (fresh === undefined) throw new Error("an offer is expected");
  expect((await again.launch(fresh, "t1")).status).toBe(202);
  expect((await agent.commands()).map(({ type }) => type)).toEqual(["RUN_TASK"]);
});
