import { expect, test } from "vitest";
import type { RunDefinition } from "../../../worker/protocol/runs/runs.ts";
import type { ClusterOptions } from "../support/cluster.ts";
import type { TestTask } from "../support/task.ts";
import { startRuns } from "./cluster.ts";

const GANG = { command: "solve", instances: 3, cpus: 6, gang: {} };
const UNREACHABLE_MS = 90_000;
const GIVEN_UP_MS = UNREACHABLE_MS + 120_000;

function variablesOf({ info }: TestTask): Record<string, string | undefined> {
  const variables = info.command?.environment?.variables ?? [];
  return Object.fromEntries(variables.map(({ name, value }) => [name, value]));
}

async function startGang(fields: Partial<RunDefinition> = {}, options: ClusterOptions = {}) {
  const runs = await startRuns({ agents: 3, ...options });
  const { cluster, api } = runs;
  const { id } = await api.create({ ...GANG, ...fields });
  await cluster.advance(3_000);
  const live = () => cluster.tasks().sort((a, b) => a.id.localeCompare(b.id));
  return {
    ...runs,
    id,
    live,
    ids: () => live().map((task) => task.id.replace(id, "")),
    async after(ms = 3_000) {
      await cluster.advance(ms);
      return api.get(id);
    },
  };
}

test("each member gets its index, the count, the addresses of all, and one unit", async () => {
  const { id, live } = await startGang({ cpus: 1, instances: 4, gang: { perAgent: 2 } });
  const addresses = live().map((task) => `${task.agent.ip}:${variablesOf(task).PORT}`);
  expect(new Set(addresses).size).toBe(4);
  for (const [index, task] of live().entries()) {
    expect(variablesOf(task)).toMatchObject({
      RIMROCK_MEMBER_INDEX: String(index),
      RIMROCK_MEMBER_COUNT: "4",
      RIMROCK_MEMBER_ADDRESSES: addresses.join(),
    });
    expect(task.info.rimrock_terms).toEqual({ unit: id });
  }
});

test("no member starts until all fit, and the wait is explained", async () => {
  const { cluster, started, after } = await startGang({ gang: { perAgent: 1 } }, { agents: 2 });
  expect((await after()).why).toMatch(
    /^Too few agents can run the gang of 3, .* The gang of 3 cannot start on this cluster. Only 2 of 3/,
  );
  expect(started).toEqual([]);
  await cluster.addAgent();
  expect((await after()).counts.RUNNING).toBe(3);
});

test("a gang that does not fit holds up no smaller run", async () => {
  const { api, cluster, started } = await startGang({}, { agents: 2 });
  const { id } = await api.create({ ...GANG, instances: 2 });
  await cluster.advance(3_000);
  expect(started.sort()).toEqual([`${id}.1`, `${id}.2`]);
});

test("a member that finishes leaves the others running", async () => {
  const { live, after } = await startGang();
  live()[0].end("TASK_FINISHED");
  expect((await after()).counts).toMatchObject({ FINISHED: 1, RUNNING: 2 });
  for (const task of live()) task.end("TASK_FINISHED");
  expect((await after()).state).toBe("FINISHED");
});

test("a failure ends all members, and a retry begins when the last has ended", async () => {
  const { cluster, api, id, live, ids, after } = await startGang({
    retries: 1,
    backoff: { seconds: 0 },
  });
  const killed = new Set<TestTask>();
  cluster.onKill = (task) => killed.add(task);
  const [first, second] = live();
  first.end("TASK_FINISHED");
  second.end("TASK_FAILED");
  await cluster.settle();
  killed.clear();
  cluster.restartFramework("runs");
  await cluster.restartMaster();
  await after();
  expect([ids(), [...killed]]).toEqual([[".3"], live()]);
  cluster.onKill = (task) => task.end("TASK_KILLED");
  live()[0].end("TASK_KILLED");
  await after();
  expect(ids()).toEqual([".1_try2", ".2_try2", ".3_try2"]);
  const { hostname } = live()[2].agent;
  live()[2].end("TASK_FAILED", "Command exited with status 3");
  live()[0].end("TASK_FINISHED");
  expect(await after()).toMatchObject({
    state: "FAILED",
    message: `Member 2 on ${hostname} failed: Command exited with status 3`,
    tasks: [{ exitCode: 0 }, { reason: "GANG_ENDED" }, { exitCode: 3 }],
  });
  await api.retry(id);
  await after();
  expect(ids()).toEqual([".1_try3", ".2_try3", ".3_try3"]);
});

