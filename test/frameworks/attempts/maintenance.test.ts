import { describe, expect, onTestFinished, test } from "vitest";
import { TestCluster } from "../../../agent/testing/test-cluster.ts";
import { startCluster } from "../support/cluster.ts";
import { startWork } from "./work.ts";

const HOUR = 3_600;

async function clusterOf(...names: string[]) {
  const agents = names.map((name) => [name, "cpus:2;mem:4096;ports:[31000-31099]"]);
  const cluster = new TestCluster({ agents: Object.fromEntries(agents) });
  onTestFinished(() => cluster.close());
  await cluster.advance("2s");
  return {
    cluster,
    async submit(name: string, fields: object, kind = "run") {
      const input = JSON.stringify({ name, command: name, ...fields });
      await cluster.cli(kind === "job" ? "job create -" : "runs submit -", { input });
      if (kind === "job") await cluster.cli(`job run ${name}`);
      await cluster.advance("3s");
    },
    agentsOf: (name: string) =>
      cluster.ran().flatMap(({ command, agent }) => (command === name ? agent : [])),
  };
}

describe.each([
  ["run", { instances: 4 }],
  ["gang", { instances: 4, gang: {} }],
  ["job", { instances: 4 }],
])("a %s", (kind, shape) => {
  test("whose time limit reaches into a window starts elsewhere", async () => {
    const { cluster, submit, agentsOf } = await clusterOf("a", "b");
    await cluster.cli("maintenance schedule a --in 20m --for 1h");
    await submit("long", { ...shape, timeLimitSeconds: 4 * HOUR }, kind);
    await submit("short", { ...shape, timeLimitSeconds: 600 }, kind);
    expect(agentsOf("long")).toEqual(["b", "b", "b", "b"]);
    expect(agentsOf("short")).toContain("a");
  });

  test.each(["passes", "is canceled"])("waits, says why, and starts when it %s", async (end) => {
    const { cluster, submit, agentsOf } = await clusterOf("a");
    await cluster.cli("maintenance schedule a --in 6m --for 1m");
    await submit("long", { ...shape, timeLimitSeconds: HOUR }, kind);
    await cluster.advance("10s");
    expect(await cluster.cli("why long")).toMatch(/maintenance at .*before the time limit/);
    if (end === "passes") await cluster.advance("400s");
    expect(agentsOf("long")).toEqual([]);
    if (end === "is canceled") await cluster.cli("maintenance cancel a");
    await cluster.advance("10s");
    expect(agentsOf("long")).toHaveLength(4);
  });
});

test("a run's timeout counts as a time limit, and the earlier of the two decides", async () => {
  const { cluster, submit, agentsOf } = await clusterOf("a");
  await cluster.cli("maintenance schedule a --in 2h --for 1h");
  await submit("long", { timeoutSeconds: 4 * HOUR });
  await submit("limited", { timeoutSeconds: 4 * HOUR, timeLimitSeconds: 60 });
  await submit("timed", { timeoutSeconds: 60, timeLimitSeconds: 4 * HOUR });
  await cluster.advance("10s");
  expect(["long", "limited", "timed"].map(agentsOf)).toEqual([[], ["a"], ["a"]]);
  expect(await cluster.cli("runs queue")).toMatch(/due for maintenance/);
});

test("work that ends in time passes work of its size that does not, up to the window", async () => {
  const { cluster, submit, agentsOf } = await clusterOf("a");
  await cluster.cli("maintenance schedule a --in 2m --for 1h");
  await submit("unlimited", {});
  await submit("late", { timeLimitSeconds: 100, taskKillGracePeriodSeconds: 30 });
  await submit("short", { timeLimitSeconds: 100 });
  expect(["unlimited", "late", "short"].map(agentsOf)).toEqual([[], [], ["a"]]);
});

