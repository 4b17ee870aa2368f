/** Event streams: headers, readers that stall, readers that go away. */

import { reset, runInDurableObject } from "cloudflare:test";
import { afterEach, expect, test } from "vitest";
import { Slices } from "../../../worker/durable/slices.ts";
import { Streams } from "../../../worker/durable/streams.ts";
import type { StreamId } from "../../../worker/protocol/ids.ts";
import type * as scheduler from "../../../worker/protocol/v1/scheduler.ts";
import { EVENTS_STALLED_MS, type StreamEnd } from "../../../worker/runtime/event-reader.ts";
import { MemoryBudget, QUEUED_BYTES } from "../../../worker/runtime/memory.ts";
import { systemRuntime } from "../../../worker/runtime/runtime.ts";
import { masterStub, request, scalar, sleep, TestAgent, TestFramework } from "../cluster.ts";

afterEach(reset);

test("the answer to SUBSCRIBE has exactly the headers that clients need", async () => {
  const { response } = await TestFramework.subscribe();
  expect(response.headers.get("Content-Type")).toBe("application/json");
  expect(response.headers.get("Content-Encoding")).toBe("identity");
  expect(response.headers.get("Cache-Control")).toBe("no-transform");
  expect(response.headers.get("Mesos-Stream-Id")).toMatch(/^[0-9a-f-]{36}$/);
});

test("the first two records are SUBSCRIBED and HEARTBEAT", async () => {
  const framework = await TestFramework.subscribe();
  expect((await framework.nextEvent())?.type).toBe("HEARTBEAT");
});

test("a second SUBSCRIBE of a framework ends its first stream with an ERROR", async () => {
  const first = await TestFramework.subscribe({ failover_timeout: 3600 });
  await TestFramework.subscribe({ failover_timeout: 3600 }, { id: first.id });
  expect((await first.next("ERROR")).error?.message).toBe("Framework failed over");
  expect(await first.ends()).toBe(true);
  expect((await first.call("REVIVE")).status).toBe(400);
});

test("a reader that stops costs the messages of executors beyond a megabyte, not its stream", async () => {
  const framework = await TestFramework.subscribe({ failover_timeout: 3600 });
  const agent = await TestAgent.register();
  const offer = (await framework.next("OFFERS")).offers?.offers[0];
  if (offer === undefined) throw new Error("an offer is expected");
  await framework.launch(offer, "t1");
  await agent.commands();
  // The client stops reading here.
  const data = btoa("x".repeat(600_000));
  for (let sent = 0; sent < 12; sent++) {
    const message = {
      framework_id: { value: framework.id },
      executor_id: { value: "t1" },
      data,
    };
    await agent.sendMessage(message);
  }
  const { frameworks } = await (await request("/frameworks")).json<{
    frameworks: { id: string; connected: boolean }[];
  }>();
  expect(frameworks).toMatchObject([{ id: framework.id, connected: true }]);
  expect((await framework.call("RECONCILE", { reconcile: {} })).status).toBe(202);
  let messages = 0;
  for (;;) {
    const event = await framework.nextEvent();
    if (event?.type === "UPDATE") break;
    if (event?.type === "MESSAGE") messages++;
  }
  expect(messages).toBeGreaterThan(0);
  expect(messages).toBeLessThan(12);
});

function ended(
  agent: TestAgent,
  frameworkId: string,
  taskId: string,
  run_number: number | undefined,
) {
  const uuid = btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(16))));
  const state = "TASK_FINISHED";
  return {
    framework_id: { value: frameworkId },
    latest_state: state,
    run_number,
    status: { task_id: { value: taskId }, agent_id: { value: agent.id }, state, uuid },
  };
}

test("a framework that was away while 2,500 tasks ended hears of each when it returns", async () => {
  const framework = await TestFramework.subscribe({ failover_timeout: 3600 });
  const agent = await TestAgent.register();
  const offer = (await framework.next("OFFERS")).offers?.offers[0];
  if (offer === undefined) throw new Error("an offer is expected");
  const ids = Array.from({ length: 2_500 }, (_, at) => `t${at}`);
  const tasks = ids.map((value) => ({
    name: value,
    task_id: { value },
    agent_id: offer.agent_id,
    resources: [scalar("cpus", 0.001)],
    command: { value: "true" },
  }));
  const operations = [{ type: "LAUNCH", launch: { task_infos: tasks } }];
  await framework.call("ACCEPT", { accept: { offer_ids: [offer.id], operations } });
  const runs = new Map<string, number | undefined>();
  while (runs.size < ids.length) {
    for (const { run_task, number } of await agent.commands()) {
      if (run_task !== undefined) runs.set(run_task.task.task_id.value, number);
    }
  }
  await framework.close();
  for (let at = 0; at < ids.length; at += 500) {
    await agent.report(
      ids.slice(at, at + 500).map((id) => ended(agent, framework.id, id, runs.get(id))),
    );
  }
  const back = await TestFramework.subscribe({ failover_timeout: 3600 }, { id: framework.id });
  const told: string[] = [];
  while (told.length < ids.length) {
    const status = (await back.next("UPDATE")).update?.status;
    if (status?.state === "TASK_FINISHED") told.push(status.task_id.value);
  }
  expect(told.toSorted()).toEqual(ids.toSorted());
});

