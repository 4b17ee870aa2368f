import { expect, test } from "vitest";
import { ENDED_MAX } from "../../../worker/frameworks/runs/core/endings.ts";
import { openShell } from "../api/shell.ts";
import { startRuns } from "./cluster.ts";

const WORK = { command: "work" };
const ARRAY = { ...WORK, each: ["4", "5", "6"], labels: { "slurm.array": "4-6" } };
const variablesOf = ({ info }) =>
  Object.fromEntries(info.command.environment.variables.map(({ name, value }) => [name, value]));

test.each([{}, { instances: 200, parallel: 1 }, { instances: 2, gang: {} }])(
  "a held run with %j starts only after its release, even across a restart",
  async (settings) => {
    const { api, cluster, started } = await startRuns({ agents: 1 });
    const { id } = await api.create({ ...WORK, ...settings, hold: true });
    cluster.restartFramework("runs");
    await cluster.advance(60_000);
    expect(started).toEqual([]);
    expect(await api.get(id)).toMatchObject({
      hold: true,
      why: `The run is held. To release it, run: rimrock runs release ${id}`,
    });
    // An import resumes what is stuck, and must not release this one.
    expect((await api.list({ state: "stuck" })).runs).toEqual([]);
    expect((await api.update(id, { hold: false })).hold).toBeUndefined();
    await cluster.advance(3_000);
    expect(started).not.toEqual([]);
  },
);

test("a run that is held gives up its claim, so that the next one starts", async () => {
  const { api, cluster, operator, started } = await startRuns({ agents: 0 });
  await cluster.addAgent({ resources: "cpus:4;mem:1024" });
  await api.create({ ...WORK, cpus: 2 });
  const large = await api.create({ ...WORK, cpus: 4 });
  await cluster.advance(120_000);
  const small = await api.create({ ...WORK, cpus: 2 });
  await cluster.advance(10_000);
  expect(started).not.toContain(small.id);
  await api.update(large.id, { hold: true });
  await cluster.advance(10_000);
  expect(started).toContain(small.id);
  expect((await operator.allocation.claims({})).claims).toEqual([]);
});

test("a hold leaves a running instance alone, and keeps it from starting again", async () => {
  const { api, cluster, started } = await startRuns({ agents: 1 });
  const { id } = await api.create(WORK);
  await cluster.advance(3_000);
  await api.update(id, { hold: true });
  await cluster.advance(3_000);
  expect((await api.get(id)).state).toBe("RUNNING");
  await api.requeue(id);
  await cluster.advance(60_000);
  expect([started.length, (await api.get(id)).state]).toEqual([1, "WAITING"]);
  expect((await api.kill(id)).hold).toBeUndefined();
});

test("a run waits for its start time across a restart, and that time can change", async () => {
  const { api, cluster, started } = await startRuns({ agents: 1 });
  const { id: past, created } = await api.create({ ...WORK, startAt: "1970-01-01T01:00+01:00" });
  const after = (ms: number) => new Date(Date.parse(created) + ms).toISOString();
  const deferred = async () => (await api.create({ ...WORK, startAt: after(600_000) })).id;
  const [same, later, removed] = [await deferred(), await deferred(), await deferred()];
  await api.update(later, { startAt: after(900_000) });
  await api.update(removed, { startAt: null });
  cluster.restartFramework("runs");
  await cluster.advance(590_000);
  expect(started.toSorted()).toEqual([past, removed].toSorted());
  expect((await api.queue({ run: same })).runs).toMatchObject([
    { startAt: after(600_000), reason: `Waiting for its start time, ${after(600_000)}.` },
  ]);
  await cluster.advance(20_000);
  expect(started.slice(2)).toEqual([same]);
  expect((await api.get(same)).startAt).toBeUndefined();
  await cluster.advance(300_000);
  expect(started.slice(2)).toEqual([same, later]);
});

test("a pending run starts with its new time limit, and keeps the labels that were not named", async () => {
  const { api, cluster } = await startRuns({ agents: 1 });
  const { id } = await api.create({ ...WORK, hold: true, labels: { a: "1", b: "2" } });
  const labels = { b: "", c: "3" };
  await api.update(id, { timeLimitSeconds: 90, name: "other", priority: -3, labels, hold: false });
  await cluster.advance(3_000);
  expect(cluster.tasks()[0].info.max_completion_time.nanoseconds).toBe(90_000_000_000n);
  const [run] = (await api.list({ run: "other" })).runs;
  expect([run.id, run.priority, run.labels]).toEqual([id, -3, { a: "1", c: "3" }]);
});

test.each([6, 200])("the limit 'parallel' of %i instances can fall and rise", async (instances) => {
  const { api, cluster, started } = await startRuns({ agents: 1 });
  const { id } = await api.create({ ...WORK, instances, parallel: 3 });
  await cluster.advance(3_000);
  await api.update(id, { parallel: 1 });
  const counts: number[] = [];
  for (const task of cluster.tasks()) {
    task.end("TASK_FINISHED");
    await cluster.advance(3_000);
    counts.push(started.length);
  }
  expect(counts).toEqual([3, 3, 4]);
  await api.update(id, { parallel: 3 });
  await cluster.advance(3_000);
  expect(started.length).toBe(6);
});

