import { expect, test } from "vitest";
import { CHECKED, startEngine } from "./engine.ts";

test("a successor starts at once without backoff, as the same instance", async () => {
  const engine = await startEngine(2);
  await engine.deploy({ backoffSeconds: 0 });
  for (const incarnation of [2, 3, 4, 5]) {
    engine.task().end("TASK_FINISHED");
    await engine.cluster.settle();
    expect(engine.taskIds()).toEqual([`${engine.instanceIds()[0]}._app.${incarnation}`]);
  }
});

test("a crash loop backs off, stops, says so, and resumes on request", async () => {
  const { cluster, ...engine } = await startEngine();
  const startMs = cluster.nowMs();
  const launchedMs: number[] = [];
  cluster.onLaunch = (task) => {
    launchedMs.push(cluster.nowMs() - startMs);
    task.end("TASK_FAILED", "No such image");
  };
  await engine.deploy({ backoffFactor: 2, maxLaunchDelaySeconds: 3, rimrock: { crashLimit: 4 } });
  await cluster.advance(20_000);
  expect(launchedMs).toEqual([0, 1_000, 3_000, 6_000]);
  expect(engine.why()).toMatch(/stopped restarting after 4 failures in a row.*No such image/);
  expect(engine.history()).toMatchObject([{ outcome: "FAILED" }]);
  await engine.send({ type: "RESET_DELAY", serviceId: "/web" });
  expect(launchedMs).toHaveLength(5);
});

test("a version that has worked outlasts the crash limit, and recovers by itself", async () => {
  const { cluster, ...engine } = await startEngine();
  await engine.deploy({ maxLaunchDelaySeconds: 30, rimrock: { crashLimit: 3 } });
  const healthy = cluster.onLaunch;
  let launches = 0;
  cluster.onLaunch = (task) => {
    launches++;
    task.end("TASK_FAILED", "No database");
  };
  engine.task().end("TASK_FAILED", "No database");
  await cluster.advance(100_000);
  expect(launches).toBe(2 + 3);
  const events = engine.announced.filter(({ type }) => type === "service.crash_loop");
  expect(events).toHaveLength(1);
  expect(JSON.stringify(events)).toMatch(/restarting every 30 s after 3 failures.*No database/);
  cluster.onLaunch = healthy;
  await cluster.advance(30_000);
  expect(engine.commands()).toEqual(["v1"]);
});

test("a crash loop is over once the service has run for a minute, and may begin again", async () => {
  const { cluster, ...engine } = await startEngine();
  await engine.deploy({ maxLaunchDelaySeconds: 5, rimrock: { crashLimit: 2 } });
  const alerts = () =>
    engine.announced.flatMap(({ type }) => /crash_loop|recovered/.exec(type) ?? []);
  for (const before of [[], ["crash_loop", "recovered"]]) {
    for (const _ of [1, 2, 3, 4]) {
      engine.task().end("TASK_FAILED");
      await cluster.advance(50_000);
    }
    expect(alerts()).toEqual([...before, "crash_loop"]);
    cluster.restartFramework();
    await cluster.advance(30_000);
    expect(alerts()).toEqual([...before, "crash_loop", "recovered"]);
  }
});

test("a new version stops at the crash limit, even if an earlier one has worked", async () => {
  const engine = await startEngine();
  const rimrock = { crashLimit: 2, proofSeconds: 1, rollBack: false };
  await engine.deploy({ rimrock });
  await engine.cluster.advance(2_000);
  await engine.deploy({ cmd: "crash", rimrock });
  await engine.cluster.advance(10_000);
  expect(engine.why()).toMatch(/stopped restarting after 2 failures/);
});

test("many instances that fail together are not a crash loop", async () => {
  const engine = await startEngine();
  await engine.deploy({ instances: 4, rimrock: { crashLimit: 2 } });
  await engine.cluster.advance(1);
  for (const task of engine.cluster.tasks()) task.end();
  await engine.cluster.advance(2_000);
  expect(engine.commands()).toHaveLength(4);
});

