import { describe, expect, onTestFinished, test } from "vitest";
import { TestCluster, type TestClusterOptions } from "../../agent/testing/index.ts";
import { BATCH_TYPE } from "../../worker/protocol/call-batch.ts";
import type * as wire from "../../worker/protocol/v1/scheduler.ts";
import { decodeProtobuf, encodeProtobuf } from "../../worker/protocol/wire/protobuf.ts";
import { joinRecords, RecordDecoder } from "../../worker/protocol/wire/record-io.ts";
import { SmallFramework } from "./small-framework.ts";

function start(options?: TestClusterOptions): TestCluster {
  const cluster = new TestCluster(options);
  onTestFinished(() => cluster.close());
  return cluster;
}

/** The seconds at which the master received calls of this type. */
function received(cluster: TestCluster, type: string): number[] {
  const lines = cluster.trace().filter((line) => `${line} `.includes(`receives ${type} `));
  return lines.map((line) => Math.floor(Number.parseFloat(line)));
}

const ranIds = (cluster: TestCluster): string[] => cluster.ran().map(({ id }) => id);

describe("calls", () => {
  test("a lost ACCEPT fails, and launches nothing", async () => {
    const cluster = start();
    const fault = cluster.lose("ACCEPT");
    const app = new SmallFramework(cluster);
    expect(fault.fired).toBe(0);
    await cluster.until(() => cluster.ran().length > 0);
    expect(fault.fired).toBe(1);
    expect(app.launchErrors.map(({ code }) => code)).toEqual(["UNAVAILABLE"]);
    expect(ranIds(cluster)).toEqual(["a-2"]);
  });

  test("an ACCEPT whose response is lost fails, and launches its task", async () => {
    const cluster = start();
    cluster.loseResponse("ACCEPT");
    const app = new SmallFramework(cluster);
    await cluster.advance("10s");
    expect(app.launchErrors[0]?.message).toContain("the response to ACCEPT was lost");
    expect(ranIds(cluster)).toEqual(["a-1"]);
  });

  test("a delayed call arrives after its delay, even if its sender has given up", async () => {
    const cluster = start();
    cluster.delay("ACCEPT", "40s");
    const app = new SmallFramework(cluster);
    await cluster.advance("1min");
    expect(app.launchErrors[0]?.message).toContain("did not respond within 15 s");
    expect(received(cluster, "ACCEPT")).toContain(40);
  });

  test("skip and times select the occurrences", async () => {
    const cluster = start();
    const fault = cluster.lose("REVIVE", { skip: 1, times: 2 });
    const { scheduler } = new SmallFramework(cluster, { jobs: [] });
    await cluster.until(() => scheduler.subscribed);
    const results = [];
    for (let call = 0; call < 4; call++) {
      const sent = scheduler.send({ type: "REVIVE" }).then(() => "sent");
      results.push(await cluster.wait(sent.catch(() => "lost")));
    }
    expect(results).toEqual(["sent", "lost", "lost", "sent"]);
    expect(fault.fired).toBe(2);
  });

  test("two faults on one name hit one call each", async () => {
    const cluster = start();
    cluster.lose("SUBSCRIBE");
    cluster.loseResponse("SUBSCRIBE");
    const app = new SmallFramework(cluster);
    await cluster.until(() => cluster.ran().length > 0, { within: "1min" });
    const errors = app.events.flatMap((it) => (it.type === "DISCONNECTED" ? it.error.message : []));
    expect(errors).toEqual([
      expect.stringContaining(": SUBSCRIBE was lost"),
      expect.stringContaining("response to SUBSCRIBE was lost"),
    ]);
  });

  test("a repeated SUBSCRIBE leaves the scheduler with a stream that works", async () => {
    const cluster = start();
    cluster.repeat("SUBSCRIBE", { times: 2 });
    const app = new SmallFramework(cluster);
    await cluster.until(() => app.updates.includes("a-1 TASK_RUNNING"));
    cluster.breakStream();
    await cluster.until(() => app.count("SUBSCRIBED") === 2);
    cluster.task("a").exit();
    await cluster.until(() => app.finished.has("a"), { within: "10s" });
    expect(app.count("DISCONNECTED")).toBe(1);
  });

  test("a fault finds its call in one of the SDK's batches, which shares its fate", async () => {
    const cluster = start();
    const { scheduler } = new SmallFramework(cluster, { jobs: [] });
    await cluster.advance("1s");
    cluster.lose("KILL", { task: "t7" });
    const kills = Array.from({ length: 9 }, (_, at) =>
      scheduler.send({ type: "KILL", kill: { task_id: { value: `t${at}` } } }),
    );
    const results = await cluster.wait(Promise.allSettled(kills));
    // The first three calls have requests of their own.
    expect(results.map(({ status }) => status[0]).join("")).toBe("fffrrrrrr");
    expect(received(cluster, "KILL")).toHaveLength(3);
  });

  test("an ACKNOWLEDGE is selected by the state that it confirms", async () => {
    const cluster = start();
    cluster.tasks(() => ({ after: "20s" }));
    const fault = cluster.lose("ACKNOWLEDGE", { task: "a-1", state: "TASK_FINISHED" });
    const app = new SmallFramework(cluster);
    await cluster.advance("19s");
    expect(fault.fired).toBe(0);
    await cluster.advance("1min");
    expect(fault.fired).toBe(1);
    expect(received(cluster, "ACKNOWLEDGE").at(-1)).toBeGreaterThan(25);
    expect(app.finished.size).toBe(1);
  });
});

