import { expect, test } from "vitest";
import { app, openShell, WITH_VOLUME } from "./shell.ts";

const CHECKED = { healthChecks: [{ protocol: "HTTP" }] };
const SINGLE = { upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 } };

/** The services start on agent-1. Later tasks run, but are not healthy until the test says so. */
async function setUp(files: readonly object[], { others = 1, runs = [] } = {}) {
  const shell = await openShell({ agents: 1 });
  const { cluster, operator, services } = shell;
  expect((await shell.deploy(files)).code).toBe(0);
  for (const task of cluster.tasks()) task.setHealthy(true);
  for (const run of runs) await operator.runs.create(run);
  await cluster.advance(3_000);
  for (let added = 0; added < others; added++) await cluster.addAgent();
  cluster.onLaunch = (task) => task.run();
  await cluster.advance(3_000);
  const { id } = cluster.agents[0];
  return {
    ...shell,
    id,
    async agent(line: string, how?: { answer: string }) {
      const result = await shell.start(`agent ${line}`, how).end();
      await cluster.settle();
      return result;
    },
    record: async () => (await operator.records.search("agents", { id })).agents[0],
    hosts: () =>
      cluster
        .tasks()
        .map(({ agent }) => agent.hostname)
        .sort(),
    states: async (service: string) =>
      (await services.instances(service)).instances.map(({ state }) => state).sort(),
  };
}

test("a drain moves instances first, survives restarts, and requeues a run at its deadline", async () => {
  const web = app("/web", { ...CHECKED, instances: 2, rimrock: { drainSeconds: 30 } });
  const { cluster, id, agent, ...shell } = await setUp([web], { runs: [{ command: "x" }] });
  expect(await agent("drain agent-1")).toEqual({
    code: 0,
    out: "agent agent-1 (S0) is being drained\n",
    err: expect.stringMatching(/^ {2}waiting up to 10 min for run x-\w+; --now does not wait\n$/),
  });
  await cluster.restartMaster();
  cluster.restartFramework();
  await cluster.advance(60_000);
  expect(await shell.states("/web")).toEqual(["running", "running", "starting", "starting"]);
  expect(await shell.record()).toMatchObject({
    state: "DRAINING",
    tasks: 3,
    drain: { moving_until: expect.any(String) },
  });
  for (const task of cluster.tasks()) task.setHealthy(true);
  await cluster.advance(20_000);
  expect(await shell.states("/web")).toEqual(["draining", "draining", "running", "running"]);
  await cluster.advance(15_000);
  expect(await shell.record()).toMatchObject({ state: "DRAINING", tasks: 1 });
  cluster.onKill = (task) => task.report({ state: "TASK_KILLED", reason: "REASON_AGENT_DRAINING" });
  const { err } = await agent("drain agent-1 --deadline 10s --timeout 1ms");
  expect(err).toMatch(/agent-1: waiting until \S+ for run x-\w+, 1 task left/);
  await cluster.advance(15_000);
  expect([shell.hosts(), (await shell.record()).state]).toEqual([
    ["agent-2", "agent-2", "agent-2"],
    "DRAINED",
  ]);
});

test("instances that cannot move leave the endpoints and stop after the others", async () => {
  const rimrock = { drainSeconds: 10 };
  const { cluster, agent, states, ...shell } = await setUp([
    app("/web", CHECKED),
    app("/db", { ...WITH_VOLUME, rimrock }),
    app("/single", { ...SINGLE, rimrock }),
  ]);
  const { err } = await agent("drain agent-1");
  expect(err).toMatch(
    /\/db: .* pinned to this agent by its volume.*\n.*\/single: .* must not run two/,
  );
  await cluster.advance(30_000);
  expect([await states("/db"), await states("/single")]).toEqual([["running"], ["running"]]);
  for (const task of cluster.tasks()) task.setHealthy(true);
  await cluster.advance(5_000);
  expect([await states("/db"), await states("/single")]).toEqual([["draining"], ["draining"]]);
  await cluster.advance(10_000);
  expect([shell.hosts(), (await shell.record()).state]).toEqual([
    ["agent-2", "agent-2"],
    "DRAINED",
  ]);
  await agent("reactivate agent-1");
  await cluster.advance(5_000);
  expect(await states("/db")).toEqual(["running"]);
});

test("a drained agent holds up no update of a service on every agent", async () => {
  const logs = app("/logs", { rimrock: { everyAgent: true } });
  const { cluster, agent, deploy, services, hosts } = await setUp([logs]);
  expect((await agent("drain agent-1")).err).toBe("");
  await cluster.advance(3_000);
  await deploy({ ...logs, cmd: "v2" });
  expect([hosts(), (await services.get("/logs")).state]).toEqual([["agent-2"], "running"]);
});

test("instances without room elsewhere run until the deadline", async () => {
  const { cluster, agent, hosts, record } = await setUp([app("/web")], { others: 0 });
  const { err } = await agent("drain agent-1 --deadline 2m --mark-gone");
  expect(err).toContain("/web: The other agents have capacity for 0 of 1 instance.");
  await cluster.advance(110_000);
  expect(hosts()).toEqual(["agent-1"]);
  await cluster.advance(15_000);
  expect([hosts(), (await record()).state]).toEqual([[], "GONE"]);
});

