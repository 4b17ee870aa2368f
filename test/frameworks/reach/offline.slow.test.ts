/** Services while their machines cannot reach the control plane, on virtual time. */
import { expect, onTestFinished, test } from "vitest";
import { TestCluster, type TestClusterOptions } from "../../../agent/testing/index.ts";

const CHECKS = [{ path: "/", intervalSeconds: 2, timeoutSeconds: 1, maxConsecutiveFailures: 2 }];
const WEB = { kind: "service", name: "web", command: "serve", cpus: 0.1, ports: ["http"] };
const SINGLE = { ...WEB, upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 } };
const SECRET = { ...WEB, env: { S: { secret: "s" } }, secrets: { s: { source: "db" } } };
const POD = {
  id: "/web",
  containers: ["main", "side"].map((name) => ({
    name,
    resources: { cpus: 0.1, mem: 32 },
    exec: { command: { shell: name } },
  })),
};

async function deployed(definition: object, agents: TestClusterOptions["agents"] = { a1: {} }) {
  const cluster = new TestCluster({ agents });
  onTestFinished(() => cluster.close());
  await cluster.operator.secrets.set("db", { value: Buffer.from("hunter2") });
  await cluster.apply(definition);
  const shown = () => cluster.operator.services.get("/web");
  await cluster.until(async () => (await shown()).state === "running");
  const running = () => cluster.ran().filter(({ state }) => state === "running");
  const ids = (): string[] => running().map(({ id }) => id);
  return { cluster, shown, running, ids, agent: cluster.agent("a1") };
}

test.each([
  ["crash", "5s", "Command exited with status 1"],
  ["health kill", "10s", "Health check failed"],
  ["power cut", "12s", "The machine was restarted while the container was running"],
] as const)("after a %s offline, the task runs again and stays", async (fault, time, why) => {
  const { cluster, agent, ids, shown } = await deployed({ ...WEB, healthChecks: CHECKS });
  const before = ids();
  agent.cut("3min");
  if (fault === "crash") cluster.task("web").exit(1);
  else if (fault === "health kill") cluster.task("web").setHealthy(false);
  else agent.kill("1s");
  await cluster.advance(time);
  expect([ids(), cluster.ran().length]).toEqual([before, 2]);
  await cluster.advance("5min");
  expect([ids(), cluster.ran().length]).toEqual([before, 2]);
  expect(await shown()).toMatchObject({
    state: "running",
    last_failure: { message: expect.stringContaining(why) },
  });
});

test("with the control plane, a crash leads to a new task", async () => {
  const { cluster, shown } = await deployed(WEB);
  cluster.task("web").exit(1);
  await cluster.advance("20s");
  expect(cluster.ran().map(({ id }) => id.slice(-2))).toEqual([".1", ".2"]);
  expect((await shown()).last_failure?.message).toBe("Command exited with status 1");
});

test("a restarted instance has to become ready again", async () => {
  const readinessChecks = [{ name: "up", portName: "http", intervalSeconds: 2, timeoutSeconds: 1 }];
  const { cluster, agent, shown } = await deployed({ ...WEB, readinessChecks });
  cluster.tasks(() => ({ ready: false }));
  agent.cut("10s");
  cluster.task("web").exit(1);
  await cluster.advance("2min");
  expect((await shown()).counts).toMatchObject({ running: 1, ready: 0 });
  cluster.task("web").setReady(true);
  await cluster.until(async () => (await shown()).counts.ready === 1);
});

test("a pod restarts whole, but not because one container has finished", async () => {
  const { cluster, agent, ids } = await deployed(POD);
  agent.cut("2min");
  const faults = [
    [() => cluster.task("main").exit(1), 2, 4],
    [() => agent.kill("1s"), 2, 6],
    [() => cluster.task("side").exit(0), 1, 6],
    [() => cluster.task("main").exit(0), 2, 8],
    [() => cluster.advance("3min"), 2, 8],
  ] as const;
  for (const [fault, running, started] of faults) {
    await fault();
    await cluster.advance("15s");
    expect([ids().length, cluster.ran().length]).toEqual([running, started]);
  }
});

test.each([
  ["from the start", SINGLE],
  ["since a change that restarted nothing", WEB],
])("a machine marked gone boots no copy of a service that is at-most-one %s", async (_, first) => {
  const { cluster, agent, running, shown } = await deployed(first);
  await cluster.apply(SINGLE);
  await cluster.advance("5s");
  expect((await shown()).offline).toMatchObject({ mode: "crash", survives_reboot: false });
  expect(await cluster.cli("service show web")).toMatch(/set\s+rimrock.offline\s+to\s+always/);
  agent.cut();
  cluster.task("web").exit(1);
  await cluster.advance("5s");
  expect(running()).toMatchObject([{ agent: "a1" }]);
  agent.kill();
  cluster.addAgent("a2");
  await cluster.cli(`agent gone ${agent.id} --yes`);
  agent.restart();
  await cluster.advance("2min");
  expect(cluster.ran().map((it) => it.agent)).toEqual(["a1", "a1", "a2"]);
});