test("scaling down stops the unhealthy, and then the youngest", async () => {
  const engine = await startEngine();
  await engine.deploy({ ...CHECKED, instances: 2 });
  const [sick, oldest] = [engine.task(0), engine.task(1)];
  await engine.cluster.advance(1_000);
  await engine.deploy({ ...CHECKED, instances: 3 });
  sick.setHealthy(false);
  await engine.cluster.settle();
  await engine.deploy({ ...CHECKED, instances: 1 });
  expect(engine.taskIds()).toEqual([oldest.id]);
});

test.each([
  { expungeAfterSeconds: 60, survives: false },
  { expungeAfterSeconds: 600, survives: true },
])(
  "an unreachable instance is replaced; when it returns, one goes: %o",
  async ({ expungeAfterSeconds, survives }) => {
    const engine = await startEngine(2);
    await engine.deploy({ unreachableStrategy: { inactiveAfterSeconds: 60, expungeAfterSeconds } });
    const first = engine.task();
    first.agent.disconnect();
    await engine.cluster.advance(120_000);
    expect(engine.commands()).toHaveLength(1);
    await engine.cluster.advance(60_000);
    expect(engine.commands()).toHaveLength(2);
    first.agent.reconnect();
    await engine.cluster.advance(1_000);
    expect([engine.commands().length, first.isLive]).toEqual([1, survives]);
  },
);

test("a service that fits nowhere lets the object sleep, and starts when an agent joins", async () => {
  const { cluster, ...engine } = await startEngine();
  await engine.deploy({ cpus: 20 });
  await cluster.advance(5_000);
  const steps = engine.counts.length;
  await cluster.advance(600_000);
  expect(engine.counts.length).toBe(steps);
  cluster.restartFramework();
  await engine.deploy({ id: "/small", cmd: "small" });
  expect(engine.why()).toMatch(/^Insufficient CPU on agent agent-1: needs 20, only \d+ is free\.$/);
  await cluster.addAgent({ resources: "cpus:32;mem:1024;ports:[1000-1001]" });
  expect(engine.commands()).toEqual(["small", "v1"]);
});

test("a service gets its turn behind more waiting ones than one turn serves", async () => {
  const engine = await startEngine();
  const large = Array.from({ length: 500 }, (_, at) => ({
    id: `large${at}`,
    cmd: "large",
    cpus: 99,
  }));
  await engine.deployFile({ id: "/all", apps: [...large, { id: "last", cmd: "last", cpus: 20 }] });
  await engine.cluster.advance(3_000);
  await engine.cluster.addAgent({ resources: "cpus:32;mem:1024;ports:[1000-1001]" });
  await engine.cluster.advance(5_000);
  expect(engine.commands()).toEqual(["last"]);
  const steps = engine.counts.length;
  await engine.cluster.advance(10_000);
  expect(engine.counts.length).toBe(steps);
});

test("a pod starts again as a whole when a container fails, but not when one finishes", async () => {
  const engine = await startEngine();
  const containers = ["a", "b"].map((name) => ({
    name,
    exec: { command: { shell: name } },
    resources: { cpus: 0.1, mem: 32 },
  }));
  await engine.deployFile({ id: "/pair", containers });
  engine.task().end();
  await engine.cluster.advance(1_000);
  expect(engine.taskIds().map((id) => id.slice(-3))).toEqual(["a.2", "b.2"]);
  engine.task().end("TASK_FINISHED");
  await engine.cluster.advance(5_000);
  expect([engine.commands(), engine.counts.at(-1)?.serving]).toEqual([["b"], 1]);
});

