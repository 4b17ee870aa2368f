import { expect, test } from "vitest";
import { brokenInvariant } from "../../../worker/frameworks/services/core/invariants.ts";
import type { State } from "../../../worker/frameworks/services/core/state.ts";
import type { Announcement } from "../../../worker/protocol/records/events.ts";
import type { ClusterOptions } from "../support/cluster.ts";
import { app, openShell } from "./shell.ts";

const [BUSY, IDLE] = [{ value: 0 }, { value: 1 }];
const DEMAND = { demand: { from: "/boss", cmd: "./waiting" } };
const WITH_BUSY = { busy: { cmd: "test -e building" } };

const worker = (pool: object, fields: object = {}) =>
  app("/worker", { ...fields, rimrock: { pool: { max: 5, idleSeconds: 60, ...pool } } });

async function open(pool: object, options: ClusterOptions = {}) {
  const announced: Announcement[] = [];
  const shell = await openShell({
    ...options,
    observeFramework: (name) => (state) => (outcome) => {
      for (const it of outcome.effects) if (it.type === "ANNOUNCE") announced.push(it.announcement);
      if (name === "services") expect(brokenInvariant(state as State)).toBeUndefined();
    },
  });
  const { cluster, services } = shell;
  expect(await shell.deploy([app("/boss"), worker(pool)])).toMatchObject({ code: 0 });
  const tasksOf = (name: string) => cluster.tasks().filter(({ info }) => info.name === name);
  const workers = () => tasksOf("worker");
  return {
    ...shell,
    workers,
    boss: () => tasksOf("boss")[0],
    async demand(reading: { value?: number; failure?: string }) {
      tasksOf("boss")[0]?.measure("demand", reading);
      await cluster.advance(3_000);
    },
    async measure(purpose: string, ...readings: object[]) {
      for (const [at, task] of workers().entries())
        task.measure(purpose, readings[at] ?? readings[0] ?? {});
      await cluster.advance(3_000);
    },
    status: () => services.get("/worker"),
    events: (type: string) =>
      announced.flatMap((it) => (it.type === `service.${type}` ? it.message : [])),
  };
}

test("a pool follows its demand command from 0, and never stops a busy worker", async () => {
  const it = await open({ ...DEMAND, ...WITH_BUSY, perInstance: 2 });
  expect(await it.status()).toMatchObject({ state: "running", counts: { wanted: 0 } });
  await it.demand({ value: 7 });
  const [idle, busy, failing, silent] = it.workers();
  expect(it.workers()).toHaveLength(4);
  idle.measure("busy", IDLE);
  busy.measure("busy", BUSY);
  failing.measure("busy", { value: 127 });
  await it.demand({ value: 0 });
  await it.cluster.advance(50_000);
  expect(it.workers()).toHaveLength(4);
  it.cluster.restartFramework();
  await it.cluster.restartMaster();
  await it.cluster.advance(3_600_000);
  expect(it.workers()).toEqual([busy, failing, silent]);
  const { out } = await it.run("show worker");
  expect(out).toContain("Autoscales from 0 to 5 instances: demand 0 (2 per instance), 3 busy.");
  expect(out).toContain("from 4 to 0: demand is 0, at 2 per instance");
  expect(out).toContain("the busy command exited with code 127");
  await it.measure("busy", IDLE);
  await it.measure("busy", IDLE, BUSY, IDLE);
  await it.cluster.advance(60_000);
  expect(it.workers()).toEqual([failing]);
  expect((await it.services.versions("/worker")).versions).toHaveLength(1);
  expect((await it.services.history("/worker")).deployments).toHaveLength(1);
  expect(await it.services.metrics()).toMatch(/service_pool_busy\{service="\/worker".*\} 1/);
});

test("a failing busy command is said to prevent scaling down only if that is wanted", async () => {
  const it = await open(WITH_BUSY);
  const checked = (cmd: string) =>
    worker(WITH_BUSY, { cmd, healthChecks: [{ protocol: "COMMAND", command: { value: "up" } }] });
  const warnings = async () => (await it.status()).warnings ?? [];
  const cause = "the busy command exited with code 7 (0 is busy, 1 is idle).";
  await it.deploy(checked("old"));
  it.cluster.onLaunch = (task) => task.run();
  await it.run("demand worker 1");
  await it.measure("busy", { value: 7 });
  expect(await warnings()).toEqual([]);
  it.workers()[0].setHealthy(true);
  await it.cluster.advance(3_000);
  expect(await warnings()).toEqual([`Cannot tell whether 1 instance is idle: ${cause}`]);
  await it.deploy(checked("new"));
  await it.measure("busy", BUSY, { value: 7 });
  expect([it.workers().length, await warnings()]).toEqual([2, []]);
  it.workers()[1].setHealthy(true);
  await it.cluster.advance(30_000);
  await it.run("demand worker 0");
  expect(await warnings()).toEqual([`Cannot scale down 1 instance: ${cause}`]);
});