describe("events", () => {
  test("a delayed event holds up the later ones", async () => {
    const cluster = start();
    cluster.delay("UPDATE", "40s", { state: "TASK_RUNNING" });
    const app = new SmallFramework(cluster);
    await cluster.advance("5s");
    const before = app.events.length;
    await cluster.advance("34s");
    expect(app.events).toHaveLength(before);
    await cluster.advance("2s");
    const late = app.events.slice(before).map(({ type }) => type);
    expect(late[0]).toBe("UPDATE");
    expect(late).toContain("HEARTBEAT");
  });

  test("a lost event breaks the stream after the events before it", async () => {
    const cluster = start();
    cluster.lose("OFFERS");
    const app = new SmallFramework(cluster);
    await cluster.until(() => cluster.ran().length > 0, { within: "10s" });
    const types = app.events.map(({ type }) => type).filter((type) => type !== "HEARTBEAT");
    expect(types.slice(0, 4)).toEqual(["SUBSCRIBED", "DISCONNECTED", "SUBSCRIBED", "OFFERS"]);
    expect(cluster.trace().join("\n")).toMatch(/framework \S+ is DISCONNECTED/);
  });

  test("a repeated update arrives twice", async () => {
    const cluster = start();
    cluster.repeat("UPDATE", { state: "TASK_RUNNING" });
    const app = new SmallFramework(cluster, { acknowledge: "EXPLICIT" });
    await cluster.advance("5s");
    expect(app.updates.filter((it) => it === "a-1 TASK_RUNNING")).toHaveLength(2);
  });
});

test("faults see through protobuf, in batches and in streams", async () => {
  const cluster = start();
  const { master, transport } = cluster.connection;
  const PROTOBUF = "application/x-protobuf";
  const encode = (call: wire.Call) => encodeProtobuf("mesos.v1.scheduler.Call", call).slice();
  const post = (body: BodyInit, headers: Record<string, string>) => {
    const request = new Request(`${master}/api/v1/scheduler`, { method: "POST", headers, body });
    return cluster.wait(transport.send(request, new AbortController().signal));
  };
  const subscribe = { framework_info: { user: "", name: "binary" } };
  const subscribed = await post(encode({ type: "SUBSCRIBE", subscribe }), {
    "Content-Type": PROTOBUF,
    Accept: PROTOBUF,
  });
  const events: wire.Event[] = [];
  const decoder = new RecordDecoder(1e6);
  const write = (chunk: Uint8Array) => {
    for (const record of decoder.push(chunk).records) {
      const event = decodeProtobuf("mesos.v1.scheduler.Event", record);
      if (event.ok) events.push(event.value);
    }
  };
  const reading = subscribed.body?.pipeTo(new WritableStream({ write })).catch(String);
  const { framework_id } = await cluster.until(() => events[0]?.subscribed);

  cluster.repeat("KILL", { task: "t2" });
  cluster.lose("UPDATE", { task: "t2", skip: 1 });
  const kill = (value: string) =>
    encode({ type: "KILL", framework_id, kill: { task_id: { value } } });
  const response = await post(joinRecords([kill("t1"), kill("t2")]), {
    "Content-Type": BATCH_TYPE,
    "Message-Content-Type": PROTOBUF,
    "Mesos-Stream-Id": subscribed.headers.get("Mesos-Stream-Id") ?? "",
  });
  expect(await response.json()).toEqual([{ status: 202 }, { status: 202 }]);
  expect(await cluster.until(() => reading)).toContain("UPDATE was lost");
  expect(received(cluster, "KILL")).toHaveLength(3);
  expect(events.flatMap(({ update }) => update?.status.task_id.value ?? [])).toEqual(["t1", "t2"]);
});

test("a task can be made to fail or to start slowly", async () => {
  const cluster = start();
  const startMs = cluster.connection.clock.now();
  cluster.tasks(() => ({ starts: "1s", after: "20s" }));
  cluster.failTask("5s");
  cluster.slowTask("30s", { task: "a-2" });
  const app = new SmallFramework(cluster);
  await cluster.until(() => app.finished.has("a"));
  const seconds = (ms = 0) => Math.floor((ms - startMs) / 1_000);
  const ran = cluster.ran().map((it) => [seconds(it.startedMs), seconds(it.endedMs), it.exitCode]);
  expect(ran).toEqual([
    [1, 6, 1],
    [37, 57, 0],
  ]);
});