test("everyAgent covers agents that join, and updates one at a time without the lost", async () => {
  const { cluster, ...engine } = await startEngine(3);
  const app = { rimrock: { everyAgent: true }, constraints: [["hostname", "UNLIKE", "agent-2"]] };
  await engine.deploy(app);
  cluster.restartFramework();
  const late = await cluster.addAgent();
  expect(engine.hosts()).toEqual(["agent-1", "agent-3", "agent-4"]);
  late.disconnect();
  await cluster.advance(100_000);
  engine.counts.length = 0;
  await engine.deploy({ ...app, cmd: "v2" });
  await cluster.advance(3_000);
  expect(Math.min(...engine.counts.map((it) => it.serving))).toBe(1);
  expect(engine.state().deployments.size).toBe(0);
  late.reconnect();
  await cluster.advance(3_000);
  expect(engine.commands()).toEqual(["v2", "v2", "v2"]);
  await engine.deploy({ cmd: "v2", constraints: [["hostname", "IS", "agent-2"]] });
  await cluster.advance(3_000);
  expect(engine.hosts()).toEqual(["agent-2"]);
  await engine.remove();
  expect([engine.hosts(), engine.state().targets.size]).toEqual([[], 0]);
});

test("a principal cannot change, kill or cancel the work of another", async () => {
  const engine = await startEngine();
  await engine.deploy({ role: "shop", cmd: "slow" });
  const token = await engine.cluster.token({ kind: "framework", principal: "lab", roles: ["lab"] });
  const replies = [
    await engine.deploy({ role: "lab" }, { force: true }, token),
    await engine.deploy({ id: "/mine", role: "shop" }, {}, token),
    await engine.send({ type: "KILL", instanceIds: engine.instanceIds(), wipe: true }, token),
    await engine.send(
      { type: "CANCEL", deploymentId: engine.deploymentId(), rollBack: true },
      token,
    ),
  ];
  expect(replies.map(({ ok }) => ok)).toEqual([false, false, false, false]);
  expect(engine.commands()).toEqual(["slow"]);
});

test.each([
  { app: { instances: 2 }, left: ["agent-2", "agent-2"] },
  { app: { rimrock: { everyAgent: true } }, left: ["agent-2"] },
])("a drained agent holds no update up: $app", async ({ app, left }) => {
  const { cluster, ...engine } = await startEngine(2);
  await engine.deploy(app);
  const { onKill } = cluster;
  cluster.onKill = (task) => task.report({ state: "TASK_KILLED", reason: "REASON_AGENT_DRAINING" });
  const drain_agent = { agent_id: { value: cluster.agents[0]?.id } };
  await cluster.request("POST", "/api/v1", { type: "DRAIN_AGENT", drain_agent });
  cluster.onKill = onKill;
  await engine.deploy({ ...app, cmd: "v2" });
  await cluster.advance(2_000);
  expect([engine.hosts(), engine.state().deployments.size]).toEqual([left, 0]);
});

test("the failure of a task that a health check killed names the check's result", async () => {
  const { cluster, ...engine } = await startEngine();
  await engine.deploy({ ...CHECKED, cmd: "sick", rimrock: { crashLimit: 1 } });
  const health_checks = [
    { healthy: false, last_failure_cause: "the response had HTTP status 500" },
  ];
  const message = "Command terminated with signal Terminated";
  engine
    .task()
    .report({ state: "TASK_KILLED", healthy: false, message, rimrock: { health_checks } });
  await cluster.settle();
  expect(engine.why()).toContain("Health check failed: the response had HTTP status 500.");
});

test("kills by a health check delay nothing, but end in a crash loop however slow", async () => {
  const { cluster, ...engine } = await startEngine();
  const rimrock = { crashLimit: 3 };
  await engine.deploy({ ...CHECKED, cmd: "sick", maxLaunchDelaySeconds: 10, rimrock });
  for (const left of [1, 1, 0]) {
    await cluster.advance(70_000);
    engine.task().report({ state: "TASK_KILLED", healthy: false, message: "Unhealthy" });
    await cluster.settle();
    expect(engine.commands()).toHaveLength(left);
  }
  expect(engine.why()).toMatch(/stopped restarting after 3 failures in a row.*Unhealthy/);
});
