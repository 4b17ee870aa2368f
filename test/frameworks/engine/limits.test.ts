import { describe, expect, test } from "vitest";
import { shortId } from "../../../worker/protocol/ids.ts";
import { startEngine } from "./engine.ts";

const SINGLE = {
  upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 },
  unreachableStrategy: "disabled",
};

type Engine = Awaited<ReturnType<typeof startEngine>>;

const kill = (engine: Engine, wipe: boolean) =>
  engine.send({ type: "KILL", instanceIds: engine.instanceIds(), wipe });

const changes: Record<string, (engine: Engine) => Promise<unknown>> = {
  "an update": (engine) => engine.deploy({ ...SINGLE, cmd: "v2" }),
  "a kill": (engine) => kill(engine, false),
  async "a forced update"(engine) {
    await engine.deploy({ ...SINGLE, cmd: "v2" });
    await engine.deploy({ ...SINGLE, cmd: "v3" }, { force: true });
  },
  async "a rollback"(engine) {
    await engine.deploy({ ...SINGLE, cmd: "v2" });
    await engine.send({ type: "CANCEL", deploymentId: engine.deploymentId(), rollBack: true });
  },
  async "scaling down and up"(engine) {
    await engine.deploy({ ...SINGLE, instances: 0 });
    await engine.deploy(SINGLE, { force: true });
  },
};

async function startSingle() {
  const engine = await startEngine(2);
  await engine.deploy(SINGLE);
  return { engine, cluster: engine.cluster, first: engine.task() };
}

describe.each(Object.entries(changes))("a program that must not run twice, in %s", (_, change) => {
  test("waits for its unreachable agent to return", async () => {
    const { engine, cluster, first } = await startSingle();
    first.agent.disconnect();
    await cluster.advance(100_000);
    await change(engine);
    await cluster.advance(100_000);
    expect(engine.taskIds()).toEqual([first.id]);
    expect(engine.why()).toContain(`rimrock agent gone ${shortId(first.agent.id)}`);
    first.agent.reconnect();
    await cluster.advance(70_000);
    expect([
      engine.counts.at(-1),
      engine.taskIds().length,
      engine.state().deployments.size,
    ]).toEqual([{ serving: 1, launched: 1 }, 1, 0]);
  });

  test("waits for an agent that is lost during the stop, until it is marked gone", async () => {
    const { engine, cluster, first } = await startSingle();
    first.agent.disconnect();
    await change(engine);
    await cluster.advance(200_000);
    expect(engine.taskIds()).toEqual([first.id]);
    const mark_agent_gone = { agent_id: { value: first.agent.id } };
    await cluster.request("POST", "/api/v1", { type: "MARK_AGENT_GONE", mark_agent_gone });
    await cluster.advance(3_000);
    expect([engine.counts.at(-1), engine.state().deployments.size]).toEqual([
      { serving: 1, launched: 1 },
      0,
    ]);
  });
});

test("a wiped instance that must not run twice ends before its successor starts", async () => {
  const { engine, cluster, first } = await startSingle();
  cluster.onKill = () => {};
  await kill(engine, true);
  await cluster.advance(3_000);
  expect(engine.taskIds()).toEqual([first.id]);
  first.end("TASK_KILLED");
  await cluster.advance(3_000);
  expect(engine.commands()).toEqual(["v1"]);
});

test("a wipe or a deletion gives up an unreachable instance that must not run twice", async () => {
  const { engine, cluster, first } = await startSingle();
  first.agent.disconnect();
  await cluster.advance(100_000);
  await kill(engine, true);
  await cluster.advance(3_000);
  expect(engine.counts.at(-1)).toEqual({ serving: 1, launched: 1 });
  cluster.agents.find((it) => it !== first.agent)?.disconnect();
  await engine.remove();
  await cluster.advance(100_000);
  expect(engine.state().targets.size).toBe(0);
});

test("instances that return stay if no replacement has started", async () => {
  const { cluster, ...engine } = await startEngine();
  await engine.deploy({ instances: 2 });
  const [before, { agent }] = [engine.taskIds(), engine.task()];
  agent.disconnect();
  await cluster.advance(100_000);
  agent.reconnect();
  await cluster.advance(5_000);
  expect([engine.taskIds(), engine.instanceIds().length]).toEqual([before, 2]);
  expect(engine.counts.at(-1)).toEqual({ serving: 2, launched: 2 });
});

test("an update drains the old instances for the new drainSeconds", async () => {
  const { cluster, ...engine } = await startEngine();
  await engine.deploy({});
  await engine.deploy({ cmd: "v2", rimrock: { drainSeconds: 30 } });
  await cluster.advance(29_000);
  expect(engine.commands()).toEqual(["v1", "v2"]);
  await cluster.advance(3_000);
  expect(engine.commands()).toEqual(["v2"]);
});

test.each([
  { constraint: ["hostname", "UNIQUE"], agents: 3, most: 1 },
  { constraint: ["hostname", "MAX_PER", "1"], agents: 3, most: 1 },
  { constraint: ["hostname", "UNIQUE"], agents: 2, most: 2 },
])("old and new share a host only if none is free: %o", async ({ constraint, agents, most }) => {
  const { cluster, ...engine } = await startEngine(agents);
  const upgradeStrategy = { minimumHealthCapacity: 1, maximumOverCapacity: 0 };
  const { onLaunch } = cluster;
  const neighbors: number[] = [];
  cluster.onLaunch = (task) => {
    onLaunch(task);
    neighbors.push(cluster.tasks().filter(({ agent }) => agent === task.agent).length);
  };
  for (const cmd of ["v1", "v2", "v3", "v4"]) {
    await engine.deploy({ cmd, instances: 2, constraints: [constraint], upgradeStrategy });
    await cluster.advance(10_000);
    expect([engine.commands(), new Set(engine.hosts()).size]).toEqual([[cmd, cmd], 2]);
  }
  expect(Math.max(...neighbors)).toBe(most);
});