test("a failing demand keeps the count and raises one event", async () => {
  const it = await open(DEMAND);
  await it.demand({ value: 2 });
  for (const failure of ["the command timed out", "the command exited with code 3"])
    await it.demand({ failure });
  await it.cluster.advance(3_600_000);
  expect(it.workers()).toHaveLength(2);
  expect(it.events("demand_failed")).toEqual([expect.stringContaining("timed out")]);
  await it.run("delete boss -y");
  expect((await it.status()).warnings?.join()).toContain("/boss has no ready instance");
  expect(it.workers()).toHaveLength(2);
  expect((await it.run("stop worker")).code).toBe(0);
  expect(it.workers()).toEqual([]);
});

test("without a busy command, the count is the highest that was needed in idleSeconds", async () => {
  const it = await open({ min: 1 });
  for (const demand of [2, 99, 3, 0]) await it.run(`demand worker ${demand}`);
  expect(it.workers()).toHaveLength(5);
  await it.cluster.advance(55_000);
  expect(it.workers()).toHaveLength(3);
  await it.cluster.advance(60_000);
  expect(it.workers()).toHaveLength(1);
  expect(it.events("scaled")).toEqual([
    "Autoscaled from 1 to 2 instances: demand is 2, at 1 per instance.",
    "Autoscaled from 2 to 5 instances: demand is 99, at 1 per instance, and the maximum is 5.",
    "Autoscaled from 5 to 3 instances: at most 3 were needed in the last 60 s.",
    "Autoscaled from 3 to 1 instance: demand is 0, at 1 per instance, and the minimum is 1.",
  ]);
});

test("CPU use scales between the bounds, but not up from 0", async () => {
  const it = await open({ cpu: { targetPercent: 50 } });
  await it.measure("cpu", { value: 0.55 });
  expect(it.workers()).toHaveLength(1);
  await it.measure("cpu", { value: 1.5 });
  expect(it.workers()).toHaveLength(3);
  await it.measure("cpu", { value: 0.25 });
  expect((await it.status()).pool).toMatchObject({ cpu_percent: 25, desired: 3 });
  await it.cluster.advance(60_000);
  expect(it.workers()).toHaveLength(2);
  const { err, out } = await it.deploy(worker({ min: 0, cpu: { targetPercent: 50 } }));
  expect(err + out).toContain("cannot scale a service up from 0");
  await it.measure("cpu", { value: 0 });
  await it.cluster.advance(60_000);
  expect(it.workers()).toEqual([]);
  await it.run("demand worker 1");
  expect(it.workers()).toHaveLength(1);
});

test("an instance without a CPU reading counts as needed when a pool shrinks", async () => {
  const it = await open({ cpu: { targetPercent: 50 } });
  await it.measure("cpu", { value: 2 });
  expect(it.workers()).toHaveLength(4);
  // These two fill one instance, and the other two have not reported yet.
  for (const task of it.workers().slice(0, 2)) task.measure("cpu", { value: 0.2 });
  await it.cluster.advance(65_000);
  expect(it.events("scaled")[1]).toContain("from 4 to 3 instances");
});

test("deployments keep the count, and a new demand command restarts nothing", async () => {
  const it = await open({ ...DEMAND, ...WITH_BUSY });
  await it.demand({ value: 3 });
  const [boss, before] = [it.boss(), it.workers()];
  const changed = { ...WITH_BUSY, demand: { from: "boss", cmd: "./other" } };
  await it.deploy(worker(changed));
  expect([it.boss(), it.workers()]).toEqual([boss, before]);
  expect(boss.gauges).toMatchObject([{ output_of: "./other" }]);
  expect((await it.status()).pool?.demand).toBeUndefined();
  await it.measure("busy", BUSY);
  await it.demand({ value: 0 });
  await it.deploy(worker(changed, { cmd: "new" }));
  expect(it.workers().map(({ info }) => info.command?.value)).toEqual(["new", "new", "new"]);
  expect((await it.status()).last_deployment?.state).toBe("succeeded");
  await it.run("restart boss");
  await it.demand({ value: 4 });
  expect(it.workers()).toHaveLength(4);
  await it.run("delete worker -y");
  expect(it.boss().gauges).toEqual([]);
});

