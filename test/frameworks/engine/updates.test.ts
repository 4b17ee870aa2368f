import { expect, test } from "vitest";
import {
  groupRollBack,
  groupVersionsOf,
  storedVersions,
} from "../../../worker/frameworks/services/core/deploying/versions.ts";
import { defined } from "../../../worker/std/assert.ts";
import { CHECKED, commandOf, startEngine } from "./engine.ts";

test.each([
  [4, 1, 1, 4, 8],
  [4, 1, 0, 4, 5],
  [4, 0.5, 0, 2, 4],
  [3, 0.5, 0.2, 2, 3],
  [1, 1, 0, 1, 2],
  [1, 0, 0, 0, 1],
])(
  "an update of %d with %d and %d keeps between %d and %d",
  async (instances, minimumHealthCapacity, maximumOverCapacity, least, most) => {
    const engine = await startEngine();
    const app = {
      ...CHECKED,
      instances,
      upgradeStrategy: { minimumHealthCapacity, maximumOverCapacity },
    };
    await engine.deploy(app);
    engine.counts.length = 0;
    await engine.deploy({ ...app, cmd: "v2" });
    expect(engine.commands()).toEqual(Array(instances).fill("v2"));
    expect(Math.min(...engine.counts.map((it) => it.serving))).toBe(least);
    expect(Math.max(...engine.counts.map((it) => it.launched))).toBe(most);
    expect(engine.state().deployments.size).toBe(0);
  },
);

test("a quick update, one instance at a time, stays spread over the agents", async () => {
  const engine = await startEngine(4);
  const app = {
    instances: 4,
    upgradeStrategy: { minimumHealthCapacity: 1, maximumOverCapacity: 0 },
  };
  await engine.deploy(app);
  await engine.deploy({ ...app, cmd: "v2" });
  expect(engine.commands()).toEqual(["v2", "v2", "v2", "v2"]);
  expect(new Set(engine.hosts()).size).toBe(4);
});

test("an update does not pile instances onto the agent that an old one has just left", async () => {
  const engine = await startEngine(3);
  const app = {
    instances: 3,
    upgradeStrategy: { minimumHealthCapacity: 1, maximumOverCapacity: 0 },
    rimrock: { proofSeconds: 2 },
  };
  // Another service keeps the role asking for offers.
  await engine.deploy({ id: "/monitor", rimrock: { everyAgent: true } });
  for (const cmd of ["v2", "v3", "v4", "v5"]) {
    await engine.deploy({ ...app, cmd });
    await engine.cluster.advance(10_000);
    const tasks = engine.cluster.tasks().filter((task) => commandOf(task) === cmd);
    expect(new Set(tasks.map(({ agent }) => agent.hostname)).size).toBe(3);
  }
});

test("labels and counts restart nothing", async () => {
  const engine = await startEngine();
  await engine.deploy({});
  const first = engine.task();
  await engine.deploy({ instances: 2, labels: { team: "shop" } });
  expect([first.isLive, engine.commands()]).toEqual([true, ["v1", "v1"]]);
});

test("a missed deadline goes back to the last good version, whose tasks never stopped", async () => {
  const engine = await startEngine();
  const app = { ...CHECKED, instances: 2, rimrock: { deadlineSeconds: 10 } };
  await engine.deploy(app);
  const before = engine.taskIds();
  await engine.deploy({ ...app, cmd: "slow" });
  expect(await engine.deploy({ ...app, cmd: "sick" })).toMatchObject({ error: { code: "LOCKED" } });
  await engine.deploy({ ...app, cmd: "sick" }, { force: true });
  engine.cluster.restartFramework();
  await engine.cluster.advance(10_000);
  expect(engine.taskIds()).toEqual(before);
  expect(engine.state().services.get("/web")?.spec).toMatchObject({ cmd: "v1" });
  expect(engine.history()).toMatchObject([
    { outcome: "SUCCEEDED" },
    { outcome: "SUPERSEDED" },
    {
      outcome: "FAILED",
      reason: expect.stringMatching(/did not become healthy.*is failing its health check/),
    },
    { outcome: "SUCCEEDED", isRollBack: true },
  ]);
  expect(engine.announced.at(-1)?.type).toBe("service.rolled_back");
});

test("a version without checks that crashes at once never replaces the old one", async () => {
  const engine = await startEngine();
  await engine.deploy({});
  const before = engine.taskIds();
  await engine.deploy({ cmd: "crash", rimrock: { proofSeconds: 2, crashLimit: 3 } });
  await engine.cluster.advance(5_000);
  expect(engine.taskIds()).toEqual(before);
  expect(engine.history()[1]?.reason).toMatch(/after 3 failures in a row.*status 1/);
});

