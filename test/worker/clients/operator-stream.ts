/** The stream of operator events, end to end. */

import { reset, runInDurableObject } from "cloudflare:test";
import { afterEach, expect, test } from "vitest";
import { createState } from "../../../worker/core/load.ts";
import { takeSnapshot } from "../../../worker/core/operator/snapshot.ts";
import { OperatorStreams } from "../../../worker/durable/operator-streams.ts";
import { Slices } from "../../../worker/durable/slices.ts";
import type { StreamId } from "../../../worker/protocol/ids.ts";
import type * as master from "../../../worker/protocol/v1/master.ts";
import { decodeProtobuf } from "../../../worker/protocol/wire/protobuf.ts";
import { RecordDecoder } from "../../../worker/protocol/wire/record-io.ts";
import { MemoryBudget, QUEUED_BYTES } from "../../../worker/runtime/memory.ts";
import { systemRuntime } from "../../../worker/runtime/runtime.ts";
import { masterStub, post, request, sleep, TestAgent, TestFramework } from "../cluster.ts";
import { holdDurability } from "../store-faults.ts";

afterEach(reset);

const PROTOBUF = "application/x-protobuf";

function subscribe(accept = "application/json"): Promise<Response> {
  return post("/api/v1", { type: "SUBSCRIBE" }, { Accept: accept });
}

test("it begins with the state and a HEARTBEAT, and has no stream id", async () => {
  const response = await subscribe();
  expect(response.status).toBe(200);
  expect(response.headers.get("Content-Type")).toBe("application/json");
  expect(response.headers.get("Content-Encoding")).toBe("identity");
  expect(response.headers.get("Cache-Control")).toBe("no-transform");
  expect(response.headers.has("Mesos-Stream-Id")).toBe(false);
  const events = new TestFramework(response);
  expect(await events.nextEvent()).toMatchObject({
    type: "SUBSCRIBED",
    subscribed: {
      get_state: { get_tasks: { tasks: [] }, get_agents: { agents: [] } },
      heartbeat_interval_seconds: 15,
    },
  });
  expect(await events.nextEvent()).toEqual({ type: "HEARTBEAT" });
});

test("events follow in their order, and every operator receives them", async () => {
  const operators = [new TestFramework(await subscribe()), new TestFramework(await subscribe())];
  const framework = await TestFramework.subscribe();
  const agent = await TestAgent.register();
  const offer = (await framework.next("OFFERS")).offers?.offers[0];
  if (offer === undefined) throw new Error("an offer is expected");
  await framework.launch(offer, "t1");
  const [run] = await agent.commands();
  await agent.reportState(framework.id, "t1", { state: "TASK_RUNNING", run: run?.number ?? 0 });
  await framework.call("TEARDOWN");
  for (const operator of operators) {
    await operator.next("FRAMEWORK_ADDED");
    const types = ["AGENT_ADDED", "TASK_ADDED", "TASK_UPDATED", "TASK_UPDATED"];
    for (const type of [...types, "FRAMEWORK_REMOVED"]) {
      expect((await operator.nextEvent())?.type).toBe(type);
    }
  }
});

test("in protobuf it says the same", async () => {
  await TestAgent.register();
  const response = await subscribe(PROTOBUF);
  expect(response.headers.get("Content-Type")).toBe(PROTOBUF);
  const decoder = new RecordDecoder(1024 * 1024);
  const events: master.Event[] = [];
  for await (const chunk of response.body ?? []) {
    for (const record of decoder.push(chunk).records) {
      const event = decodeProtobuf("mesos.v1.master.Event", record);
      if (!event.ok) throw new Error(event.error.code);
      events.push(event.value);
    }
    if (events.length === 2) break;
  }
  expect(events.map(({ type }) => type)).toEqual(["SUBSCRIBED", "HEARTBEAT"]);
  expect(events[0]?.subscribed?.get_state?.get_agents?.agents).toHaveLength(1);
});

test("no byte leaves before its rows are durable, and what came after the state comes behind it", async () => {
  await request("/state");
  const release = await holdDurability();
  const operator = new TestFramework(await subscribe());
  // Unlike other calls, a subscription does not queue behind a commit that is being held.
  const framework = await post("/api/v1/scheduler", {
    type: "SUBSCRIBE",
    subscribe: { framework_info: { user: "u", name: "late" } },
  });
  expect(framework.status).toBe(200);
  expect(await operator.arrived(200)).toEqual([]);
  release();
  const subscribed = await operator.nextEvent();
  expect(subscribed).toMatchObject({
    type: "SUBSCRIBED",
    subscribed: { get_state: { get_frameworks: { frameworks: [] } } },
  });
  expect((await operator.nextEvent())?.type).toBe("HEARTBEAT");
  expect((await operator.nextEvent())?.type).toBe("FRAMEWORK_ADDED");
});

test("events are kept for a reader that is behind, up to 32 MB, and an active reader gets them all", async () => {
  const log = await runInDurableObject(masterStub(), async () => {
    const ended: string[] = [];
    const onEnd = (streamId: StreamId): void => void ended.push(streamId);
    const streams = new OperatorStreams({
      onEnd,
      runtime: { ...systemRuntime, memory: new MemoryBudget() },
      slices: new Slices(systemRuntime),
    });
    const cold = { get: () => undefined, range: () => [] };
    let bytesRead = 0;
    const readers: unknown[] = [];
    for (const name of ["reads", "stalls"]) {
      const onBegun = (): void => void ended.push(`${name} has begun`);
      const body = streams.open(name as StreamId, "application/json", onBegun);
      streams.begin(name as StreamId, takeSnapshot(createState({ cold })));
      const reader = body.getReader();
      readers.push(reader);
      if (name === "reads")
        void (async () => {
          for (;;) {
            const { done, value } = await reader.read();
            if (done) return;
            bytesRead += value.length;
          }
        })();
    }
    while (ended.length === 0) await sleep(5);
    const status = {
      task_id: { value: "t" },
      state: "TASK_RUNNING",
      message: "x".repeat(QUEUED_BYTES / 8),
    } as const;
    const task_updated = { framework_id: { value: "f" }, status, state: status.state };
    const event = { type: "TASK_UPDATED", task_updated } as const;
    // All in one turn, so no reader can keep up.
    for (let sent = 0; sent < 7; sent++) streams.publish(event);
    const hasRead = async (events: number) => {
      while (bytesRead <= (events * QUEUED_BYTES) / 8) await sleep(5);
    };
    await hasRead(7);
    ended.push("all read");
    for (let sent = 8; sent <= 10; sent++) {
      streams.publish(event);
      await hasRead(sent);
    }
    return ended;
  });
  expect(log).toEqual(["reads has begun", "all read", "stalls has begun", "stalls"]);
});

test("a framework of which the front door says that it hung up is gone at once", async () => {
  const framework = await TestFramework.subscribe({ failover_timeout: 0 });
  const stays = await TestFramework.subscribe({ failover_timeout: 0 });
  await masterStub().hungUp(framework.streamId as StreamId);
  await masterStub().hungUp("no such stream" as StreamId);
  const { frameworks } = await (await request("/frameworks")).json<{
    frameworks: { id: string }[];
  }>();
  expect(frameworks.map(({ id }) => id)).toEqual([stays.id]);
});
