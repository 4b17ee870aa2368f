import { expect, onTestFinished, test, vi } from "vitest";
import type { LinkMode } from "../../../agent/host/link/socket-transport.ts";
import { EndpointFeed, REPORTS_AT_ONCE } from "../../../worker/frameworks/host/endpoint-feed.ts";
import { STEP_LENGTH } from "../../../worker/protocol/link/endpoint-log.ts";
import { dnsLabelOf } from "../../../worker/protocol/services/endpoints.ts";
import { ok } from "../../../worker/std/result.ts";
import { Machine } from "../../access/machine.ts";
import { TestDeployment } from "../../control-plane/deployment.ts";
import type { AgentNode } from "../../simulator/agent-node.ts";
import { exported, importInto } from "../support/backup.ts";
import { app, type DnsCluster, dnsCluster, RELAY } from "./dns-cluster.ts";
import { textOf } from "./sample.ts";

/** Two nodes with DNS and /web with two instances, after the objects have gone to sleep. */
async function setUp(link: LinkMode = "socket") {
  const c = await dnsCluster();
  const [node] = [c.addNode(link), c.addNode(link)];
  await c.advance(1_000);
  await c.change("/services", app("/web", 2));
  await c.pass(30_000);
  return { c, node };
}

/** The same, but the relay claims so many agents that reports have their highest cost. */
function setUpLarge() {
  const { read } = EndpointFeed.prototype;
  const spy = vi.spyOn(EndpointFeed.prototype, "read").mockImplementation(function (asked) {
    return read.call(this, { ...asked, agents: 100 });
  });
  onTestFinished(() => spy.mockRestore());
  return setUp();
}

async function targets(c: DnsCluster, node: AgentNode, label = "web") {
  const found = await c.lookUp(node, `_${label}._tcp.marathon.mesos`);
  return found.ok ? found.value?.targets?.length : found.error;
}

async function expectCopies(c: DnsCluster, ...ids: string[]): Promise<void> {
  for (const label of ids.map(dnsLabelOf)) {
    // Before the read, which wakes the framework.
    const copies = c.nodes.map(({ endpoints }) => textOf(endpoints?.find(label)));
    const { json } = await c.request("GET", `/services/endpoints?name=${label}`);
    expect(copies).toEqual(copies.map(() => textOf(json.services[0])));
  }
}

const scale = (c: DnsCluster, instances: number) =>
  c.change(`/services/scale?id=/web&instances=${instances}&force=true`);

/** Makes so many changes that the next one but one has to wait for its report. */
async function useUpBurst(c: DnsCluster): Promise<void> {
  for (let n = 1; n < REPORTS_AT_ONCE; n++) await c.change("/services", app(`/burst${n}`, 0));
}

/** Records what the relay sends to the node from now on. */
function watch(node: AgentNode) {
  const take = vi.spyOn(node.endpoints ?? expect.fail("no DNS"), "take");
  return () => take.mock.calls.map(([taken]) => taken).filter(({ changes }) => changes?.length);
}

test.each(["socket", "poll"] as const)("changes travel at once: %s", async (link) => {
  const { c, node } = await setUp(link);
  expect(await targets(c, node)).toBe(2);
  const taken = watch(node);
  for (const instances of [1, 0]) {
    await scale(c, instances);
    await c.advance(100);
    expect(await targets(c, node)).toBe(instances);
  }
  await c.change("/services/delete?id=/web&force=true");
  await c.advance(100);
  expect(await targets(c, node)).toBeUndefined();
  // Although the framework has slept, only the differences travel.
  expect(taken().map(({ base }) => base)).not.toContain("");
  expect(c.reads).toBe(0);
});

test("each instance of a small rolling update is in the copies within 100 ms", async () => {
  const { c, node } = await setUp();
  const upgradeStrategy = { minimumHealthCapacity: 1, maximumOverCapacity: 0 };
  const rimrock = { proofSeconds: 0, drainSeconds: 0 };
  await c.change("/services", app("/api", 4, { upgradeStrategy, rimrock }));
  await c.pass(30_000);
  await c.change("/services/restart?id=/api");
  const seen = new Set<string>();
  const copied = new Set([textOf(node.endpoints?.find("api"))]);
  node.endpoints?.onChange(() => copied.add(textOf(node.endpoints?.find("api"))));
  for (let round = 0; round < 20; round++) {
    const { json } = await c.request("GET", "/services/endpoints?name=api");
    await c.advance(100);
    for (const { id } of json.services[0].instances) {
      seen.add(id);
      expect([...copied].join()).toContain(id);
    }
  }
  expect(seen.size).toBeGreaterThan(5);
});

test.each(["socket", "poll"] as const)(
  "an agent follows from its first lookup: %s",
  async (link) => {
    const c = await dnsCluster();
    const node = c.addNode(link, { hasDns: false });
    await c.advance(1_000);
    await c.change("/services", app("/web", 2));
    await c.pass(30_000);
    expect(c.plane.texts("services").spaces()).not.toContain("endpoints");
    expect([await targets(c, node), c.reads]).toEqual([2, 1]);
    await c.advance(1_000);
    await expectCopies(c, "/web");
    // The replaced poll must not go on beside its successor.
    const before = c.plane.relay(RELAY).billed.requests;
    await c.advance(5_000);
    expect(c.plane.relay(RELAY).billed.requests).toBe(before);
    await scale(c, 3);
    await c.advance(3_000);
    expect([await targets(c, node), c.reads]).toEqual([3, 1]);
  },
);

