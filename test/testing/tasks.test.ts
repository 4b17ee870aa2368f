/** What a `TestCluster`'s tasks, agents and master do when a test tells them to. */
import { expect, test } from "vitest";
import {
  type TaskBehavior,
  TestCluster,
  type TestClusterOptions,
} from "../../agent/testing/index.ts";
import { type mesos, Operator } from "../../worker/sdk/index.ts";
import { Launcher, resources, taskInfo } from "./launcher.ts";

function start(
  behavior: TaskBehavior = {},
  more?: Partial<mesos.TaskInfo>,
  options?: TestClusterOptions,
) {
  const cluster = new TestCluster(options);
  cluster.tasks(() => behavior);
  const app = new Launcher(cluster).launch("t1", more);
  const reaches = (state: mesos.TaskState, within = "3min") =>
    cluster.until(app.has("t1", state), { within });
  const secondsOf = async (work: Promise<unknown>): Promise<number> => {
    const fromMs = cluster.connection.clock.now();
    await work;
    return Math.round((cluster.connection.clock.now() - fromMs) / 1_000);
  };
  return { cluster, app, reaches, secondsOf };
}

const executor = { executor_id: { value: "e1" }, command: { value: "executor" }, resources };
/** The same behavior holds for a task with its own container and for one in a custom executor. */
const kinds = [
  ["a command", {}],
  ["a custom executor's task", { command: undefined, executor }],
] as const;

test.each(kinds)("%s starts, runs and exits as the test decides", async (_, kind) => {
  const { cluster, reaches, secondsOf } = start({ starts: "20s", after: "3s", exits: 7 }, kind);
  expect(await secondsOf(reaches("TASK_RUNNING"))).toBeOneOf([20, 21]);
  const [running] = cluster.ran();
  await reaches("TASK_FAILED");
  expect(running).toMatchObject({ id: "t1", agent: "a1", framework: "launcher", state: "running" });
  expect(cluster.ran()).toEqual([
    { ...running, state: "exited", exitCode: 7, endedMs: (running?.startedMs ?? 0) + 3_000 },
  ]);
});

test.each(kinds)("%s that fails to start, or is killed first, has not run", async (_, kind) => {
  const failing = start({ failsToStart: "no such image" }, kind);
  await failing.reaches("TASK_FAILED");
  expect(failing.app.status("t1")?.message).toContain("no such image");
  const slow = start({ starts: "1min" }, kind);
  await slow.cluster.advance("5s");
  await slow.app.scheduler.kill("t1");
  await slow.reaches("TASK_KILLED", "1s");
  await slow.cluster.advance("1min");
  expect([failing.cluster.ran(), slow.cluster.ran()]).toEqual([[], []]);
});

test.each(kinds)("%s obeys SIGTERM in its own time, within the grace period", async (_, kind) => {
  const kill_policy = { grace_period: { nanoseconds: 30_000_000_000n } };
  for (const [stops, seconds] of [
    ["8s", 8],
    ["never", 30],
  ] as const) {
    const { cluster, app, reaches, secondsOf } = start({ stops }, { ...kind, kill_policy });
    await reaches("TASK_RUNNING");
    await app.scheduler.kill("t1");
    expect(await secondsOf(reaches("TASK_KILLED"))).toBe(seconds);
    expect(cluster.ran()).toMatchObject([{ state: "killed", exitCode: undefined }]);
  }
});

test.each(kinds)("the test changes the health of %s, and ends it", async (_, kind) => {
  const times = { delay_seconds: 0, interval_seconds: 1, grace_period_seconds: 60 };
  const health_check = { type: "TCP", tcp: { port: 80 }, ...times } as const;
  const { cluster, app, reaches, secondsOf } = start({ healthy: "10s" }, { ...kind, health_check });
  expect(await secondsOf(cluster.until(() => app.status("t1")?.healthy))).toBeOneOf([10, 11]);
  const task = cluster.task("t1");
  task.setHealthy(false);
  await cluster.until(() => app.status("t1")?.healthy === false, { within: "2s" });
  task.exit();
  await reaches("TASK_FINISHED", "1s");
  expect(() => task.exit()).toThrow("has already ended");
  expect(() => cluster.task("t1")).toThrow('No running task has the ID or name "t1"');
});

test("a failure in a task group kills the rest of it", async () => {
  const cluster = new TestCluster();
  cluster.tasks(({ id }) => (id === "main" ? { exits: 1, after: "2s" } : undefined));
  const app = new Launcher(cluster);
  app.pending.push((offer) => ({
    type: "LAUNCH_GROUP",
    launch_group: {
      executor: {
        type: "DEFAULT",
        executor_id: { value: "e" },
        framework_id: offer.framework_id,
        resources: [...resources, { name: "disk", type: "SCALAR", scalar: { value: 32 } }],
      },
      task_group: { tasks: [taskInfo("main", offer), taskInfo("side", offer)] },
    },
  }));
  await cluster.until(app.has("side", "TASK_KILLED"));
  expect(
    cluster
      .ran()
      .map(({ id, state }) => `${id} ${state}`)
      .sort(),
  ).toEqual(["main exited", "side killed"]);
});

