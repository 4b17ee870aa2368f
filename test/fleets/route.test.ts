/** The runner's route on a closed cluster: its checks, its tokens, uploads, and backups. */
import { expect, onTestFinished, test, vi } from "vitest";
import { Bucket } from "../../worker/http/bucket.ts";
import { REPORTS_UPLOADS_FEATURE } from "../../worker/protocol/link/features.ts";
import { Secret } from "../../worker/std/secret.ts";
import { exported, importInto } from "../frameworks/support/backup.ts";
import { startCluster } from "../frameworks/support/cluster.ts";

const FLEET = { name: "cloud", max: 3, resources: "cpus:8;mem:16384", discardOutput: true };
const KEY = Buffer.alloc(32, 1).toString("base64");

async function open(options = {}) {
  const cluster = await startCluster({ agents: 0, nowMs: Date.now(), ...options });
  vi.spyOn(Date, "now").mockImplementation(() => cluster.nowMs());
  onTestFinished(() => void vi.restoreAllMocks());
  const post = (fleets, token?: string) =>
    cluster.request("POST", "/fleets/sync", { fleets }, { token });
  async function sync(fields = {}) {
    await cluster.advance(10_000);
    const { status, text, json } = await post([{ ...FLEET, ...fields }]);
    expect(status, text).toBe(200);
    return json;
  }
  /** The names of all stop orders during this time. */
  async function stopsWithin(seconds: number, fields): Promise<string[]> {
    const names = new Set<string>();
    for (let left = seconds; left > 0; left -= 10)
      for (const { name } of (await sync(fields)).stop) names.add(name);
    return [...names];
  }
  async function join(fields = {}) {
    const [{ name }] = (await sync({ ...fields, min: 1, listed: [] })).start;
    return { name, agent: await cluster.addAgent({ hostname: name }) };
  }
  const list = async () => (await cluster.request("GET", "/fleets")).json.fleets;
  async function submit(): Promise<void> {
    const { status, text } = await cluster.request("POST", "/runs", { command: "work", cpus: 1 });
    expect(status, text).toBeLessThan(300);
  }
  return { cluster, submit, post, sync, stopsWithin, join, list };
}

test.each([
  [{ name: "Cloud" }, "Fleet number 1 has an invalid 'name'"],
  [{ idelSeconds: 5 }, "has the unknown field 'idelSeconds'; use 'idleSeconds'"],
  [{ machines: ["n1"] }, "needs either 'max'"],
  [{ max: 1.5 }, "use a whole number from 0 to 5000"],
  [{ min: 4 }, "has a 'min' above its number of machines, 3"],
  [{ resources: "cpus:1" }, "needs the cpus and mem"],
  [{ resources: "cpus" }, "has invalid resources"],
  [{ attributes: "fleet:other" }, "which Rimrock sets itself"],
  [{ roles: ["a b"] }, "has invalid roles"],
  [{ max: undefined, machines: ["n1", "N1"] }, "names the machine N1, which fleet cloud has"],
  [{ discardOutput: undefined }, "because the cluster has no bucket"],
])("a fleet with %j is rejected, and nothing is stored", async (fields, message) => {
  const { post, list } = await open();
  const { status, text } = await post([{ ...FLEET, ...fields }]);
  expect([status, text, await list()]).toEqual([400, expect.stringContaining(message), []]);
});

test("a start order is given once, with a token for its name alone", async () => {
  const { cluster, post } = await open({ settings: { openRealms: [] } });
  const runner = await cluster.token({ kind: "fleet", principal: "runner" });
  const fleets = [{ ...FLEET, attributes: "kind:spot", min: 1, listed: [] }];
  const [order] = (await post(fleets, runner)).json.start;
  await cluster.restartMaster();
  expect((await post(fleets, runner)).json).toEqual({ start: [], stop: [] });
  const join = async (hostname, public_key = KEY) => {
    const body = { public_key, hostname };
    return (await cluster.request("POST", "/agent-link/v1/join", body, order)).status;
  };
  const second = Buffer.alloc(32, 2).toString("base64");
  expect([await join("other"), await join(order.name), await join(order.name, second)]).toEqual([
    403, 200, 403,
  ]);
  const { tokens } = (await cluster.request("GET", "/tokens")).json;
  expect(tokens.find(({ form }) => form === "key").attributes).toBe("fleet:cloud;kind:spot");
});

