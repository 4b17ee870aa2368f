import { expect, test } from "vitest";
import { CHECKED, commandOf, startEngine, WITH_VOLUME } from "./engine.ts";

const SET = { ...WITH_VOLUME, ...CHECKED, instances: 3, rimrock: { set: {}, crashLimit: 3 } };

/** Members are healthy once two of them run something other than `sick`. */
async function startQuorum(app: object) {
  const engine = await startEngine(3);
  engine.cluster.onLaunch = (task) => {
    task.run();
    const voters = engine.cluster.tasks().filter((it) => commandOf(it) !== "sick");
    for (const voter of voters) voter.setHealthy(voters.length >= 2);
  };
  await engine.deploy({ ...SET, ...app });
  await engine.cluster.advance(25_000);
  return engine;
}

test("a set that needs a quorum forms, and forms again after all members died", async () => {
  const { cluster, ...engine } = await startQuorum({});
  expect(engine.history()).toMatchObject([{ outcome: "SUCCEEDED" }]);
  for (const task of cluster.tasks()) task.end();
  await cluster.advance(5_000);
  expect(engine.counts.at(-1)?.serving).toBe(3);
});

test("a member waits for the one before it as long as the set says", async () => {
  const { cluster, ...engine } = await startQuorum({ rimrock: { set: { waitSeconds: 30 } } });
  expect(engine.commands()).toHaveLength(1);
  await cluster.advance(10_000);
  expect(engine.commands()).toHaveLength(3);
});

test("an update of a set without a quorum does not wait for one", async () => {
  const { cluster, ...engine } = await startQuorum({});
  for (const task of cluster.tasks()) task.setHealthy(false);
  cluster.onLaunch = (task) => task.run();
  await cluster.settle();
  await engine.deploy({ ...SET, cmd: "v2" });
  await cluster.advance(5_000);
  expect(engine.commands()).toEqual(["v1", "v1", "v2"]);
  await cluster.advance(10_000);
  expect(engine.commands()).toEqual(["v1", "v2", "v2"]);
});

test("an update goes no further than an unhealthy member while others serve", async () => {
  const { cluster, ...engine } = await startQuorum({});
  await engine.deploy({ ...SET, cmd: "sick" });
  await cluster.advance(30_000);
  expect(engine.commands()).toEqual(["sick", "v1", "v1"]);
});

test("a member that fails while the others are away is not in a crash loop", async () => {
  const { cluster, ...engine } = await startQuorum({});
  const away = cluster.agents.slice(1);
  for (const agent of away) agent.disconnect();
  await cluster.advance(100_000);
  for (let round = 0; round < 4; round++) {
    engine.task().end();
    await cluster.advance(3_000);
  }
  for (const agent of away) agent.reboot();
  await cluster.advance(10_000);
  expect(engine.counts.at(-1)?.serving).toBe(3);
});