test("a task outlives a cut, a crash and a restart of its agent, but not its machine", async () => {
  const { cluster, app, reaches, secondsOf } = start({}, {}, { master: { agentTimeout: "100s" } });
  await reaches("TASK_RUNNING");
  const agent = cluster.agent("a1");
  expect(agent.id).toBe(app.status("t1")?.agent_id?.value);
  agent.cut();
  expect(await secondsOf(reaches("TASK_UNREACHABLE"))).toBeGreaterThan(90);
  agent.reconnect();
  await reaches("TASK_RUNNING");
  agent.crash("10min");
  await reaches("TASK_UNREACHABLE");
  agent.restart();
  await reaches("TASK_RUNNING", "5s");
  expect(cluster.ran()).toMatchObject([{ state: "running" }]);
  agent.kill("10s");
  expect(cluster.ran()).toMatchObject([{ state: "lost" }]);
  await cluster.until(() => app.status("t1")?.state !== "TASK_RUNNING", { within: "15s" });
});

test("an agent that is marked gone ends its tasks, and stays away", async () => {
  const { cluster, reaches } = start();
  await reaches("TASK_RUNNING");
  const mark_agent_gone = { agent_id: { value: cluster.agent("a1").id } };
  await new Operator(cluster.connection).change({ type: "MARK_AGENT_GONE", mark_agent_gone });
  await cluster.quiet();
  expect(cluster.ran()).toMatchObject([{ state: "killed" }]);
});

test("quiet brings agents and master back, and lets work run to its end", async () => {
  const { cluster, app, reaches } = start({ after: "90s" }, {}, { agents: 2 });
  await reaches("TASK_RUNNING");
  const { agent } = cluster.ran()[0] ?? { agent: "" };
  cluster.agent(agent).cut();
  cluster.agent(agent === "a1" ? "a2" : "a1").kill();
  cluster.master.restart("1d");
  await expect(cluster.quiet({ within: "1min" })).rejects.toThrow(
    /not quiet within 60 s.*t1 has not exited/,
  );
  await cluster.quiet();
  expect([app.status("t1")?.state, app.subscriptions]).toEqual(["TASK_FINISHED", 2]);
});

test("a call to an agent's own API is rejected with the reason", async () => {
  const cluster = new TestCluster();
  await cluster.advance("0s");
  const asked = new Operator(cluster.connection).askAgent(cluster.agent("a1").id, {
    type: "GET_TASKS",
  });
  await expect(asked).rejects.toThrow("Use LocalCluster");
});

const cluster = (options?: object) => new TestCluster(options);
const behaving = (behavior: object) => start(behavior).cluster.advance("1s");

test.each<[() => unknown, string]>([
  [() => cluster({ agent: 2 }), 'has no field "agent". Did you mean "agents"?'],
  [() => cluster({ agents: ["cpus:1"] }), '"agents" must be a count, or an object'],
  [() => cluster({ agents: { a1: "cpus:many" } }), 'Agent "a1" has invalid resources'],
  [() => cluster({ agents: { a1: { attributes: { rack: 1 } } } }), "must be a string"],
  [() => cluster({ agents: { a1: { zone: "a" } } }), 'needs both "region" and "zone"'],
  [() => cluster({ seed: 0.5 }), '"seed" must be an integer, but is 0.5'],
  [() => cluster({ now: "soon" }), '"now" must be a time'],
  [() => cluster({ master: { policy: "fifo" } }), "one of drf, priority, random"],
  [() => cluster({ master: { agentTimeout: "1s" } }), "must be at least 5s"],
  [() => cluster().advance(1_000 as never), "must be a duration: a number with its unit"],
  [() => cluster().advance("-1s"), "must be zero or more"],
  [() => cluster().until(true as never), "must be a function"],
  [() => cluster().until(() => true, "1s" as never), "must be an object with any of within"],
  [() => cluster().wait("1s" as never), "must be a promise"],
  [() => cluster().agent("a2"), 'There is no agent "a2".'],
  [() => cluster().agent("a1").id, "has not registered yet"],
  [() => cluster().addAgent("a1"), 'There already is an agent "a1"'],
  [() => cluster().addAgent("cpus:4"), "must be a hostname"],
  [() => cluster().tasks({ exits: 0 } as never), "must be a function"],
  [() => behaving({ exit: 1 }), 'Did you mean "exits"?'],
  [() => behaving({ exits: 256 }), "an exit code from 0 to 255"],
  [() => behaving(Promise.resolve({})), "must not be a promise"],
])("a bad argument gets a clear error: case %#", async (call, message) => {
  await expect(async () => call()).rejects.toThrow(message);
});