test.each([
  [true, [".1_try2", ".2_try2", ".3_try2"]],
  [false, []],
])("with requeue: %s, a preempted gang becomes %j", async (requeue, expected) => {
  const { cluster, operator, api, live, ids, after } = await startGang({ role: "lab", requeue });
  await operator.allocation.setPreemptible([{ role: "lab", notice_seconds: 0 }]);
  await operator.allocation.setPriorities([{ role: "urgent", priority: 1 }]);
  const { id } = await api.create({ name: "urgent", role: "urgent", command: "x", cpus: 6 });
  await cluster.advance(10_000);
  expect(ids()).toEqual([id]);
  live()[0].end("TASK_FINISHED");
  await after();
  expect(ids()).toEqual(expected);
});

test("members spread over idle agents", async () => {
  const { live } = await startGang({ cpus: 1 });
  expect(new Set(live().map(({ agent }) => agent)).size).toBe(3);
});

test("an unreachable member ends the attempt, and is killed when its agent returns", async () => {
  const { cluster, live, ids, after } = await startGang({ retries: 1 }, { agents: 4 });
  const [{ agent }] = live();
  agent.disconnect();
  await after(GIVEN_UP_MS);
  expect(ids()).toEqual([".1", ".1_try2", ".2_try2", ".3_try2"]);
  cluster.restartFramework("runs");
  await cluster.restartMaster();
  agent.reconnect();
  await after();
  expect(ids()).toEqual([".1_try2", ".2_try2", ".3_try2"]);
});

test("the next attempt waits for the end of a member that has returned", async () => {
  const { cluster, live, ids, after } = await startGang({
    retries: 1,
    gang: { perAgent: 1 },
    cpus: 1,
  });
  const [old] = live();
  old.agent.disconnect();
  await cluster.advance(UNREACHABLE_MS);
  live()[1].end("TASK_FAILED");
  await after(15_000);
  cluster.onKill = () => {};
  old.agent.reconnect();
  await after(10_000);
  expect(ids()).toEqual([".1"]);
  old.end("TASK_KILLED");
  await after();
  expect(ids()).toEqual([".1_try2", ".2_try2", ".3_try2"]);
});

test("a gang without retries starts again when a member's machine is lost", async () => {
  const { live, ids, after } = await startGang({}, { agents: 4 });
  live()[1].agent.disconnect();
  await after(GIVEN_UP_MS);
  expect(ids().filter((id) => id.endsWith("_try2"))).toHaveLength(3);
});

test("a member that fails because another's machine is lost does not fail the gang", async () => {
  const { live, ids, after } = await startGang({}, { agents: 4 });
  live()[1].agent.disconnect();
  live()[0].end("TASK_FAILED", "Command exited with status 1");
  expect((await after(UNREACHABLE_MS)).state).toBe("RUNNING");
  expect(ids().filter((id) => id.endsWith("_try2"))).toHaveLength(3);
});

test("members get PyTorch's variables, and the run's own win", async () => {
  const { live } = await startGang({ env: { PET_NNODES: "7" } });
  const [first, , last] = live();
  const address = { ADDR: first.agent.ip, PORT: variablesOf(first).PORT };
  expect(variablesOf(last)).toMatchObject({
    MASTER_ADDR: address.ADDR,
    MASTER_PORT: address.PORT,
    PET_MASTER_ADDR: address.ADDR,
    PET_MASTER_PORT: address.PORT,
    PET_NNODES: "7",
    PET_NODE_RANK: "2",
  });
  expect(variablesOf(last).PET_NPROC_PER_NODE).toBeUndefined();
});

test("a member that exits with requeueExitCode queues the whole gang again", async () => {
  const { live, ids, after } = await startGang({ requeueExitCode: 75 });
  live()[1].end("TASK_FAILED", "Command exited with status 75");
  await after(10_000);
  expect(ids()).toEqual([".1_try2", ".2_try2", ".3_try2"]);
  expect(variablesOf(live()[0]).RIMROCK_RUN_ATTEMPT).toBe("2");
});

test("a requeued gang starts again as a whole", async () => {
  const { api, id, ids, after } = await startGang();
  await api.requeue(id, { instance: 2 });
  await after(10_000);
  expect(ids()).toEqual([".1_try2", ".2_try2", ".3_try2"]);
});

