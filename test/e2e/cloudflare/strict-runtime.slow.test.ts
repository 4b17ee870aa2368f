/** The strict mode's imitation of the runtime, around a Worker that tries each limit. */
import { copyFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { bundleIntoCache } from "../../../agent/dev/bundle.mjs";
import type { ControlPlane } from "../../../agent/dev/control-plane.ts";
import { StrictNetwork } from "../../../agent/dev/front-door/strict.ts";
import { createUpstream } from "../../../agent/dev/front-door/upstream.ts";
import { STRICT_DEFAULTS, type StrictOrder } from "../../../worker/protocol/cloudflare/strict.ts";
import { startBareControlPlane } from "../bare-control-plane.ts";
import { closeDoors, doorTo } from "../front-door/door.ts";
import { endEverything, newFolder, ROOT } from "../harness.ts";
import { strictControl } from "./strict.ts";

let controlPlane: ControlPlane;
let url: string;
let logFile: string;

beforeAll(async () => {
  const folder = newFolder();
  const upstream = createUpstream();
  const strict = new StrictNetwork(upstream);
  logFile = join(folder, "log");
  const script = join(folder, "worker.mjs");
  const strictScript = join(folder, "strict-worker.mjs");
  copyFileSync(join(ROOT, "test/e2e/cloudflare/strict-probe.mjs"), script);
  copyFileSync(join(await bundleIntoCache(), "strict-worker.mjs"), strictScript);
  controlPlane = await startBareControlPlane({
    script,
    strictScript,
    agentScript: "",
    folder,
    variables: { RIMROCK_FRONT_DOOR_KEY: "key" },
    logFile,
    report: () => {},
    onStart: (port) => {
      upstream.moveTo(port, "key");
      strict.runtimeStarted();
    },
  });
  url = `http://127.0.0.1:${await doorTo(0, { upstream, strict })}`;
});

afterAll(async () => {
  closeDoors();
  await controlPlane?.stop();
  await endEverything();
});

beforeEach(() => control({ ...STRICT_DEFAULTS, reset: true }));

const control = async (order?: StrictOrder) => (await strictControl(url, order)).meter;
const probe = async (path: string) => await (await fetch(`${url}/${path}`)).json();

test("the Worker gets a version binding", async () => {
  expect(await probe("version")).toMatchObject({ id: expect.stringMatching(/^[\w-]{36}$/) });
});

test("a chain may reach depth 16, and its next call is refused", async () => {
  expect(await probe("chain/15")).toBe("end");
  expect(await control()).toMatchObject({
    maxDepth: 16,
    refusedCalls: 0,
    workerRequests: 1,
    calls: { "edge>master.chain": 1, "master>master.chain": 14 },
  });
  expect(await probe("chain/16")).toMatch(/^Subrequest depth limit exceeded/);
  expect(await control()).toMatchObject({ maxDepth: 17, refusedCalls: 1 });
  await control({ depthLimit: 17 });
  expect(await probe("chain/16")).toBe("end");
});

test("an object's call continues the chain of its newest event", async () => {
  const waiting = probe("waitAndCall");
  await expect.poll(() => probe("detour/4")).toBe(true);
  expect(await waiting).toBe("end");
  expect((await control()).deepestChain.join(" ")).toBe(
    "edge master.detour master.detour master.detour master.wake master.chain",
  );
});

test.each([
  [true, 2],
  [false, 3],
])(
  "with eventsResetDepth %s, a call after an alarm has depth %i",
  async (eventsResetDepth, depth) => {
    await control({ eventsResetDepth });
    expect(await probe("callAfterAlarm")).toBe("end");
    expect(await control()).toMatchObject({ maxDepth: depth, alarms: { master: 1 } });
  },
);

test("an alarm that is set to the present during an alarm never fires", async () => {
  await probe("alarmTwice/0");
  await expect.poll(async () => (await control()).alarms.master).toBe(1);
  await probe("alarmTwice/1");
  await expect.poll(async () => (await control()).alarms.master).toBe(3);
  await new Promise((resolve) => setTimeout(resolve, 200));
  expect((await control()).alarms.master).toBe(3);
});

test("each request has its own allowance of subrequests", async () => {
  await control({ subrequestLimit: 2 });
  expect(await Promise.all([probe("calls/2"), probe("calls/3")])).toEqual([
    ["end", "end"],
    ["end", "end", "Too many API requests by single worker invocation."],
  ]);
  expect(await control()).toMatchObject({ maxSubrequests: 3, refusedCalls: 1 });
});

test("an unknown method fails with the message by which the edge recognizes an older object", async () => {
  expect(await probe("unknown")).toContain("does not implement the method");
});

// A busy machine only makes these longer. Timers may round down by a millisecond or two.
test("calls and commits take their latency, also when the code does not wait for the commit", async () => {
  await control({ callLatencyMs: 150, commitLatencyMs: 0 });
  expect(await probe("roundTrip")).toBeGreaterThan(290);
  await control({ callLatencyMs: 0, commitLatencyMs: 300 });
  expect(await probe("write")).toBeGreaterThan(290);
  expect(await probe("writeAndReturn")).toBeGreaterThan(290);
});

test("the clocks stand still while code runs, unless that is switched off", async () => {
  const all = (value: boolean) => [value, value, value];
  expect(await probe("clock")).toMatchObject({ inCode: all(false), afterTimer: all(true) });
  await control({ frozenClock: false });
  expect(await probe("clock")).toMatchObject({ inCode: all(true) });
});

test("only objects of the chosen kinds are evicted on demand", async () => {
  const instance = await probe("setTimer");
  await control({ evict: ["relay"] });
  expect(await probe("setTimer")).toBe(instance);
  await control({ evict: ["master"] });
  expect(await probe("setTimer")).not.toBe(instance);
});

test("an idle object is evicted despite its timer, but not while it streams", async () => {
  await control({ evict: ["master"] });
  const stream = await fetch(`${url}/fetch/stream`);
  const instance = await probe("setTimer");
  await control({ reset: true, evictAfterMs: 1_000 });
  const evictions = async () => (await control()).evictions.master;
  await expect.poll(evictions).toBe(1);
  await control({ evictAfterMs: 0 });
  expect(await probe("setTimer")).not.toBe(instance);
  await control({ evictAfterMs: 1_000 });
  await expect.poll(evictions).toBe(2);
  expect((await control({ cut: ["streams"] })).cuts.streams).toBe(1);
  await expect(stream.text()).rejects.toThrow("terminated");
  await expect.poll(evictions).toBe(3);
});

test("a stream that workerd abandons in a write does not prevent eviction", async () => {
  await control({ evict: ["master"] });
  await fetch(`${url}/fetch/flood`);
  await control({ reset: true, cut: ["streams"], evictAfterMs: 1_000 });
  await expect.poll(async () => (await control()).evictions.master).toBe(1);
});

test("an object's complete response keeps its length", async () => {
  expect((await fetch(`${url}/fetch/whole`)).headers.get("Content-Length")).toBe("5");
});

test("64 MB fit the heap; 160 MB crash the runtime, which returns with the same settings", async () => {
  await control({ depthLimit: 2 });
  expect(await probe("allocate/64")).toBe(64);
  // The proxy would repeat a GET.
  expect((await fetch(`${url}/allocate/160`, { method: "POST" })).status).toBe(502);
  await expect.poll(async () => (await control()).runtimeRestarts).toBe(1);
  expect(readFileSync(logFile, "utf8")).toMatch(/heap|out of memory/i);
  expect(await probe("chain/2")).toMatch(/^Subrequest depth limit exceeded/);
});