test("going back to a version that no longer starts keeps what runs", async () => {
  const engine = await startEngine();
  const app = {
    instances: 4,
    upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 1 },
  };
  await engine.deploy(app);
  await engine.deploy({ ...app, cmd: "slow" });
  for (const task of engine.cluster.tasks().slice(0, 3)) task.run();
  await engine.cluster.settle();
  engine.cluster.onLaunch = (task) => task.end("TASK_FAILED", "No such image");
  await engine.send({ type: "CANCEL", deploymentId: engine.deploymentId(), rollBack: true });
  await engine.cluster.advance(3_000);
  expect(engine.commands()).toEqual(["slow", "slow", "slow"]);
});

test("canaries wait without a deadline, while old instances heal as they were", async () => {
  const engine = await startEngine();
  const app = { instances: 3, backoffSeconds: 0, rimrock: { canaries: 1, deadlineSeconds: 5 } };
  await engine.deploy(app);
  await engine.deploy({ ...app, cmd: "v2" });
  engine.task().end();
  await engine.cluster.advance(10_000);
  expect(engine.commands()).toEqual(["v1", "v1", "v1", "v2"]);
  expect(engine.why()).toMatch(/promote/);
  await engine.send({ type: "PROMOTE", deploymentId: engine.deploymentId() });
  expect(engine.commands()).toEqual(["v2", "v2", "v2"]);
});

test("the same definition again takes up an update that was stopped", async () => {
  const engine = await startEngine();
  await engine.deploy({});
  await engine.deploy({ cmd: "slow" });
  await engine.send({ type: "CANCEL", deploymentId: engine.deploymentId(), rollBack: false });
  expect(engine.commands()).toEqual(["v1"]);
  await engine.deploy({ cmd: "slow" });
  expect(engine.commands()).toEqual(["slow", "v1"]);
});

test("an instance leaves the endpoints before its signal, and restarts prolong that once", async () => {
  const engine = await startEngine();
  await engine.deploy({ rimrock: { drainSeconds: 2 } });
  await engine.deploy({ instances: 0 });
  expect(engine.counts.at(-1)).toEqual({ serving: 0, launched: 1 });
  for (const _ of ["prolongs", "does not"]) {
    await engine.cluster.advance(1_999);
    engine.cluster.restartFramework();
    await engine.send({ type: "KILL", instanceIds: [], wipe: false });
    expect(engine.commands()).toEqual(["v1"]);
  }
  await engine.cluster.advance(1);
  expect(engine.commands()).toEqual([]);
});

const shop = (db: string, web: string) => ({
  id: "/shop",
  apps: [
    { id: "db", cmd: db },
    { id: "web", cmd: web, dependencies: ["db"], backoffSeconds: 0 },
  ],
});

test("a service whose step has not begun heals with its old definition", async () => {
  const engine = await startEngine();
  await engine.deployFile(shop("db", "v1"));
  await engine.deployFile(shop("slow", "v2"));
  engine.cluster
    .tasks()
    .find((task) => commandOf(task) === "v1")
    ?.end();
  await engine.cluster.settle();
  expect(engine.commands()).toEqual(["db", "slow", "v1"]);
  expect(engine.why("/shop/web")).toBe("Waiting for /shop/db to be deployed first.");
});

test("a service whose step is over does not claim to wait for its turn", async () => {
  const engine = await startEngine();
  await engine.deployFile(shop("db", "slow"));
  expect(engine.why("/shop/db")).toBe(
    "Its own step is done; the deployment is still waiting for /shop/web.",
  );
});

test("a group's old version brings deleted services back, and removes later ones", async () => {
  const engine = await startEngine();
  const other = { id: "/shop", apps: [{ id: "mail", cmd: "mail" }] };
  await engine.deployFile(shop("db", "v1"));
  await engine.deployFile(other);
  const [, first = ""] = groupVersionsOf(engine.state(), "/shop");
  const change = defined(groupRollBack(engine.state(), "/shop", first), "the version is kept");
  await engine.send({ type: "CHANGE", change, force: false });
  expect(engine.commands()).toEqual(["db", "v1"]);
});

test("old versions and deployments are dropped, but not the version of a running task", async () => {
  const engine = await startEngine();
  for (let round = 0; round < 53; round++) await engine.deploy({ labels: { round: `${round}` } });
  expect(storedVersions(engine.state().cold.definitions, "/web", 100)).toHaveLength(51);
  expect(engine.history()).toHaveLength(50);
});

test("an update starts without the delay, which the crashed version still sits out", async () => {
  const engine = await startEngine();
  await engine.deploy({ backoffSeconds: 10 });
  engine.task().end();
  await engine.cluster.settle();
  await engine.deploy({ cmd: "slow" });
  expect(engine.commands()).toEqual(["slow"]);
});

test("a deleted service is purged after 30 days, with the group versions that had it", async () => {
  const engine = await startEngine(0);
  await engine.deploy({ instances: 0 });
  await engine.remove();
  engine.skipAhead(31 * 86_400_000);
  await engine.deploy({ id: "/other", instances: 0 });
  expect(storedVersions(engine.state().cold.definitions, "/web")).toEqual([]);
  expect(groupVersionsOf(engine.state(), "/")).toHaveLength(2);
  expect(engine.history()).toHaveLength(1);
});
