import { expect, test } from "vitest";
import { scaleDownRequest } from "../../../worker/frameworks/services/core/deploying/plan.ts";
import type { State } from "../../../worker/frameworks/services/core/state.ts";
import type { TestTask } from "../support/task.ts";
import { CHECKED, startEngine, WITH_VOLUME } from "./engine.ts";

const SET = { ...WITH_VOLUME, ...CHECKED, instances: 3, rimrock: { set: {} } };

function variableOf(task: TestTask, name: string): string | undefined {
  return task.info.command?.environment?.variables?.find((it) => it.name === name)?.value;
}

function identityOf(task: TestTask) {
  const volume = task.info.resources?.flatMap(({ disk }) => disk?.persistence?.id ?? []);
  return [
    ...["RIMROCK_MEMBER_INDEX", "HOST", "PORT0"].map((it) => variableOf(task, it)),
    volume,
  ].join();
}

/** What a restore from before the first service leaves. The command's step stores it. */
function forgetAll({ instances, targets, services }: State) {
  for (const table of [instances, targets, services]) {
    for (const { id } of table.rows()) table.delete(id);
  }
  return { type: "KILL", instanceIds: [], wipe: false } as const;
}

test("an instance returns to its volume after an outage, an update and a suspension", async () => {
  const { cluster, ...engine } = await startEngine(2);
  await engine.deploy(WITH_VOLUME);
  const first = engine.task();
  first.agent.disconnect();
  await cluster.advance(200_000);
  expect(engine.why()).toMatch(
    /unreachable and has the instance's volumes. The instance may still be running.*--replace$/,
  );
  first.agent.reboot();
  await cluster.advance(3_000);
  for (const instances of [1, 0, 1]) await engine.deploy({ ...WITH_VOLUME, cmd: "v2", instances });
  expect(engine.commands()).toEqual(["v2"]);
  expect(identityOf(engine.task())).toBe(identityOf(first));
  expect(Math.max(...engine.counts.map((it) => it.launched))).toBe(1);
});

test("the loss of an agent without tasks is noticed, although its event was lost", async () => {
  const { cluster, ...engine } = await startEngine(2);
  await engine.deploy({ ...WITH_VOLUME, backoffSeconds: 30 });
  const first = engine.task();
  first.end("TASK_FAILED");
  await cluster.advance(1_000);
  first.agent.disconnect();
  cluster.loseCalls(Infinity);
  await cluster.advance(200_000);
  cluster.loseCalls(0);
  await cluster.advance(70_000);
  // Its agent runs a stand-in if it loses the control plane after a crash.
  expect(engine.why()).toMatch(
    /unreachable and has the instance's volumes. The instance may still/,
  );
  const { agents, strays, session } = engine.state();
  const lost = agents.rows().filter(({ isLost }) => isLost);
  expect(lost.map(({ hostname }) => hostname)).toEqual([first.agent.hostname]);
  expect([agents.size, strays.size, session.ledger.isReconciled]).toEqual([2, 0, true]);
  first.agent.reconnect();
  await cluster.advance(3_000);
  expect(identityOf(engine.task())).toBe(identityOf(first));
});

test("wiping and deleting release volumes, also on an agent that returns later", async () => {
  const { cluster, ...engine } = await startEngine();
  await engine.deploy(WITH_VOLUME);
  const [first] = engine.volumes();
  await engine.send({ type: "KILL", instanceIds: engine.instanceIds(), wipe: true });
  await cluster.advance(2_000);
  expect(engine.volumes()).toHaveLength(1);
  expect(engine.volumes()).not.toContain(first);
  const { agent } = engine.task();
  agent.disconnect();
  await cluster.advance(100_000);
  await engine.remove();
  expect(engine.state().deployments.size).toBe(0);
  agent.reconnect();
  await cluster.advance(3_000);
  expect([engine.commands(), engine.reserved(), engine.state().releases.size]).toEqual([[], [], 0]);
});