test.each([
  [{}, { timeLimitSeconds: null }, "cannot change while an instance is running"],
  [{}, { startAt: "2099-01-01T00:00:00Z" }, "too late for a start time"],
  [{}, { startAt: "2099-02-30T00:00:00Z" }, "must be a time with a zone"],
  [{}, { startAt: "2099-01-01T00:00:00" }, "must be a time with a zone"],
  [{}, {}, "the update has no fields"],
  [{}, { cpus: 2 }, "is not a known field"],
  [{}, { labels: { a: "x".repeat(4_090) } }, "labels must not exceed"],
  [{ gang: {} }, { parallel: 1 }, "parallel conflicts with 'gang'"],
  [{ timeoutSeconds: 1 }, { hold: true }, "it has ended"],
])("a started run with %j rejects update %#", async (settings, changes, message) => {
  const { api, cluster } = await startRuns({ agents: 1 });
  const { id } = await api.create({ ...WORK, ...settings });
  await cluster.advance(5_000);
  await expect(api.update(id, changes)).rejects.toThrow(message);
});

test("only those who may kill a run may change it, and the audit log records who did", async () => {
  const { cluster } = await openShell({ secure: true });
  const post = async (kind: string, principal: string, path: string, body: object) =>
    cluster.request("POST", path, body, { token: await cluster.token({ kind, principal }) });
  const { id } = JSON.parse((await post("framework", "ann", "/runs", WORK)).text);
  const hold = async (kind: string, principal: string) =>
    (await post(kind, principal, `/runs/${id}/update`, { hold: true })).status;
  expect(await hold("framework", "bo")).toBe(404);
  expect(await hold("viewer", "vi")).toBe(403);
  expect(await hold("framework", "ann")).toBe(200);
  await cluster.advance(3_000);
  const token = await cluster.token({ kind: "operator", principal: "root" });
  const { text } = await cluster.request("GET", "/audit", undefined, { token });
  expect(text).toContain('"UPDATE_RUN"');
});

test("constraints choose agents, and the task learns its agent's values", async () => {
  const { api, cluster } = await startRuns({ agents: 0 });
  for (const [hostname, rack] of Object.entries({ a: "r1", b: "r2", c: "r3" }))
    await cluster.addAgent({ hostname, attributes: `rack:${rack}` });
  const constraints = [
    ["rack", "LIKE", "r1|r2"],
    ["hostname", "UNLIKE", "a"],
  ];
  await api.create({ ...WORK, instances: 3, constraints });
  await cluster.advance(5_000);
  expect(cluster.tasks().map(variablesOf)).toMatchObject(
    Array(3).fill({ RIMROCK_ATTRIBUTE_RACK: "r2", RIMROCK_ATTRIBUTE_HOSTNAME: "b" }),
  );
  const create = (constraint: string[]) => api.create({ ...WORK, constraints: [constraint] });
  await expect(create(["rack", "UNIQUE"])).rejects.toThrow("with IS, LIKE or UNLIKE");
  await expect(create(["rack", "LIKE", "("])).rejects.toThrow("regular expression");
});

test("a Slurm array takes a number for each task, and none of them stands for the run", async () => {
  const { api, cluster } = await startRuns({ agents: 1 });
  expect(await api.create(ARRAY)).toMatchObject({ number: 1, lastNumber: 3 });
  expect((await api.create({ ...WORK, instances: 3 })).number).toBe(4);
  expect((await api.create(WORK)).number).toBe(5);
  await cluster.advance(3_000);
  expect(
    cluster.tasks().filter((it) => variablesOf(it).RIMROCK_RUN_LAST_NUMBER === "3"),
  ).toHaveLength(3);
  const listed = async (number: number) => (await api.list({ number })).runs.map((it) => it.number);
  expect(await Promise.all([1, 2, 3, 4, 6].map(listed))).toEqual([[1], [1], [1], [4], []]);
  await expect(api.kill("2")).rejects.toThrow("2 is one task of the array 1");
  const { dependencies } = await api.create({ ...WORK, after: ["3"] });
  expect(dependencies).toEqual([{ run: (await api.get("1")).id, instance: 2 }]);
});

test("the numbers of a forgotten array are not given again, even after a restart", async () => {
  const { api, cluster } = await startRuns({ agents: 0 });
  const { runs } = ENDED_MAX;
  ENDED_MAX.runs = 1;
  try {
    await api.create(WORK);
    await api.create(ARRAY);
    await api.kill("2");
    await api.kill("1");
  } finally {
    ENDED_MAX.runs = runs;
  }
  await expect(api.get("2")).rejects.toThrow("no detached run");
  cluster.restartFramework("runs");
  expect((await api.create(WORK)).number).toBe(5);
});

test("a run has too few constraints to push its own expressions out of the cache", async () => {
  const { api } = await startRuns({ agents: 0 });
  const constraints = Array.from({ length: 9 }, (_, at) => ["hostname", "UNLIKE", `a{900}${at}`]);
  await expect(api.create({ ...WORK, constraints })).rejects.toThrow("at most 8");
  await api.create({ ...WORK, constraints: constraints.slice(1) });
});