test("a gang with requeue: false fails when a member stays unreachable", async () => {
  const { live, ids, after } = await startGang({ requeue: false });
  const { agent } = live()[1];
  agent.disconnect();
  const message = `Member 1 on ${agent.hostname} became unreachable`;
  expect(await after(GIVEN_UP_MS)).toMatchObject({ state: "FAILED", message });
  agent.reconnect();
  await after();
  expect(ids()).toEqual([]);
});

test("an agent that dies during the launch costs no retry", async () => {
  const { cluster, api } = await startRuns({ agents: 3 });
  cluster.agents[1].disconnect();
  const { id } = await api.create(GANG);
  await cluster.advance(3_000);
  expect(cluster.tasks()).toHaveLength(2);
  await cluster.addAgent();
  await cluster.advance(UNREACHABLE_MS);
  const ids = cluster.tasks().map((task) => task.id.replace(id, ""));
  expect(ids.sort()).toEqual([".1_try2", ".2_try2", ".3_try2"]);
});

test.each([
  [0, "FAILED", []],
  [1, "RUNNING", [".1_try2", ".2_try2", ".3_try2"]],
])(
  "with requeue: false and %i retries, a gang that partly started is %s",
  async (retries, state, expected) => {
    const { cluster, api } = await startRuns({ agents: 3 });
    cluster.agents[1].disconnect();
    const { id } = await api.create({ ...GANG, requeue: false, retries });
    await cluster.advance(3_000);
    expect(cluster.tasks()).toHaveLength(2);
    await cluster.addAgent();
    await cluster.advance(UNREACHABLE_MS);
    const ids = cluster.tasks().map((task) => task.id.replace(id, ""));
    expect([(await api.get(id)).state, ids.sort()]).toEqual([state, expected]);
  },
);

test.each([
  [0, "TASK_FINISHED", "FINISHED"],
  [0, "TASK_FAILED", "FAILED"],
  [1, "TASK_FINISHED", "FAILED"],
] as const)("with a launcher, member %i in %s leaves the run %s", async (index, end, state) => {
  const agents = [{ lacks: [] }, { lacks: [] }, { lacks: [] }];
  const { live, after } = await startGang({ gang: { launcher: true } }, { agents });
  const plans = live().map(({ info }) =>
    JSON.parse(Buffer.from(info.container.volumes[0].source.secret.value.data).toString()),
  );
  expect(plans.map((plan) => [plan.index, plan.secret])).toEqual(
    [0, 1, 2].map((at) => [at, plans[0].secret]),
  );
  live()[index].end(end);
  expect([(await after()).state, live()]).toEqual([state, []]);
});

test("a gang puts at most 256 members on one agent", async () => {
  const { cluster } = await startGang({ instances: 260, cpus: 0.01, placement: "pack" });
  expect(cluster.agents.map(({ tasks }) => tasks.size).sort()).toEqual([0, 256, 4]);
});

test("invalid gangs are rejected", async () => {
  const { api } = await startRuns();
  const file = { name: "big", base64: "A".repeat(1_000_000) };
  for (const [fields, message] of [
    [{ instances: 591 }, "a gang has at most 590"],
    [{ parallel: 2 }, "parallel: conflicts with 'gang'"],
    [{ each: ["a", "b", "c"] }, "each: conflicts with 'gang'"],
    [{ command: undefined, cpus: undefined, tasks: [{ command: "x" }] }, "each member is one task"],
    [{ gang: { perAgent: 0 } }, "perAgent"],
    [{ command: [], image: "mpi", gang: { launcher: true } }, "required with 'gang.launcher'"],
    [{ instances: 20, files: [file] }, "A gang must not exceed 16"],
    [
      { instances: 590, env: { A: "x".repeat(1_000) } },
      /RIMROCK_MEMBER_ADDRESSES.*at most 580 members/,
    ],
  ] as const)
    await expect(api.create({ ...GANG, ...fields })).rejects.toThrow(message);
});

test("packed runs share an agent", async () => {
  const { cluster, api } = await startRuns({ agents: 4 });
  for (const instances of [1, 2, 1])
    await api.create({ command: "x", cpus: 2, instances, placement: "pack" });
  await cluster.advance(3_000);
  const hosts = cluster.tasks().map(({ agent }) => agent.hostname);
  expect([hosts.length, new Set(hosts).size]).toEqual([4, 1]);
});
