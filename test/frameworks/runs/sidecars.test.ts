import { describe, expect, onTestFinished, test } from "vitest";
import { exitCodeOf } from "../../../agent/cli/commands/runs/status.ts";
import { TestCluster } from "../../../agent/testing/test-cluster.ts";
import { startRuns } from "./cluster.ts";

const PROXY = { name: "proxy", command: "proxy", sidecar: true };
const MAIN = { name: "main", command: "main" };
const GROUP = { role: "batch", taskKillGracePeriodSeconds: 20, tasks: [PROXY, MAIN] };

/** On the production agent. `behaviors` are by command. */
async function start(behaviors, fields = {}) {
  const cluster = new TestCluster({ agents: { a: "cpus:2;mem:4096;disk:100" } });
  onTestFinished(() => cluster.close());
  cluster.tasks(({ command }) => behaviors[command]);
  await cluster.advance("2s");
  const { runs } = cluster.operator;
  const { id } = await runs.create({ ...GROUP, ...fields });
  await cluster.advance("3s");
  const first = (command: string) => cluster.ran().find((it) => it.command === command);
  /** How long the sidecar has outlived a task. */
  const lagSeconds = (command = "main") =>
    Math.round((first("proxy").endedMs - first(command).endedMs) / 1_000);
  return { cluster, runs, id, first, lagSeconds };
}

test("sidecars stop after the last other task, and the run's dependents start", async () => {
  const tasks = [PROXY, MAIN, { command: "slow" }, { command: "stubborn", sidecar: true }];
  const behaviors = {
    main: { after: "10s" },
    slow: { after: "30s" },
    stubborn: { stops: "never" },
  };
  const { cluster, runs, id, first, lagSeconds } = await start(behaviors, { tasks });
  await runs.create({ command: "next", after: [{ run: id }] });
  await cluster.advance("60s");
  expect([lagSeconds(), lagSeconds("slow")]).toEqual([20, 0]);
  const run = await runs.get(id);
  expect([run.state, run.message, exitCodeOf(run)]).toEqual(["FINISHED", undefined, 0]);
  expect(run.tasks.map((it) => it.sidecar)).toEqual([true, undefined, undefined, true]);
  expect(first("next").startedMs).toBeGreaterThanOrEqual(first("stubborn").endedMs);
});

test.each([
  ["the main task fails", { main: { exits: 3, after: "9s" } }, "FAILED", 3],
  ["the sidecar fails first", { proxy: { exits: 4, after: "9s" } }, "FAILED", 4],
  ["the sidecar exits early with 0", { proxy: { exits: 0 }, main: { after: "9s" } }, "FINISHED", 0],
  ["the sidecar is still starting", { proxy: { starts: "9s" }, main: { exits: 0 } }, "FINISHED", 0],
])("if %s, the run ends", async (_, behaviors, state, code) => {
  const { cluster, runs, id } = await start(behaviors);
  await cluster.advance("30s");
  const run = await runs.get(id);
  expect([run.state, exitCodeOf(run)]).toEqual([state, code]);
  expect(run.message).toBe(code ? `Command exited with status ${code}` : undefined);
});

test("a killed run does not take its exit code from a sidecar that was stopped", () => {
  const tasks = [
    { state: "TASK_KILLED", exitCode: 7, sidecar: true },
    { state: "TASK_KILLED", exitCode: 0 },
  ];
  expect(exitCodeOf({ state: "KILLED", tasks })).toBe(125);
});

test("a sidecar's failure uses a retry, even with the exit code that requeues", async () => {
  const fields = { retries: 1, requeueExitCode: 4 };
  const { cluster, runs, id } = await start({ proxy: { exits: 4, after: "9s" } }, fields);
  await cluster.advance("2min");
  expect((await runs.get(id)).state).toBe("FAILED");
  expect(cluster.ran().filter((it) => it.command === "main")).toHaveLength(2);
});

async function preempt({ cluster, runs }) {
  await cluster.cli("role preemptible batch=20s");
  await cluster.cli("role priority urgent=1");
  await runs.create({ command: "urgent", role: "urgent", cpus: 2 });
}

test.each([
  ["a kill", {}, ({ runs, id }) => runs.kill(id), "KILLED"],
  [
    "a kill of the sidecar",
    {},
    ({ cluster, id }) => cluster.cli(`task kill ${id}.proxy`),
    "KILLED",
  ],
  ["a requeue", {}, ({ runs, id }) => runs.requeue(id), "RUNNING"],
  ["a drain", {}, ({ cluster }) => cluster.cli("agent drain a --deadline 1s"), "WAITING"],
  ["a preemption", {}, preempt, "WAITING"],
  ["the time limit", { timeLimitSeconds: 30 }, () => {}, "FAILED"],
  ["the timeout", { timeoutSeconds: 30 }, () => {}, "TIMED_OUT"],
])("at %s, the sidecar gets SIGTERM after the main task's exit", async (_, fields, act, state) => {
  const work = await start({ main: { stops: "10s" }, proxy: { stops: "2s" } }, fields);
  await act(work);
  await work.cluster.advance("90s");
  expect(work.lagSeconds()).toBe(2);
  expect((await work.runs.get(work.id)).state).toBe(state);
});

