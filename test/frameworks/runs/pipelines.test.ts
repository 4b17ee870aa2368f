import { expect, test } from "vitest";
import { ENDED_MAX } from "../../../worker/frameworks/runs/core/endings.ts";
import { openShell } from "../api/shell.ts";
import { startRuns } from "./cluster.ts";

const WORK = { command: "work" };

async function start(options = {}) {
  const runs = await startRuns({ agents: 1, ...options });
  const { cluster, api } = runs;
  return {
    ...runs,
    async stateOf(id: string, ms = 3_000) {
      await cluster.advance(ms);
      return (await api.get(id)).state;
    },
    async end(id: string, state = "TASK_FINISHED", message = undefined) {
      await cluster.advance(3_000);
      for (const task of cluster.tasks()) if (task.id.startsWith(id)) task.end(state, message);
    },
  };
}

test("a run's number stands for its ID", async () => {
  const { api, cluster } = await start();
  await api.create(WORK);
  const { id, number } = await api.create({ ...WORK, labels: { a: "b c" }, user: "alice" });
  await cluster.advance(3_000);
  expect(number).toBe(2);
  expect(await api.get("2")).toMatchObject({ id, labels: { a: "b c" }, user: "alice" });
  expect((await api.get("2")).started).toBe((await api.get("2")).tasks[0].started ?? "none");
  expect((await api.list({ number: 2 })).runs.map((it) => it.id)).toEqual([id]);
  expect((await api.kill("2")).id).toBe(id);
  await cluster.advance(3_000);
  expect((await api.retry("2")).id).toBe(id);
  await expect(api.get("3")).rejects.toThrow("There is no detached run '3'");
});

test.each([
  [{ timeLimitSeconds: 600 }, 540],
  [{ timeLimitSeconds: 8 }, 4],
  [{ timeoutSeconds: 600 }, 540],
  [{ timeoutSeconds: 8 }, 4],
  [{ timeoutSeconds: 60, timeLimitSeconds: 65 }, 30],
])("a task with %j is warned after %i seconds", async (limits, seconds) => {
  const { api, cluster } = await start();
  await api.create({ ...WORK, ...limits, signal: { name: "USR1" } });
  await cluster.advance(3_000);
  const { max_completion_time: limit, rimrock_terms: terms } = cluster.tasks()[0].info;
  expect(Number(limit.nanoseconds) / 1e9 - terms.warning_seconds).toBeCloseTo(seconds, 0);
});

test("the number of a forgotten run is not given again, even after a restart", async () => {
  const { api, cluster } = await start({ agents: 0 });
  const { runs } = ENDED_MAX;
  ENDED_MAX.runs = 1;
  try {
    await api.create(WORK);
    await api.create(WORK);
    await api.kill("2");
    await api.kill("1");
  } finally {
    ENDED_MAX.runs = runs;
  }
  await expect(api.get("2")).rejects.toThrow("no detached run");
  cluster.restartFramework("runs");
  expect((await api.create(WORK)).number).toBe(3);
});

test.each([
  ["success", "TASK_FINISHED", "RUNNING"],
  ["success", "TASK_FAILED", "KILLED"],
  ["success", "TASK_KILLED", "KILLED"],
  ["failure", "TASK_FINISHED", "KILLED"],
  ["failure", "TASK_FAILED", "RUNNING"],
  ["any", "TASK_FAILED", "RUNNING"],
] as const)("a run that waits for %s, after %s, is %s", async (outcome, ending, expected) => {
  const { api, end, stateOf, cluster } = await start();
  const first = await api.create(WORK);
  const after = [{ run: String(first.number), outcome }];
  const early = await api.create({ ...WORK, after });
  expect(await stateOf(early.id, 20_000)).toBe("WAITING");
  expect((await api.get(early.id)).why).toBe(`Waiting for the end of run ${first.id}.`);
  cluster.restartFramework("runs");
  await end(first.id, ending);
  expect(await stateOf(early.id)).toBe(expected);
  expect(await stateOf((await api.create({ ...WORK, after })).id)).toBe(expected);
});

test("a run waits for all its dependencies", async () => {
  const { api, end, stateOf } = await start();
  const [a, b] = [await api.create(WORK), await api.create(WORK)];
  const { id } = await api.create(JSON.stringify({ ...WORK, after: [a.id, b.number] }));
  await end(a.id);
  expect(await stateOf(id)).toBe("WAITING");
  expect((await api.get(id)).after).toEqual([b.id]);
  await end(b.id);
  expect(await stateOf(id)).toBe("RUNNING");
});

test("a failure ends a long chain, which can then be retried in order", async () => {
  const { api, end, stateOf, started } = await start();
  const first = await api.create(WORK);
  for (let at = 1; at <= 150; at++) await api.create({ ...WORK, after: [{ run: String(at) }] });
  await end(first.id, "TASK_FAILED");
  expect(await stateOf("151")).toBe("KILLED");
  expect((await api.get("2")).message).toBe(`Not started, because run ${first.id} did not succeed`);
  expect(started).toEqual([first.id]);
  await expect(api.retry("2")).rejects.toThrow("Retry that run first");
  await api.retry("1");
  await api.retry("2");
  expect(await stateOf("2")).toBe("WAITING");
  await end(first.id);
  expect(await stateOf("2")).toBe("RUNNING");
});