test("members start in order, know all addresses, and keep theirs through an update", async () => {
  const { cluster, ...engine } = await startEngine(3);
  await engine.deploy({ ...SET, cmd: "sick" });
  for (const started of [1, 2, 3]) {
    await cluster.advance(1_000);
    const numbers = cluster.tasks().map((task) => variableOf(task, "RIMROCK_MEMBER_INDEX"));
    expect(numbers.sort()).toEqual(["0", "1", "2"].slice(0, started));
    for (const task of cluster.tasks()) task.setHealthy(true);
  }
  await cluster.settle();
  const lists = new Set(
    cluster.tasks().map((task) => variableOf(task, "RIMROCK_MEMBER_ADDRESSES")),
  );
  expect([...lists]).toEqual([expect.stringMatching(/^(agent-\d:\d+,?){3}$/)]);
  const before = cluster.tasks().map(identityOf);
  engine.counts.length = 0;
  await engine.deploy({ ...SET, cmd: "v2" });
  await cluster.advance(3_000);
  expect(engine.commands()).toEqual(["v2", "v2", "v2"]);
  expect(cluster.tasks().map(identityOf)).toEqual(before);
  expect(Math.min(...engine.counts.map((it) => it.serving))).toBe(2);
  const request = scaleDownRequest(engine.state(), engine.instanceIds().slice(0, 1), false);
  expect(await engine.send({ type: "CHANGE", ...request })).toMatchObject({
    error: { code: "CANNOT_SHRINK" },
  });
});

test("a bad version takes down one member, which the roll-back restores", async () => {
  const engine = await startEngine();
  await engine.deploy(SET);
  await engine.cluster.advance(3_000);
  engine.counts.length = 0;
  await engine.deploy({ ...SET, cmd: "crash", rimrock: { set: {}, crashLimit: 2 } });
  await engine.cluster.advance(5_000);
  expect(engine.commands()).toEqual(["v1", "v1", "v1"]);
  expect(Math.min(...engine.counts.map((it) => it.serving))).toBe(2);
});

test("a dead machine holds its member until the time limit, and its data is kept", async () => {
  const { cluster, ...engine } = await startEngine(2);
  await engine.deploy({ ...SET, instances: 1, rimrock: { set: { replaceAfterSeconds: 60 } } });
  const first = engine.task();
  first.agent.disconnect();
  await cluster.advance(120_000);
  expect(engine.why()).toMatch(
    /Member 0 is assigned to agent agent-\d, which is unreachable. There is no backup of 'data'. The instance is replaced, with empty volumes, in/,
  );
  await cluster.advance(60_000);
  first.agent.reconnect();
  await cluster.advance(2_000);
  expect([first.isLive, engine.commands(), engine.volumes().length]).toEqual([false, ["v1"], 2]);
  const instanceIds = engine
    .state()
    .strays.rows()
    .map(({ id }) => id);
  await engine.send({ type: "KILL", instanceIds, wipe: true });
  await cluster.advance(2_000);
  expect(engine.volumes()).toHaveLength(1);
});

test.each([
  ["with volumes", WITH_VOLUME],
  ["without volumes", {}],
])("a cut-off member %s keeps its number through a scale-down", async (_, volumes) => {
  const { cluster, ...engine } = await startEngine(2);
  const set = { ...volumes, rimrock: { set: {} } };
  await engine.deploy({ ...set, instances: 1 });
  const first = engine.task();
  first.agent.disconnect();
  await engine.deploy({ ...set, instances: 0 });
  await cluster.advance(120_000);
  expect(engine.state().deployments.size).toBe(0);
  await engine.deploy({ ...set, instances: 1 });
  await cluster.advance(10_000);
  expect(cluster.tasks().filter((task) => task !== first)).toEqual([]);
  expect(engine.why()).toMatch(/Member 0 is assigned to agent agent-\d, which is unreachable/);
  first.agent.reconnect();
  await cluster.advance(10_000);
  expect([first.isLive, engine.commands()]).toEqual([false, ["v1"]]);
});