test("the agent keeps the order across its restart, without the control plane", async () => {
  const behaviors = { main: { stops: "never" }, proxy: { stops: "15s" } };
  const { cluster, runs, id, lagSeconds } = await start(behaviors, { timeLimitSeconds: 10 });
  cluster.agent("a").cut("60s");
  await cluster.advance("12s");
  cluster.agent("a").crash("1s");
  await cluster.advance("2min");
  expect(lagSeconds()).toBe(15);
  expect(exitCodeOf(await runs.get(id))).toBe(124);
});

test.each([
  ["5s", 3],
  ["never", 2],
])(
  "of a drain's 8 s, a main task that stops in %s leaves the sidecar %i s",
  async (stops, left) => {
    const { cluster, lagSeconds } = await start({ main: { stops }, proxy: { stops: "never" } });
    const agent_id = cluster.ran()[0].info.agent_id;
    const drain_agent = { agent_id, max_grace_period: { seconds: 8n } };
    await cluster.operator.change({ type: "DRAIN_AGENT", drain_agent });
    await cluster.advance("2s");
    cluster.agent("a").crash("1s");
    await cluster.advance("60s");
    expect(lagSeconds()).toBe(left);
  },
);

test("only the other tasks are warned of the time limit", async () => {
  const { first } = await start({}, { timeLimitSeconds: 600, signal: { name: "USR1" } });
  expect(first("main").info.rimrock_terms.warning_signal).toBe("USR1");
  expect(first("proxy").info.rimrock_terms.warning_signal).toBeUndefined();
});

test.each([
  [{ tasks: [PROXY] }, "tasks: must include a task that is not a sidecar"],
  [PROXY, "sidecar: needs another task to serve"],
  [{ ...PROXY, instances: 2, gang: {} }, "sidecar: needs another task to serve"],
  [{ ...GROUP, instances: 2, gang: {} }, "conflicts with 'gang'"],
  [{ tasks: [MAIN, { ...PROXY, sidecar: "later" }] }, "sidecar"],
])("%j is rejected", async (definition, message) => {
  const { api } = await startRuns({ agents: 0 });
  await expect(api.create(definition)).rejects.toThrow(message);
});

describe("on an agent that does not know sidecars", () => {
  async function startOld(fields = {}) {
    const { cluster, api, started } = await startRuns({ agents: 1 });
    const killed: string[] = [];
    cluster.onKill = (task) => killed.push(task.info.name);
    const { id } = await api.create({ ...GROUP, ...fields });
    await cluster.advance(3_000);
    const [proxy, main] = cluster.tasks();
    async function stateAfter(ms: number) {
      await cluster.advance(ms);
      return (await api.get(id)).state;
    }
    return { cluster, api, id, killed, started, proxy, main, stateAfter };
  }

  test("the framework stops the sidecar, also after a restart, and ignores its failure", async () => {
    const { cluster, killed, proxy, main, stateAfter } = await startOld({ retries: 1 });
    main.end("TASK_FINISHED");
    expect([await stateAfter(1_000), killed]).toEqual(["RUNNING", ["proxy"]]);
    killed.length = 0;
    cluster.restartFramework("runs");
    expect([await stateAfter(5_000), killed[0]]).toEqual(["RUNNING", "proxy"]);
    proxy.end("TASK_FAILED");
    expect(await stateAfter(1_000)).toBe("FINISHED");
  });

  test("a kill reaches the main task first", async () => {
    const { api, id, killed, stateAfter } = await startOld();
    await api.kill(id);
    expect([await stateAfter(1_000), killed]).toEqual(["KILLING", ["main"]]);
  });

  test("a finished attempt does not wait for an unreachable sidecar", async () => {
    const { killed, started, main, stateAfter } = await startOld({ retries: 1 });
    main.end("TASK_FINISHED");
    await stateAfter(1_000);
    main.agent.disconnect();
    expect(await stateAfter(100_000)).toBe("FINISHED");
    killed.length = 0;
    main.agent.reconnect();
    expect([await stateAfter(60_000), killed[0]]).toEqual(["FINISHED", "proxy"]);
    expect(started).toHaveLength(2);
  });
});