test("a cluster whose fleets rest writes once a minute, and audits only the definition", async () => {
  const { cluster, sync } = await open();
  await sync({ listed: [] });
  const rows = new Set();
  for (let call = 0; call < 18; call++) {
    await sync({ listed: [] });
    rows.add(cluster.plane.state.tables.fleet.get("cloud"));
  }
  const calls = cluster.plane.state.tables.audit.rows().map(({ call }) => call);
  expect([rows.size, calls]).toEqual([4, ["SYNC_FLEETS"]]);
});

test("a machine is not stopped before its agent has uploaded its output", async () => {
  const { cluster, join, stopsWithin, list } = await open();
  const settings = { url: "http://bucket.invalid", keyId: "k", secret: new Secret("s") };
  cluster.site.options = { bucket: new Bucket(settings, async () => new Response("")) };
  cluster.site.newEdge();
  const keeping = { discardOutput: undefined, idleSeconds: 0 };
  const { name, agent } = await join(keeping);
  agent.moreFeatures = [REPORTS_UPLOADS_FEATURE];
  agent.reconnect();
  await cluster.advance(1_000);
  // A report from before this drain says nothing about it.
  agent.reportUploads(1n);
  expect(await stopsWithin(660, { ...keeping, listed: [name] })).toEqual([]);
  expect((await list())[0]).toMatchObject({
    machines: [{ state: "DRAINING", why: "uploading output" }],
    problems: [{ kind: "fleet.stop_failing" }],
  });
  agent.reportUploads();
  expect(await stopsWithin(10, { ...keeping, listed: [name] })).toEqual([name]);
});

test("a machine whose agent registers after its stop order gets no work", async () => {
  const { cluster, sync, submit } = await open();
  await submit();
  const [{ name }] = (await sync({ min: 1, listed: [] })).start;
  expect((await sync({ listed: [name], failed: [name] })).stop).toEqual([{ fleet: "cloud", name }]);
  await cluster.addAgent({ hostname: name });
  await cluster.advance(10_000);
  expect(cluster.tasks()).toEqual([]);
});

test("a restore keeps the machines that were started since, and their tasks", async () => {
  const { cluster, sync, submit, join, stopsWithin, list } = await open();
  await sync({ listed: [] });
  const to = cluster.nowMs() / 1_000;
  cluster.plane.recovery.mark(new Date(cluster.nowMs()).toISOString());
  const { name } = await join();
  await cluster.site.json("/restore", { body: { to } });
  await submit();
  expect(await stopsWithin(900, { listed: [name] })).toEqual([]);
  expect((await list())[0].machines).toMatchObject([{ name, why: "runs 1 task" }]);
  const prefix = name.replace(/\w+$/, "");
  expect(await stopsWithin(10, { listed: [name, `${prefix}x`] })).toEqual([`${prefix}x`]);
});

test("an imported copy neither starts machines nor stops those of the original", async () => {
  const original = await open();
  const { name } = await original.join();
  const file = await exported(original.cluster);
  const copy = await open({ seed: 2 });
  await importInto(copy.cluster, file);
  const listed = [name, `${name.replace(/\w+$/, "")}later`];
  expect(await copy.stopsWithin(1_800, { min: 3, listed })).toEqual([]);
  expect(await copy.list()).toMatchObject([{ state: "PAUSED", machines: [{ name }] }]);
  const left = async () =>
    (await copy.list())[0].problems.find((it) => it.kind === "fleet.stop_failing");
  expect((await left()).message).toContain(`${listed[1]}.`);
  await copy.sync({ listed: [name] });
  expect(await left()).toBeUndefined();
});

test("one list that lacks a stopping machine does not free its place", async () => {
  const { sync, join, stopsWithin } = await open();
  const fleet = { max: 1, idleSeconds: 0 };
  const { name } = await join(fleet);
  expect(await stopsWithin(90, { ...fleet, listed: [name] })).toEqual([name]);
  expect(await sync({ ...fleet, min: 1, listed: [] })).toEqual({ start: [], stop: [] });
  expect((await sync({ ...fleet, min: 1, listed: [name] })).stop).toHaveLength(1);
  await sync({ ...fleet, min: 1, listed: [] });
  expect((await sync({ ...fleet, min: 1, listed: [] })).start).toHaveLength(1);
});

test("a team sees neither the roles nor the reservations of others in a fleet", async () => {
  const { cluster, sync } = await open();
  await sync({ resources: "cpus:8;mem:16384;cpus(secret):2", roles: ["ml", "secret"] });
  const token = await cluster.token({ kind: "framework", principal: "ann", roles: ["ml"] });
  const { text, json } = await cluster.request("GET", "/fleets", undefined, { token });
  expect([text.includes("secret"), json.fleets[0].spec.roles]).toEqual([false, ["ml"]]);
});