const heartbeat: scheduler.Event = { type: "HEARTBEAT" };
function message(bytes: number): scheduler.Event {
  const data = new Uint8Array(bytes);
  return {
    type: "MESSAGE",
    message: { agent_id: { value: "a" }, executor_id: { value: "e" }, data },
  };
}

/** Runs inside an object, where streams behave as they do for the master. */
function inObject(
  run: (log: string[], streams: Streams) => void | Promise<void>,
  nowMs: () => number = Date.now,
): Promise<string[]> {
  return runInDurableObject(masterStub(), async () => {
    const log: string[] = [];
    const onEnd = (streamId: StreamId, cause: StreamEnd): void =>
      void log.push(`${streamId} ${cause}`);
    const onRead = (streamId: StreamId): void => void log.push(`${streamId} has read`);
    const runtime = { ...systemRuntime, nowMs, memory: new MemoryBudget() };
    await run(log, new Streams({ onEnd, onRead, runtime, slices: new Slices(runtime) }));
    return log;
  });
}

test("a reader is awaited until it has taken everything, however long that takes", async () => {
  let nowMs = 0;
  const log = await inObject(
    async (log, streams) => {
      const reader = streams.open("slow" as StreamId, "application/json").getReader();
      streams.awaitReader("slow" as StreamId);
      streams.send("slow" as StreamId, message(1_000_000));
      streams.awaitReader("slow" as StreamId);
      let bytes = 0;
      while (bytes < 1_333_000) {
        nowMs += EVENTS_STALLED_MS - 1;
        bytes += (await reader.read()).value?.length ?? 0;
        streams.send("slow" as StreamId, heartbeat);
      }
      expect(log).toEqual(["slow has read"]);
      for (let at = 0; at < 60; at++) await Promise.race([reader.read(), sleep(20)]);
    },
    () => nowMs,
  );
  expect(log).toEqual(["slow has read", "slow has read"]);
});

test("a reader that takes nothing for 75 s is cut at the next event, a slow reader is not", async () => {
  let nowMs = 0;
  const names = ["gone", "left", "slow", "waits"];
  const log = await inObject(
    async (_, streams) => {
      const bodies = names.map((name) => streams.open(name as StreamId, "application/json"));
      const [, left, slow, waits] = bodies.map((body) => body.getReader());
      const send = (): void => {
        for (const name of names) streams.send(name as StreamId, heartbeat);
      };
      const reading = (async () => {
        while ((await waits?.read())?.done === false);
      })();
      send();
      send();
      // It takes what there is and never comes back for more.
      await left?.read();
      await left?.read();
      for (let heartbeats = 0; heartbeats < 4; heartbeats++) {
        await slow?.read();
        nowMs += EVENTS_STALLED_MS / 2;
        send();
      }
      streams.close("waits" as StreamId);
      await reading;
      // Held until here: the platform discards the queue of an abandoned stream.
      expect(bodies).toHaveLength(names.length);
    },
    () => nowMs,
  );
  expect(log).toEqual(["gone READ_TOO_SLOWLY", "left READ_TOO_SLOWLY"]);
});

test("an abandoned stream has lost its client", async () => {
  const log = await inObject(async (ends, streams) => {
    streams.open("gone" as StreamId, "application/json");
    streams.send("gone" as StreamId, heartbeat);
    // The platform frees it when it collects garbage.
    for (let rounds = 0; rounds < 100 && ends.length === 0; rounds++) {
      Array.from({ length: 100_000 }, (_, at) => ({ at }));
      await new Promise((resolve) => setTimeout(resolve, 1));
      streams.send("gone" as StreamId, heartbeat);
    }
  });
  expect(log).toEqual(["gone CLIENT_CLOSED"]);
});

test("when all readers together leave 32 MB unread, the largest backlog is cut", async () => {
  const log = await inObject((_, streams) => {
    const ids = Array.from({ length: 40 }, (_, at) => `s${at}` as StreamId);
    // Keep a reference: workerd frees an abandoned stream with its queue.
    const bodies = ids.map((id) => streams.open(id, "application/json"));
    const each = (QUEUED_BYTES * 3) / 4 / ids.length;
    for (const id of ids) streams.send(id, message(id === "s7" ? 1.2 * each : each));
    expect(bodies).toHaveLength(ids.length);
  });
  expect(log).toEqual(["s7 READ_TOO_SLOWLY"]);
});

test("a closed stream ends after what it was sent", async () => {
  await inObject(async (log, streams) => {
    const readers = ["a", "b"].map((id) =>
      streams.open(id as StreamId, "application/json").getReader(),
    );
    streams.send("a" as StreamId, heartbeat);
    streams.send("b" as StreamId, heartbeat);
    streams.close("a" as StreamId);
    const [a, b] = await Promise.all(readers.map((reader) => reader.read()));
    expect(new TextDecoder().decode(a?.value)).toBe('20\n{"type":"HEARTBEAT"}');
    expect(b?.value).toEqual(a?.value);
    expect((await readers[0]?.read())?.done).toBe(true);
    await readers[1]?.cancel();
    expect(log).toEqual(["b CLIENT_CLOSED"]);
  });
});
