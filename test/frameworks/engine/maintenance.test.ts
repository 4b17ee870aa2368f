import { expect, test } from "vitest";
import type { TestAgent } from "../support/agent.ts";
import type { ScriptedCluster } from "../support/cluster.ts";
import { CHECKED, startEngine, WITH_VOLUME } from "./engine.ts";

async function schedule(cluster: ScriptedCluster, agents: readonly TestAgent[], inMs = 0) {
  const windows = agents.map(({ hostname, ip }) => ({
    machine_ids: [{ hostname, ip }],
    unavailability: { start: { nanoseconds: `${cluster.nowMs() + inMs}000000` } },
  }));
  const { status } = await cluster.request("POST", "/api/v1", {
    type: "UPDATE_MAINTENANCE_SCHEDULE",
    update_maintenance_schedule: { schedule: { windows } },
  });
  expect(status).toBe(200);
}

async function answerOf(cluster: ScriptedCluster) {
  const { json } = await cluster.request("POST", "/api/v1", { type: "GET_MAINTENANCE_STATUS" });
  return json.get_maintenance_status.status.draining_machines[0].statuses?.[0].status;
}

test("an instance leaves before maintenance: successor, drain, then consent", async () => {
  const { cluster, ...engine } = await startEngine([
    { attributes: "rack:a" },
    { attributes: "rack:a" },
  ]);
  const constraints = [["rack", "UNIQUE"]];
  await engine.deploy({ ...CHECKED, constraints, rimrock: { drainSeconds: 5 } });
  const first = engine.task();
  cluster.onLaunch = (task) => task.run();
  await schedule(cluster, [first.agent], 320_000);
  await cluster.restartMaster();
  await cluster.advance(15_000);
  expect(engine.taskIds()).toEqual([first.id]);
  cluster.restartFramework();
  await cluster.advance(15_000);
  expect(engine.hosts()).toEqual(["agent-1", "agent-2"]);
  for (const task of cluster.tasks()) task.setHealthy(true);
  await cluster.advance(4_000);
  expect(engine.counts.at(-1)).toEqual({ serving: 1, launched: 2 });
  expect(await answerOf(cluster)).toBeUndefined();
  await cluster.advance(1_000);
  expect([first.isLive, await answerOf(cluster)]).toEqual([false, "ACCEPT"]);
});

test.each([
  { minimumHealthCapacity: 1, fewest: 3, most: 4 },
  { minimumHealthCapacity: 0.5, fewest: 2, most: 3 },
])("a move keeps to the upgrade strategy: %o", async ({ minimumHealthCapacity, fewest, most }) => {
  const { cluster, ...engine } = await startEngine();
  const upgradeStrategy = { minimumHealthCapacity, maximumOverCapacity: 0 };
  await engine.deploy({ instances: 3, upgradeStrategy });
  await cluster.addAgent();
  engine.counts.length = 0;
  await schedule(cluster, [engine.task().agent]);
  await cluster.advance(5_000);
  expect(engine.hosts()).toEqual(["agent-2", "agent-2", "agent-2"]);
  expect(Math.min(...engine.counts.map((it) => it.serving))).toBe(fewest);
  expect(Math.max(...engine.counts.map((it) => it.launched))).toBe(most);
});

test.each([
  ["has volumes", WITH_VOLUME],
  ["must not run twice", { upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 } }],
])("an instance that %s stays, and declines the maintenance", async (_, app) => {
  const { cluster, ...engine } = await startEngine(2);
  await engine.deploy(app);
  const { id, agent } = engine.task();
  await schedule(cluster, [agent]);
  expect([engine.taskIds(), await answerOf(cluster)]).toEqual([[id], "DECLINE"]);
});

test("instances with nowhere to go stay, and hold up no deployment", async () => {
  const { cluster, ...engine } = await startEngine();
  await engine.deploy({ instances: 2 });
  await schedule(cluster, cluster.agents);
  await engine.deploy({ instances: 1 });
  expect([engine.instanceIds().length, engine.state().deployments.size]).toEqual([2, 0]);
  const { id } = engine.task();
  await schedule(cluster, []);
  expect([engine.instanceIds().length, engine.taskIds()]).toEqual([1, [id]]);
});

test("a service sleeps through maintenance, and starts as soon as it is called off", async () => {
  const { cluster, ...engine } = await startEngine();
  await schedule(cluster, cluster.agents);
  await engine.deploy({});
  await cluster.advance(5_000);
  const steps = engine.counts.length;
  await cluster.advance(130_000);
  expect([engine.counts.length, engine.commands()]).toEqual([steps, []]);
  await schedule(cluster, []);
  expect(engine.commands()).toEqual(["v1"]);
});