test("reactivating cancels the moves, and --now cuts them short", async () => {
  const { cluster, agent, states, record } = await setUp([app("/web")], { others: 0 });
  const [task] = cluster.tasks();
  await agent("drain agent-1");
  expect((await agent("reactivate agent-1")).code).toBe(0);
  await cluster.advance(700_000);
  expect([task.isLive, await states("/web")]).toEqual([true, ["running"]]);
  await agent("drain agent-1");
  await agent("drain agent-1 --now");
  await cluster.advance(1_000);
  expect([task.isLive, (await record()).state]).toEqual([false, "DRAINED"]);
});

test("at a terminal, a drain that disrupts a service asks first", async () => {
  const { agent, record } = await setUp([app("/db", WITH_VOLUME)]);
  const { code, err } = await agent("drain agent-1", { answer: "n\n" });
  expect([code, err, (await record()).state]).toEqual([
    1,
    expect.stringContaining("anyway?"),
    "ACTIVE",
  ]);
});

test("--plan says what happens to each service and task, and changes nothing", async () => {
  const { agent, deploy, record } = await setUp(
    [app("/web", { instances: 2, cpus: 0.1 }), app("/db", WITH_VOLUME), app("/single", SINGLE)],
    { runs: [{ name: "batch", command: "x" }] },
  );
  await deploy(app("/unique", { instances: 2, cpus: 0.1, constraints: [["hostname", "UNIQUE"]] }));
  const { code, out } = await agent("drain agent-1 --plan");
  expect([code, out.replace(/ +/g, " ").split("\n")]).toEqual([
    0,
    [
      "SERVICE INSTANCES ACTION DETAILS",
      expect.stringMatching(
        /^\/db 1 stop The instance is pinned to this agent by its volume, so it is stopped until the agent is reactivated. Ready instances on other agents: 0. To continue on another agent with the current data, run "rimrock volume move \w+\/data --agent auto".$/,
      ),
      "/single 1 restart The service must not run two instances at once, so it is down until it has restarted on another agent.",
      "/unique 1 move The other agents have capacity for 0 of 1 instance. To make room, add an agent that the service can use. Instances that have not moved are stopped at the drain deadline.",
      "/web 2 move Replacements start on other agents before these instances stop.",
      "",
      "TASK FRAMEWORK ACTION",
      expect.stringMatching(/^batch.* let finish until the deadline$/),
      "",
    ],
  ]);
  const now = await agent("drain agent-1 --plan --now");
  expect(now.out.match(/kill immediately/g)).toHaveLength(6);
  expect((await agent("drain S99 --plan")).code).toBe(1);
  expect((await record()).state).toBe("ACTIVE");
});

test("--wait ends when the agent is drained, or after --timeout", async () => {
  const { cluster, agent, start } = await setUp([app("/web", CHECKED)]);
  const late = await agent("drain agent-1 --deadline 7d --timeout 1ms");
  expect([late.code, late.err]).toEqual([124, expect.stringContaining("the drain continues")]);
  const waiting = start("agent drain agent-1 --deadline 7d --wait");
  await waiting.says("agent-1: moving services, 1 task left");
  for (const task of cluster.tasks()) task.setHealthy(true);
  expect(await waiting.end()).toMatchObject({
    code: 0,
    out: "agent agent-1 (S0) is being drained\nagent agent-1 (S0) is drained\n",
  });
});

test.each([{ deadline_seconds: -1 }, { deadline_seconds: 1e9 }, { max_grace_seconds: "NaN" }])(
  "a drain with %o is refused",
  async (times) => {
    const { cluster, id, record } = await setUp([app("/web")]);
    const { status } = await cluster.request("POST", "/drain-agent", { agent_id: id, ...times });
    expect([status, (await record()).state]).toEqual([400, "ACTIVE"]);
  },
);

test("a member of a set stops only while the members on other agents serve", async () => {
  const shell = await openShell({ agents: 3 });
  const { cluster } = shell;
  await shell.deploy([app("/etcd", { ...CHECKED, instances: 3, rimrock: { set: {} } })]);
  await cluster.advance(30_000);
  const members = () =>
    cluster
      .tasks()
      .map(({ agent }) => agent.hostname)
      .sort();
  expect(members()).toEqual(["agent-1", "agent-2", "agent-3"]);
  const plan = await shell.start("agent drain agent-1 agent-2 --plan").end();
  expect(plan.out).toContain("only if enough other instances are ready");
  await shell.start("agent drain agent-1 agent-2").end();
  await cluster.advance(60_000);
  expect(members()).toEqual(["agent-2", "agent-3"]);
  cluster.onLaunch = (task) => task.run();
  await shell.start("agent reactivate agent-1").end();
  await cluster.advance(30_000);
  expect(members()).toEqual(["agent-1", "agent-2", "agent-3"]);
  for (const task of cluster.tasks()) task.setHealthy(true);
  await cluster.advance(10_000);
  expect(members()).toEqual(["agent-1", "agent-3"]);
});