test.each([
  [{ after: ["9"] }, "Unknown dependency. There is no detached run '9'"],
  [{ after: [{ run: "1", outcome: "ok" }] }, "outcome"],
  [{ signal: { name: "KILL" } }, "USR1"],
  [{ signal: { name: "TERM" }, gang: { launcher: true } }, "use another, such as USR1"],
  [{ requeueExitCode: 0 }, "requeueExitCode"],
  [{ requeueExitCode: 3, requeue: false }, "conflicts with 'requeue: false'"],
  [{ labels: { a: "x".repeat(5_000) } }, "labels: must not exceed 4"],
])("%j is rejected", async (fields, message) => {
  const { api } = await start();
  await expect(api.create({ ...WORK, ...fields })).rejects.toThrow(message);
  await expect(api.plan({ ...WORK, ...fields })).rejects.toThrow(message);
});

test("requeueExitCode repeats an attempt after a pause, and any other code fails it", async () => {
  const { api, end, stateOf, cluster } = await start();
  const { id } = await api.create({ ...WORK, requeueExitCode: 75 });
  for (const attempt of ["2", "3"]) {
    await end(id, "TASK_FAILED", "Command exited with status 75");
    expect(await stateOf(id)).toBe("WAITING");
    expect(await stateOf(id, 5_000)).toBe("RUNNING");
    const { variables } = cluster.tasks()[0].info.command.environment;
    expect(variables).toContainEqual({
      name: "RIMROCK_RUN_ATTEMPT",
      type: "VALUE",
      value: attempt,
    });
  }
  await end(id, "TASK_FAILED", "Command exited with status 76");
  expect(await stateOf(id)).toBe("FAILED");
  expect((await api.get(id)).earlierTasks.map((it) => it.reason)).toEqual(["REQUEUED", "REQUEUED"]);
});

test("requeue repeats only the chosen instance, and a kill overrules it", async () => {
  const { api, stateOf, started } = await start();
  const { id } = await api.create({ ...WORK, instances: 2 });
  await stateOf(id);
  await api.requeue(id, { instance: 2 });
  expect(await stateOf(id, 10_000)).toBe("RUNNING");
  expect(started.sort()).toEqual([`${id}.1`, `${id}.2`, `${id}.2_try2`]);
  await expect(api.requeue(id, { instance: 3 })).rejects.toThrow("instance 3 is not running");
  await api.requeue(id);
  await api.kill(id);
  expect(await stateOf(id, 10_000)).toBe("KILLED");
  await expect(api.signal(id, "USR1")).rejects.toThrow("no instance is running");
});

test("instances of a large array can be killed before they start, and retried", async () => {
  const { api, cluster, stateOf, started } = await start();
  cluster.onLaunch = (task) => {
    started.push(task.id);
    task.end("TASK_FINISHED");
  };
  const gate = await api.create({ ...WORK, cpus: 1_000 });
  const after = [{ run: gate.id, outcome: "any" }];
  const { id } = await api.create({ ...WORK, instances: 120, after });
  for (const number of [1, 60, 60, 61, 120]) await api.killInstance(id, number);
  const { instances } = await api.instances(id, { limit: 1_000 });
  expect(instances.map((it) => it.number)).toEqual(Array.from({ length: 120 }, (_, at) => at + 1));
  expect(instances.filter((it) => it.state === "KILLED")).toHaveLength(4);
  await api.kill(gate.id);
  expect(await stateOf(id, 60_000)).toBe("KILLED");
  expect((await api.get(id)).counts).toMatchObject({ FINISHED: 116, KILLED: 4 });
  await api.retry(id);
  expect(await stateOf(id, 60_000)).toBe("FINISHED");
  expect(new Set(started).size).toBe(120);
  expect(started).toHaveLength(120);
});

test("a run whose only instance is killed stops waiting for its dependency", async () => {
  const { api, end, stateOf } = await start();
  const first = await api.create(WORK);
  const { id } = await api.create({ ...WORK, after: [{ run: first.id }] });
  await api.killInstance(id, 1);
  const killed = await api.get(id);
  await end(first.id, "TASK_FAILED");
  expect(await stateOf(id)).toBe("KILLED");
  expect(await api.get(id)).toEqual(killed);
  expect(killed.after).toBeUndefined();
});

test("the instances' page counts a retried instance that was killed before its start", async () => {
  const { api, cluster, stateOf } = await start();
  cluster.onLaunch = (task) => task.end("TASK_FINISHED");
  const gate = await api.create({ ...WORK, cpus: 1_000 });
  const after = [{ run: gate.id, outcome: "any" }];
  const { id } = await api.create({ ...WORK, instances: 101, after });
  await api.killInstance(id, 101);
  await api.kill(gate.id);
  expect(await stateOf(id, 60_000)).toBe("KILLED");
  await api.retry(id);
  expect(await stateOf(id)).toBe("FINISHED");
  // The CLI shows no output of instances beyond `started`.
  expect(await api.instances(id, { cursor: "100" })).toMatchObject({
    started: 101,
    instances: [{ number: 101, state: "FINISHED" }],
  });
});

test("only those who may kill a run may signal or requeue it, and strangers cannot depend on it", async () => {
  const { cluster } = await openShell({ secure: true });
  const as = async (kind: string, principal: string) => {
    const token = await cluster.token({ kind, principal });
    return (path: string, body = {}) => cluster.request("POST", path, body, { token });
  };
  const [ann, bo, viewer] = [
    await as("framework", "ann"),
    await as("framework", "bo"),
    await as("viewer", "vi"),
  ];
  const { id, number } = JSON.parse((await ann("/runs", WORK)).text);
  await cluster.advance(3_000);
  for (const path of [`/runs/${number}/signal?name=USR1`, `/runs/${id}/requeue`])
    expect([(await bo(path)).status, (await viewer(path)).status]).toEqual([404, 403]);
  expect((await bo("/runs", { ...WORK, after: [id] })).text).toContain("There is no detached run");
  expect((await ann(`/runs/${id}/requeue`)).status).toBeLessThan(300);
});