test("a member without volumes leaves no row once it has stopped", async () => {
  const { cluster, ...engine } = await startEngine();
  await engine.deploy({ instances: 1, rimrock: { set: {} } });
  await engine.deploy({ instances: 0, rimrock: { set: {} } });
  await cluster.advance(10_000);
  expect([engine.state().instances.size, engine.state().releases.size]).toEqual([0, 0]);
});

test("tasks without rows keep running until their service is deployed again", async () => {
  const { cluster, ...engine } = await startEngine();
  await engine.deploy({ instances: 2 });
  await engine.send(forgetAll);
  await cluster.restartMaster();
  await cluster.advance(5_000);
  await engine.deploy({ id: "/other", cmd: "other" });
  for (const task of cluster.tasks()) task.run();
  await cluster.settle();
  expect([engine.commands(), engine.state().strays.size]).toEqual([["other", "v1", "v1"], 2]);
  await engine.deploy({ cmd: "v2" });
  expect([engine.commands(), engine.state().strays.size]).toEqual([["other", "v2"], 0]);
});

test.each(["ended", "running"])(
  "members without rows get their own volumes back (tasks %s)",
  async (tasks) => {
    const { cluster, ...engine } = await startEngine(2);
    await engine.deploy(SET);
    await cluster.advance(3_000);
    const before = cluster.tasks().map(identityOf).sort();
    await engine.send(forgetAll);
    for (const task of cluster.tasks())
      task.report({ state: tasks === "ended" ? "TASK_FAILED" : "TASK_RUNNING" });
    await cluster.settle();
    await engine.deploy(SET);
    await cluster.advance(5_000);
    expect(cluster.tasks().map(identityOf).sort()).toEqual(before);
    expect([engine.volumes().length, engine.state().deployments.size]).toEqual([3, 0]);
  },
);

test("a member whose agent is marked gone starts on another", async () => {
  const { cluster, ...engine } = await startEngine(2);
  await engine.deploy({ ...SET, instances: 1 });
  const { agent } = engine.task();
  const mark_agent_gone = { agent_id: { value: agent.id } };
  await cluster.request("POST", "/api/v1", { type: "MARK_AGENT_GONE", mark_agent_gone });
  await cluster.advance(2_000);
  expect(cluster.tasks().map((task) => task.agent === agent)).toEqual([false]);
});

test("an update stops no member while a wiped one is still on its way out", async () => {
  const { cluster, ...engine } = await startEngine();
  await engine.deploy(SET);
  await cluster.advance(3_000);
  cluster.onKill = () => {};
  await engine.send({ type: "KILL", instanceIds: engine.instanceIds().slice(0, 1), wipe: true });
  await engine.deploy({ ...SET, cmd: "v2" });
  expect(engine.counts.at(-1)?.serving).toBe(2);
});

test("old records of wipes go, unless their volumes still await release", async () => {
  const { cluster, ...engine } = await startEngine(2);
  const wipe = async () => {
    const instanceIds = engine.instanceIds();
    await engine.send({ type: "KILL", instanceIds, wipe: true });
    await cluster.advance(3_000);
    return instanceIds;
  };
  await engine.deploy(WITH_VOLUME);
  await wipe();
  engine.task().agent.disconnect();
  await cluster.advance(100_000);
  const pending = await wipe();
  engine.skipAhead(91 * 86_400_000);
  const recent = await wipe();
  expect(engine.state().cold.wiped.keys({ limit: 9 })).toEqual([...pending, ...recent].sort());
});

test("a scale-down keeps a misplaced instance with data rather than one without an agent", async () => {
  const { cluster, ...engine } = await startEngine(1);
  await engine.deploy(WITH_VOLUME);
  const first = engine.task();
  const elsewhere = { ...WITH_VOLUME, constraints: [["hostname", "IS", "absent"]] };
  await engine.deploy({ ...elsewhere, instances: 2 });
  await engine.deploy({ ...elsewhere, instances: 1 }, { force: true });
  await cluster.advance(30_000);
  expect(cluster.tasks()).toEqual([first]);
});