test("at() counts from the cluster's start, and rejects a time that has passed", async () => {
  const cluster = start();
  await cluster.advance("10s");
  const fault = cluster.at("26s", () => cluster.inject("mine"));
  let injected = 0;
  cluster.defineFault("mine", () => injected++);
  await cluster.advance("15999ms");
  expect([fault.fired, injected]).toEqual([0, 0]);
  await cluster.advance("1ms");
  expect([fault.fired, injected]).toEqual([1, 1]);
  expect(() => cluster.at("25s", () => {})).toThrow("The cluster is already 26s old");
});

test("quiet() removes faults, ends a temporary drain, and waits for delayed calls", async () => {
  const cluster = start({ agents: 1 });
  cluster.tasks(() => ({ after: "1min" }));
  const app = new SmallFramework(cluster);
  await cluster.advance("1s");
  await cluster.agent("a1").drain({ duration: "1h" });
  cluster.lose("ACCEPT", { times: Number.POSITIVE_INFINITY });
  cluster.delay("MESSAGE", "10min");
  const late = cluster.at("2min", () => {});
  await cluster.advance("30s");
  const ids = { agent_id: { value: "a" }, executor_id: { value: "e" } };
  app.scheduler.message({ ...ids, data: new Uint8Array() }).catch(() => {});
  await cluster.advance("1s");
  expect(cluster.ran().map(({ state }) => state)).toEqual(["killed"]);
  await cluster.quiet();
  expect([...app.finished]).toEqual(["a"]);
  expect(received(cluster, "MESSAGE")).toEqual([631]);
  expect(late.fired).toBe(0);
});

test("a failed wait lists the faults that never fired", async () => {
  const cluster = start();
  cluster.loseResponse("ACCEPT");
  cluster.delay("KILL", "90s", { task: "b-1" });
  new SmallFramework(cluster);
  await expect(cluster.until(() => false, { within: "5s" })).rejects.toThrow(
    'Faults that never fired:\n  cluster.delay("KILL", "90s", { task: "b-1" })\nTrace',
  );
});

describe("background work", () => {
  test("its error fails the current wait", async () => {
    const cluster = start();
    cluster.lose("ACCEPT");
    new SmallFramework(cluster, { throwsOnLaunch: true });
    await expect(cluster.advance("1min")).rejects.toThrow("ACCEPT was lost");
  });

  test("close() throws an error that no wait has thrown", async () => {
    const cluster = new TestCluster();
    cluster.background(Promise.reject(new Error("too late")));
    await new Promise((resolve) => setImmediate(resolve));
    await expect(cluster.close()).rejects.toThrow("too late");
  });

  test("closing the cluster stops the scheduler", async () => {
    const cluster = new TestCluster();
    const { scheduler } = new SmallFramework(cluster);
    await cluster.until(() => scheduler.subscribed);
    await cluster.close();
    await expect.poll(() => scheduler.subscribed).toBe(false);
  });
});

test.each<[string, unknown[], string]>([
  ["lose", ["ACEPT"], 'no call or event "ACEPT". Did you mean "ACCEPT"?'],
  ["lose", ["accept"], 'Did you mean "ACCEPT"?'],
  ["lose", ["START"], "Use one of: SUBSCRIBE, OFFERS, ACCEPT"],
  ["loseResponse", ["OFFERS"], "OFFERS is an event, which has no response"],
  ["repeat", ["OFFERS"], "the only events that can arrive twice are UPDATE and"],
  ["delay", ["UPDATE", 30], "must be a duration"],
  ["lose", ["KILL", { time: 2 }], 'Did you mean "times"?'],
  ["lose", ["KILL", { times: 0 }], '"times" must be a whole number from 1'],
  ["lose", ["KILL", { skip: -1 }], '"skip" must be a whole number from 0'],
  ["lose", ["KILL", { task: { value: "t" } }], "a task's ID, as a string"],
  ["lose", ["OFFERS", { task: "t" }], "can be selected by task"],
  ["lose", ["KILL", { state: "TASK_RUNNING" }], "can be selected by state"],
  ["lose", ["UPDATE", { state: "TASK_RUNING" }], 'Did you mean "TASK_RUNNING"?'],
  ["failTask", ["1s", { state: "TASK_RUNNING" }], "can be selected by state"],
  ["at", ["1s"], "must be a function"],
  ["inject", ["restart"], "Call defineFault() first"],
  ["background", [undefined], "a promise or a function"],
])("%s(%j) is an error", (method, args, message) => {
  const cluster = start({ agents: 0 });
  expect(() => Reflect.get(cluster, method).apply(cluster, args)).toThrow(message);
});