const VOLUME = { containerPath: "data", mode: "RW", persistent: { size: 10 } };

test.each([
  ["a local volume", "always", { ...WEB, container: { type: "MESOS", volumes: [VOLUME] } }],
  ["a set", "crash", { ...WEB, rimrock: { set: {} } }],
  [
    "a set that replaces members",
    "never",
    { ...WEB, rimrock: { set: { replaceAfterSeconds: 9 } } },
  ],
  ["one copy that is replaced", "never", { ...SINGLE, unreachableStrategy: {} }],
  ["one copy that opts in", "always", { ...SINGLE, rimrock: { offline: "always" } }],
  ["a service that opts out", "never", { ...WEB, rimrock: { offline: "never" } }],
])("%s has the mode %s, and behaves so", async (_, mode, definition) => {
  const { cluster, agent, ids, shown } = await deployed(definition);
  expect((await shown()).offline).toMatchObject({ mode, survives_reboot: mode === "always" });
  agent.cut();
  cluster.task("web").exit(1);
  await cluster.advance("5s");
  expect(ids().length).toBe(Number(mode !== "never"));
  agent.kill("1s");
  await cluster.advance("30s");
  expect(ids().length).toBe(Number(mode === "always"));
});

test("an unknown mode is refused", async () => {
  await expect(deployed({ ...WEB, rimrock: { offline: "yes" } })).rejects.toThrow(
    /offline.*always/,
  );
});

test("a restarted member is not told that it starts for the first time", async () => {
  const { cluster, agent } = await deployed({ ...WEB, rimrock: { set: {} } });
  agent.cut();
  cluster.task("web").exit(1);
  await cluster.advance("5s");
  expect(cluster.ran().map((it) => it.environment.RIMROCK_MEMBER_START)).toEqual([
    "first",
    "again",
  ]);
});

test.each([true, false])("secrets outlast a reboot only if kept: %s", async (keepSecrets) => {
  const { cluster, agent, running, shown } = await deployed(SECRET, { a1: { keepSecrets } });
  const { offline } = await shown();
  expect(offline?.survives_reboot).toBe(keepSecrets);
  expect(offline?.summary.includes("--keep-secrets on a1")).toBe(!keepSecrets);
  agent.cut("1min");
  cluster.task("web").exit(1);
  await cluster.advance("5s");
  expect(running()).toMatchObject([{ environment: { S: "hunter2" } }]);
  agent.kill("1s");
  await cluster.advance("30s");
  expect(running().length).toBe(Number(keepSecrets));
  await cluster.advance("2min");
  expect(running()).toMatchObject([{ environment: { S: "hunter2" } }]);
});

test.each([
  ["deletion", []],
  ["update", [{ command: "new" }]],
  ["drain", [{ agent: "a2" }]],
])("a %s during an outage takes effect when the agent returns", async (change, left) => {
  const { cluster, agent, running } = await deployed(WEB);
  cluster.addAgent("a2");
  agent.cut("2min");
  if (change === "deletion") await cluster.cli("service delete web --yes");
  else if (change === "update") await cluster.apply({ ...WEB, command: "new" });
  else await agent.drain();
  agent.kill("1s");
  await cluster.advance("30s");
  expect(running().filter((it) => it.agent === "a1")).toMatchObject([{ command: "serve" }]);
  await cluster.advance("4min");
  expect(running()).toMatchObject(left);
});

test.each([10, 3])(
  "ten agents with %d instances return over 20 s, and nothing is launched",
  async (instances) => {
    const names = Array.from({ length: 10 }, (_, at) => `a${at + 1}`);
    const agents = Object.fromEntries(names.map((name) => [name, {}]));
    const { cluster, ids, shown } = await deployed({ ...WEB, instances }, agents);
    // Their pings drift apart, so they become unreachable one by one.
    for (const name of names) {
      cluster.agent(name).restart();
      await cluster.advance("2s");
    }
    const before = ids();
    for (const [at, name] of names.entries()) cluster.agent(name).cut(`${180 + 2 * at}s`);
    await cluster.advance("6min");
    expect([ids(), cluster.ran().length]).toEqual([before, instances]);
    expect((await shown()).counts).toMatchObject({ ready: instances, waiting: 0 });
  },
);

test("the instances of an agent that does not return with its site are replaced", async () => {
  const { cluster, agent, running } = await deployed({ ...WEB, instances: 2 }, { a1: {}, a2: {} });
  agent.kill();
  cluster.agent("a2").cut("3min");
  await cluster.advance("230s");
  expect(running()).toMatchObject([{ agent: "a2" }, { agent: "a2" }]);
});
