import { expect, test } from "vitest";
import { CHECKED, startEngine } from "./engine.ts";

/** An update that has used 30 s of its minute. */
async function startUpdate() {
  const engine = await startEngine();
  const app = { ...CHECKED, rimrock: { deadlineSeconds: 60, rollBack: true } };
  await engine.deploy(app);
  await engine.deploy({ ...app, cmd: "sick" });
  await engine.cluster.advance(30_000);
  return engine;
}

test("a deadline stands still while the whole control plane is down", async () => {
  const { cluster, ...engine } = await startUpdate();
  engine.skipAhead(3_600_000);
  cluster.restartFramework();
  await cluster.restartMaster();
  await cluster.advance(5_000);
  for (const task of cluster.tasks()) task.setHealthy(true);
  await cluster.advance(5_000);
  expect(engine.history().map(({ outcome }) => outcome)).toEqual(["SUCCEEDED", "SUCCEEDED"]);
});

test("a deadline stands still while the master is out of reach, and then runs on", async () => {
  const { cluster, ...engine } = await startUpdate();
  cluster.loseCalls(Infinity);
  await cluster.advance(100_000);
  cluster.loseCalls(0);
  await cluster.restartMaster();
  await cluster.advance(25_000);
  expect(engine.history()).toHaveLength(1);
  await cluster.advance(70_000);
  expect([engine.history()[1]?.outcome, engine.commands()]).toEqual(["FAILED", ["v1"]]);
});

test("a deadline runs while the framework sleeps", async () => {
  const { cluster, ...engine } = await startUpdate();
  cluster.restartFramework();
  await cluster.advance(30_000);
  expect(engine.history()[1]?.outcome).toBe("FAILED");
});