test("a plan leaves out the machines whose window the run would reach into", async () => {
  const { cluster } = await clusterOf("a", "b");
  const plan = (fields) => cluster.operator.runs.plan({ command: "x", cpus: 2, ...fields });
  await cluster.cli("maintenance schedule a --in 20m --for 1h");
  const long = { timeLimitSeconds: HOUR };
  const pair = { instances: 2, gang: {} };
  expect(await plan(long)).toMatchObject({ starts: "NOW", agents: [{ hostname: "b" }] });
  for (const fits of [{}, { timeLimitSeconds: 600 }, { ...long, timeoutSeconds: 600 }])
    expect((await plan({ ...pair, ...fits })).starts).toBe("NOW");
  const graceful = { timeLimitSeconds: 1_100, taskKillGracePeriodSeconds: 200 };
  for (const late of [long, { timeoutSeconds: HOUR }, graceful])
    expect(await plan({ ...pair, ...late })).toMatchObject({
      starts: "LATER",
      sentence: expect.stringMatching(/Agent a matches, but is scheduled for maintenance at/),
    });
  await cluster.cli("maintenance schedule b --in 1m");
  expect((await plan(long)).sentence).toMatch(/^Agent . matches, but is [^.]*maintenance/);
  await cluster.cli("maintenance schedule a --in 1s --for 1s");
  await cluster.advance("3s");
  expect(await plan(long)).toMatchObject({ starts: "NOW", agents: [{ hostname: "a" }] });
});

test("a retry's timeout counts from the retry, so its claim can use the time before a window", async () => {
  const { cluster, submit } = await clusterOf("a");
  await submit("again", { cpus: 2, timeoutSeconds: 600 });
  await cluster.advance("30min");
  await submit("blocker", { cpus: 1, timeLimitSeconds: 120 });
  await cluster.cli("maintenance schedule a --in 20m --for 1h");
  await cluster.cli("runs retry again");
  await cluster.advance("10s");
  const { claims } = await cluster.operator.allocation.claims();
  expect(claims).toMatchObject([{ agents: [{ hostname: "a" }] }]);
});

test("backfill starts nothing that reaches into a window", async () => {
  const { cluster, submit, agentsOf } = await clusterOf("a", "b");
  await submit("blocker", { cpus: 2, timeLimitSeconds: 2 * HOUR, attributes: { hostname: "b" } });
  await cluster.cli("maintenance schedule a --in 20m --for 1h");
  await submit("gang", { role: "x", cpus: 2, instances: 2, gang: {}, timeLimitSeconds: 60 });
  await submit("long", { timeLimitSeconds: HOUR });
  await submit("short", { timeLimitSeconds: 60 });
  await cluster.advance("10s");
  expect(["gang", "long", "short"].map(agentsOf)).toEqual([[], [], ["a"]]);
});

test("a claim plans on a machine where it can start in time", async () => {
  const { cluster, submit } = await clusterOf("a", "b");
  await submit("first", { cpus: 2, timeLimitSeconds: 900, attributes: { hostname: "a" } });
  await submit("second", { cpus: 2, timeLimitSeconds: 1_000, attributes: { hostname: "b" } });
  await cluster.cli("maintenance schedule a --in 20m --for 1h");
  await submit("next", { cpus: 2, timeLimitSeconds: 600 });
  await cluster.advance("10s");
  const { claims } = await cluster.operator.allocation.claims();
  expect(claims).toMatchObject([{ agents: [{ hostname: "b" }] }]);
});

test.each(["run", "gang"] as const)("a %s says that maintenance stopped it", async (kind) => {
  const { cluster, starts, show } = await startWork(kind, { requeue: false });
  await cluster.cli(`maintenance schedule ${starts()[0].agent}`);
  await cluster.cli(`maintenance start ${starts()[0].agent}`);
  await cluster.advance("10s");
  expect(await show()).toMatch(/topped because its machine was taken down for maintenance/);
});

test.each(["runs", "jobs"])("%s start again if the update about it is lost", async (kind) => {
  const cluster = await startCluster({ agents: 2 });
  await cluster.request("POST", `/${kind}`, { name: "work", command: "work" });
  if (kind === "jobs") await cluster.request("POST", "/jobs/run?name=work", {});
  await cluster.advance(5_000);
  const [{ agent }] = cluster.tasks();
  const machines = [{ hostname: agent.hostname, ip: agent.ip }];
  const windows = [{ machine_ids: machines, unavailability: { start: { nanoseconds: 0 } } }];
  await cluster.request("POST", "/maintenance/schedule", { windows });
  cluster.loseCalls(Infinity);
  await cluster.request("POST", "/machine/down", machines);
  await cluster.request("POST", "/maintenance/schedule", { windows });
  await cluster.advance(1_000);
  cluster.loseCalls(0);
  await cluster.restartMaster();
  await cluster.advance(120_000);
  expect(cluster.tasks().filter((it) => it.agent !== agent)).toHaveLength(1);
});