test("a pool can be stopped and started, but not scaled by hand", async () => {
  const it = await open({});
  await it.run("demand worker 2");
  expect((await it.run("scale worker 1")).err).toContain("is autoscaled");
  expect((await it.run(`kill worker ${it.workers()[0].id} --scale -y`)).err).toContain(
    "its own count",
  );
  expect(
    (await it.cluster.request("PUT", "/marathon/v2/apps/worker", { instances: 4 })).status,
  ).toBe(422);
  expect((await it.run("demand boss 2")).err).toContain("it is not autoscaled");
  await it.run("stop worker");
  expect(await it.status()).toMatchObject({ state: "suspended", counts: { running: 0 } });
  await it.run("start worker");
  expect(it.workers()).toHaveLength(2);
  for (const [pool, rimrock, text] of [
    [{ min: 6 }, {}, "exceeds max (5)"],
    [{ perInstance: 0 }, {}, "perInstance"],
    [{}, { everyAgent: true }, "cannot be combined with 'everyAgent'"],
    [{}, { set: {} }, "cannot be combined with 'set'"],
    [{ demand: { from: "/other", cmd: "x" } }, {}, "must be another service"],
    [{ demand: { from: "/none", cmd: "x" } }, {}, "'/none', which does not exist"],
    [{ max: 100_000 }, {}, "limit"],
  ] as const) {
    const file = app("/other", { rimrock: { ...rimrock, pool: { max: 5, ...pool } } });
    expect((await it.deploy(file)).err).toContain(text);
  }
});

test("an agent that does not measure is reported, and asked again", async () => {
  const it = await open(WITH_BUSY);
  it.cluster.agents[0].ignoresGauges = true;
  await it.run("demand worker 1");
  await it.run("demand worker 0");
  await it.cluster.advance(120_000);
  expect((await it.status()).warnings?.join()).toContain("too old for autoscaling");
  it.cluster.agents[0].ignoresGauges = false;
  await it.cluster.advance(600_000);
  expect((await it.status()).warnings).toBeUndefined();
  await it.measure("busy", IDLE);
  await it.cluster.advance(60_000);
  expect(it.workers()).toEqual([]);
});

test("a demand command runs only in a service that its author was allowed to exec in", async () => {
  const it = await open(DEMAND, { secure: true });
  const token = await it.cluster.token({ kind: "framework", principal: "team", roles: ["team"] });
  const send = (path: string, body?: unknown) => it.cluster.request("POST", path, body, { token });
  const pool = (from: string) =>
    app("/mine", { rimrock: { pool: { max: 1, demand: { from, cmd: "id" } } } });
  expect((await send("/services", pool("/boss"))).text).toContain("does not exist");
  expect((await send("/services/demand?id=/worker&demand=1")).status).toBe(404);
  expect((await send("/services", [app("/own"), pool("/own")])).status).toBe(200);
  await it.cluster.advance(3_000);
  const own = () => it.cluster.tasks().find(({ info }) => info.name === "own");
  expect(own()?.gauges).toHaveLength(1);
  await it.run("delete own -y");
  await it.deploy(app("/own"));
  expect(own()?.gauges).toEqual([]);
  expect((await it.run("restart mine")).err).toContain("belongs to a tenant");
  await it.deploy(app("/boss", { user: "root" }));
  expect(it.boss().gauges).toEqual([]);
  expect((await it.status()).warnings?.join()).toContain("deploy /worker again");
  await it.deploy(worker(DEMAND));
  expect(it.boss().gauges).toHaveLength(1);
});

test("a demand command stops when its author's access is revoked", async () => {
  const it = await open({}, { secure: true });
  const { cluster } = it;
  const grant = { kind: "framework", principal: "team", roles: ["team"] } as const;
  const token = await cluster.token(grant);
  const pool = app("/mine", { rimrock: { pool: { max: 1, demand: { from: "/own", cmd: "id" } } } });
  await cluster.request("POST", "/services", [app("/own"), pool], { token });
  await cluster.advance(200_000);
  const own = cluster.tasks().find(({ info }) => info.name === "own");
  const warnings = async () => (await it.services.get("/mine")).warnings?.join() ?? "";
  expect(own?.gauges).toHaveLength(1);
  const { id } = cluster.plane.state.tables.credential.rows().find((r) => r.principal === "team");
  expect(await it.start(`token revoke ${id}`).end()).toMatchObject({ code: 0 });
  cluster.restartFramework();
  await cluster.advance(61_000);
  expect(own?.gauges).toEqual([]);
  await cluster.advance(200_000);
  expect(await warnings()).toContain("saved by 'team', who no longer has access");
  await cluster.token(grant);
  await cluster.advance(61_000);
  expect(own?.gauges).toHaveLength(1);
  expect(await warnings()).not.toContain("no longer");
});

test("a pool's `command` is stored as `cmd`, and exactly one of them is needed", async () => {
  const { deploy, services } = await open({ ...DEMAND, ...WITH_BUSY });
  const stored = await services.definition("/worker");
  const demand = { from: "/boss", command: "./waiting" };
  const same = await deploy(worker({ demand, busy: { command: "test -e building" } }));
  expect(same).toMatchObject({ code: 0, out: expect.stringContaining("No changes") });
  expect(await services.definition("/worker")).toEqual(stored);
  for (const busy of [{}, { command: "a", cmd: "a" }])
    expect((await deploy(worker({ busy }))).err).toMatch(/busy.*needs either 'command' or/);
});