test("an idle cluster makes no requests for known or unknown names, and sleeps", async () => {
  const { c, node } = await setUp();
  await c.pass(180_000);
  const { billed } = c.plane.framework("services");
  const before = billed.requests;
  // Longer than a socket lasts.
  for (let round = 0; round < 130; round++) {
    await c.advance(30_000);
    for (const object of c.objects()) object.sleep();
    expect([await targets(c, node), await targets(c, node, `x${round}`)]).toEqual([2, undefined]);
  }
  expect([c.reads, billed.requests - before]).toEqual([0, 0]);
  expect([c.plane.framework("services").sleep(), c.plane.relay(RELAY).sleep()]).toEqual([
    true,
    true,
  ]);
});

const faults: Record<string, (c: DnsCluster) => unknown> = {
  "lost calls": (c) => c.loseCalls(6),
  "lost answers": (c) => c.loseCalls(6, "ANSWER"),
  "a relay's restart": (c) => c.plane.relay(RELAY).evict(),
  "a relay's outage": (c) => {
    c.plane.relay(RELAY).downUntilMs = c.nowMs() + 20_000;
  },
  "the master's restart": (c) => c.restartMaster(),
  "the framework's restart": (c) => c.restartFramework(),
  "a partition": (c) => c.nodes[0]?.cutOff(20_000),
  "a restore": (c) => c.until(c.plane.cluster.framework("services").renewed("RESTORE")),
};

test.each(Object.keys(faults))("a change that is still unreported survives %s", async (name) => {
  const { c, node } = await setUpLarge();
  await useUpBurst(c);
  await scale(c, 1);
  await c.advance(100);
  await scale(c, 0);
  expect(await targets(c, node)).toBe(1);
  await faults[name]?.(c);
  await c.pass(70_000);
  expect([await targets(c, node), c.reads]).toEqual([0, 0]);
});

test("a change that was reported and undone just before a crash does not stay", async () => {
  const { c, node } = await setUpLarge();
  await useUpBurst(c);
  await c.change("/services", app("/db", 0));
  await c.advance(100);
  expect(await targets(c, node, "db")).toBe(0);
  await c.change("/services/delete?id=/db&force=true");
  c.restartFramework();
  await c.advance(5_000);
  expect(await targets(c, node, "db")).toBeUndefined();
});

test("an import reaches agents that were there before it", async () => {
  const source = await dnsCluster();
  await source.change("/services", app("/db", 0));
  const c = await dnsCluster();
  const node = c.addNode("socket");
  await c.pass(30_000);
  expect(await targets(c, node, "db")).toBeUndefined();
  await importInto(c, await exported(source));
  await c.advance(2_000);
  expect([await targets(c, node, "db"), c.reads]).toEqual([0, 0]);
});

test("in an outage, agents answer from their copies", async () => {
  const { c, node } = await setUp();
  for (const object of c.objects()) {
    object.downUntilMs = Number.POSITIVE_INFINITY;
    object.evict();
  }
  await c.advance(600_000);
  expect([await targets(c, node), await targets(c, node, "db"), c.reads]).toEqual([
    2,
    undefined,
    0,
  ]);
});

test("a large table arrives in bounded messages, and is used only when it is whole", async () => {
  const { c } = await setUp();
  const ids = Array.from({ length: 250 }, (_, n) => `/${"long".repeat(25)}/app-${n}`);
  await c.change(
    "/services",
    ids.map((id) => app(id, 0)),
  );
  const late = c.addNode("socket");
  const taken = watch(late);
  await c.site.clock.runUntil(c.nowMs() + 5_000, () => taken().length > 0);
  expect(late.endpoints?.find("web")).toBe("UNKNOWN");
  await c.advance(2_000);
  await expectCopies(c, "/web", ids[0] ?? "", ids[249] ?? "");
  const lengths = taken().map(({ changes = [] }) => changes.join("").length);
  expect(lengths.length).toBeGreaterThan(1);
  expect(Math.max(...lengths)).toBeLessThanOrEqual(STEP_LENGTH);
});

test("with few agents, each of a long series of changes travels at once", async () => {
  const { c, node } = await setUp();
  for (let n = 0; n < 30; n++) {
    await c.change("/services", app(`/app${n}`, 0));
    await c.advance(50);
    expect(node.endpoints?.find(`app${n}`)).toMatchObject({ id: `/app${n}` });
  }
});

test("after a burst, changes share few messages, which carry only what has changed", async () => {
  const { c, node } = await setUpLarge();
  const taken = watch(node);
  for (let n = 0; n < 30; n++) {
    await c.change("/services", app(`/app${n}`, 0));
    await c.advance(50);
  }
  await c.advance(1_000);
  expect(taken().length).toBeLessThanOrEqual(REPORTS_AT_ONCE + 3);
  expect(
    taken().flatMap(({ changes = [] }) => changes.flatMap((it) => JSON.parse(it))),
  ).toHaveLength(30);
});

test("the older of two services keeps a name, and a set's members have theirs", async () => {
  const { c, node } = await setUp();
  await c.change("/services", app("/a/b", 1, { rimrock: { set: {} } }));
  await c.change("/services", app("/b-a", 2));
  await c.advance(10_000);
  await expectCopies(c, "/a/b");
  expect(await c.lookUp(node, "0.b-a.marathon.mesos")).toEqual(ok({ ips: ["10.0.0.1"] }));
  await c.change("/services/delete?id=/a/b&force=true");
  await c.advance(1_000);
  expect(await targets(c, node, "b-a")).toBe(2);
});

test("a copy lists the services with their routes, and reports each change", async () => {
  const { c, node } = await setUp();
  const copy = node.endpoints ?? expect.fail("no DNS");
  const seen: unknown[] = [];
  const stop = copy.onChange(() => seen.push(copy.list()?.map(({ id, routes }) => [id, routes])));
  await c.change("/services", app("/api", 0, { rimrock: { hosts: ["a.example/api"] } }));
  await c.pass(60_000);
  await expectCopies(c, "/api");
  stop();
  await c.change("/services/delete?id=/api&force=true");
  await c.advance(1_000);
  const routes = [{ host: "a.example", path: "/api", port: 0 }];
  expect(seen).toEqual([
    [
      ["/web", undefined],
      ["/api", routes],
    ],
  ]);
  expect(copy.list()).toHaveLength(1);
});

test("the framework forgets a relay whose agents no longer follow", async () => {
  const { c } = await setUp();
  for (const node of c.nodes) node.losePower(Number.POSITIVE_INFINITY);
  c.addNode("socket", { hasDns: false });
  await c.pass(200_000);
  await c.change("/services", app("/db", 0));
  await c.pass(5_000);
  expect(c.plane.texts("services").spaces()).not.toContain("endpoints");
  const late = c.addNode("socket");
  await c.advance(2_000);
  await c.change("/services/delete?id=/db&force=true");
  await c.advance(1_000);
  expect([await targets(c, late, "db"), c.reads]).toEqual([undefined, 0]);
});

test("an agent reads while its control plane is older, and says so once", async () => {
  const { c } = await setUp();
  const logged: string[] = [];
  vi.spyOn(c.world, "trace").mockImplementation((_, text) => void logged.push(text()));
  const link = c.link();
  let isOlder = false;
  const poll: typeof link.serve.poll = (request, answering) => {
    const message = { ...request.message, ...(isOlder && { endpoints_version: undefined }) };
    link.serve.poll?.({ ...request, message }, answering);
  };
  const node = c.addNode("poll", { controlPlane: { ...link, serve: { ...link.serve, poll } } });
  await c.advance(1_000);
  expect([await targets(c, node), c.reads]).toEqual([2, 0]);
  isOlder = true;
  await c.advance(90_000);
  await scale(c, 1);
  expect([await targets(c, node), c.reads]).toEqual([1, 1]);
  isOlder = false;
  await c.advance(30_000);
  expect([await targets(c, node), await targets(c, node, "db"), c.reads]).toEqual([
    1,
    undefined,
    1,
  ]);
  expect(logged.filter((line) => line.includes("push"))).toEqual([
    expect.stringContaining("does not push service endpoints"),
    expect.stringContaining("now pushes"),
  ]);
});

test.each([
  ["with a key", true, [], true],
  ["without a key, if only agents need none", false, ["agents"], false],
  ["without a key, if reading needs none either", false, ["agents", "readwrite"], false],
] as const)(
  "only an agent that may read endpoints gets them: %s",
  async (_, hasKey, openRealms, getsThem) => {
    const site = await TestDeployment.start({ openRealms });
    const labels = { HAPROXY_0_GROUP: "private", team: "private" };
    await site.json("/services", { body: app("/web", 0, { labels, env: { KEY: "private" } }) });
    const machine = hasKey ? await Machine.joined(site) : new Machine(site);
    if (!hasKey) await machine.register();
    const poll = { ...machine.sender, poll_number: 1, acknowledged_command: 0n };
    const { billed } = site.plane().relay(RELAY);
    const before = billed.requests;
    // The machine's requests let no time pass, and a poll that gets nothing ends by its timer.
    vi.spyOn(site, "settle").mockImplementation(async (work) => work);
    const asked = machine.send("poll", { ...poll, endpoints_version: "" });
    while (billed.requests === before) await new Promise(setImmediate);
    await site.clock.runUntil(site.clock.nowMs + 30_000);
    const answer = await asked;
    expect(answer.ok && answer.value.endpoints !== undefined).toBe(getsThem);
    expect(JSON.stringify(answer).includes("/web")).toBe(getsThem);
    expect(JSON.stringify(answer)).not.toContain("private");
  },
);
