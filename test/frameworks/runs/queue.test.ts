import { expect, test } from "vitest";
import { shareOf } from "../../../worker/api/totals.ts";
import { ENDED_MAX } from "../../../worker/frameworks/runs/core/endings.ts";
import type { TestTask } from "../support/task.ts";
import { startRuns } from "./cluster.ts";

const command = "work";
const FAILURE = "Command exited with status 3";

/** The role `batch` is preemptible. `preempt` lets guaranteed work take the whole agent. */
async function startPreemptible() {
  const started = await startRuns();
  const { cluster, api, operator } = started;
  await operator.allocation.setPreemptible([{ role: "batch", notice_seconds: 1 }]);
  const preempt = async () => {
    await guarantee({ cpus: { value: 8 } });
    await api.create({ command: "urgent", role: "prod", cpus: 8 });
    await cluster.advance(10_000);
    expect(cluster.tasks().map(({ info }) => info.name)).toEqual(["urgent"]);
    cluster.tasks()[0].end("TASK_FINISHED");
    await guarantee({});
    await cluster.advance(3_000);
  };
  const guarantee = (guarantees: object) =>
    cluster.request("POST", "/api/v1", {
      type: "UPDATE_QUOTA",
      update_quota: { force: true, quota_configs: [{ role: "prod", guarantees }] },
    });
  return { ...started, preempt };
}

function variable({ info }: TestTask, name: string): string | undefined {
  return info.command?.environment?.variables?.find((each) => each.name === name)?.value;
}

/** Tasks end after 100 ms. `ran` lists their parameters. */
async function startArray(length: number, fails: (parameter: string) => boolean) {
  const started = await startRuns();
  const { cluster, api } = started;
  const ran: string[] = [];
  cluster.onLaunch = (task) => {
    const parameter = variable(task, "RIMROCK_RUN_PARAMETER") ?? "";
    ran.push(parameter);
    task.run();
    cluster.site.clock.after(100, () =>
      fails(parameter) ? task.end("TASK_FAILED", FAILURE) : task.end("TASK_FINISHED"),
    );
  };
  const each = Array.from({ length }, (_, at) => `p${at + 1}`);
  const files = [{ name: "a", base64: "YQ==" }];
  const { id } = await api.create({ command, each, files, parallel: 40 });
  return { ...started, id, each, ran };
}

test("runs start by priority, and then by age", async () => {
  const { cluster, api, started } = await startRuns({ agents: 0 });
  const ids: string[] = [];
  for (const priority of [-1, 0, 5, 0]) ids.push((await api.create({ command, priority })).id);
  cluster.restartFramework("runs");
  await cluster.addAgent();
  expect(started).toEqual([ids[2], ids[1], ids[3], ids[0]]);
});

test("parallel limits the running instances, even beside a run that never fits", async () => {
  const { cluster, api } = await startRuns();
  await api.create({ command, cpus: 99 });
  const { id } = await api.create({ command, instances: 5, parallel: 2 });
  await cluster.advance(2_000);
  expect((await api.get(id)).why).toBe("The run is at its limit of 2 parallel instances.");
  cluster.tasks()[0].end("TASK_FINISHED");
  await cluster.advance(2_000);
  expect(cluster.tasks().map((task) => task.id)).toEqual([`${id}.2`, `${id}.3`]);
});

test("an attempt has its own time limit, and a preemption uses no retry", async () => {
  const { cluster, api, started, preempt } = await startPreemptible();
  const { id } = await api.create({
    command,
    role: "batch",
    retries: 1,
    backoff: { seconds: 0 },
    timeLimitSeconds: 60,
  });
  for (let left = 2; left > 0; left--) {
    await preempt();
    const [task] = cluster.tasks();
    expect(task.info.max_completion_time).toEqual({ nanoseconds: 60n * 10n ** 9n });
    task.report({ state: "TASK_FAILED", reason: "REASON_MAX_COMPLETION_TIME_REACHED" });
    await cluster.advance(3_000);
    cluster.restartFramework("runs");
  }
  const attempts = started.filter((it) => it.startsWith(id));
  expect(attempts).toEqual([id, `${id}_try2`, `${id}_try3`, `${id}_try4`]);
  const message = "Exceeded the time limit of 60 s";
  expect(await api.get(id)).toMatchObject({ state: "FAILED", message });
  const [{ earlierTasks }] = (await api.instances(id)).instances;
  expect(earlierTasks.map((it) => it.reason)).toEqual(["PREEMPTED", "TIME_LIMIT", "PREEMPTED"]);
});

test("neither a preemption without requeue nor a kill starts a task again", async () => {
  const { cluster, api, preempt } = await startPreemptible();
  const once = await api.create({ command, role: "batch", retries: 3, requeue: false });
  await preempt();
  const killed = await api.create({ command, retries: 3 });
  await cluster.advance(2_000);
  cluster.tasks()[0].report({ state: "TASK_KILLED", reason: "REASON_CONTAINER_PREEMPTED" });
  await cluster.advance(5_000);
  const states = [(await api.get(once.id)).state, (await api.get(killed.id)).state];
  expect([states, cluster.tasks()]).toEqual([["FAILED", "KILLED"], []]);
});

test("a large run that was stored with a row for each instance still runs", async () => {
  const { cluster, api, started } = await startRuns({ agents: 0 });
  const { id } = await api.create({ command, cpus: 0.01, instances: 120 });
  const texts = cluster.plane.texts("runs");
  texts.transaction(() => {
    texts.clear("rows/array");
    for (let number = 1; number <= 120; number++) {
      const row = { seq: 9 + number, runId: id, number, state: "WAITING", launches: 0 };
      texts.set("rows/instance", `${id}/${number}`, JSON.stringify(row));
    }
  });
  cluster.restartFramework("runs");
  await cluster.addAgent();
  for (const task of cluster.tasks()) task.end("TASK_FINISHED");
  await cluster.advance(1_000);
  expect([started.length, (await api.get(id)).counts.FINISHED]).toEqual([120, 120]);
});

test.each([6, 130])(
  "of %i instances each runs once, and a retry repeats failures",
  async (size) => {
    let bad = ["p2", `p${size}`];
    const { cluster, api, id, each, ran } = await startArray(size, (it) => bad.includes(it));
    await expect(api.retry(id)).rejects.toThrow("still in progress");
    for (let left = 8; left > 0; left--) {
      await cluster.advance(left > 1 ? 150 : 20_000);
      cluster.restartFramework("runs");
    }
    expect(ran).toEqual(each);
    const counts = { FINISHED: size - 2, FAILED: 2 };
    expect(await api.get(id)).toMatchObject({ state: "FAILED", counts, message: FAILURE });
    expect((await api.instances(id, { state: "unsuccessful" })).instances).toMatchObject([
      { number: 2, parameter: "p2", tasks: [{ exitCode: 3 }] },
      { number: size },
    ]);
    bad = [];
    expect((await api.retry(id)).counts).toMatchObject({ WAITING: 2, FAILED: 0 });
    expect(cluster.tasks()[0].info.command?.uris?.at(-1)?.value).toBe("data:;base64,YQ==");
    await cluster.advance(5_000);
    expect(ran.slice(size)).toEqual(["p2", `p${size}`]);
    expect((await api.get(id)).state).toBe("FINISHED");
    await expect(api.retry(id)).rejects.toThrow("nothing to retry");
  },
);

test("an array that is killed, also during its retry, resumes where it stopped", async () => {
  let isBroken = true;
  const { cluster, api, id, each, ran } = await startArray(200, () => isBroken);
  while (ran.length < 100) await cluster.advance(100);
  await api.kill(id);
  await cluster.advance(5_000);
  isBroken = false;
  await api.retry(id);
  await api.kill(id);
  await cluster.advance(5_000);
  cluster.restartFramework("runs");
  expect(await api.get(id)).toMatchObject({ state: "KILLED", counts: { WAITING: 0, RUNNING: 0 } });
  ran.length = 0;
  await api.retry(id);
  await cluster.advance(30_000);
  expect([ran, (await api.get(id)).counts.FINISHED]).toEqual([each, 200]);
});

test("an array of 100,000 stores only what has started, and all of it is forgotten", async () => {
  const { cluster, api } = await startRuns();
  const each = Array.from({ length: 100_000 }, (_, at) => String(at));
  const { id } = await api.create({ command, cpus: 2, each });
  const texts = () => cluster.plane.texts("runs");
  expect([...texts().values("rows/instance")]).toHaveLength(4);
  cluster.tasks()[0].end("TASK_FINISHED");
  cluster.tasks()[0].end("TASK_FAILED", FAILURE);
  await cluster.advance(4_000);
  const { tasks, counts } = await api.get(id);
  expect(tasks.map(({ instance }) => instance)).toEqual([2, 3, 4, 5, 6, 1]);
  expect(counts).toEqual({ WAITING: 99_994, RUNNING: 4, FINISHED: 1, FAILED: 1, KILLED: 0 });
  const last = await api.instances(id, { cursor: "99999" });
  expect(last).toEqual({ started: 6, instances: [expect.objectContaining({ number: 100_000 })] });
  await api.kill(id);
  for (let left = ENDED_MAX.tasks / 1_000; left > 0; left--)
    await api.kill((await api.create({ command, cpus: 99, instances: 1_000 })).id);
  await cluster.advance(1_000);
  await expect(api.get(id)).rejects.toMatchObject({ status: 404 });
  expect(
    texts()
      .spaces()
      .filter((space) => /result|parameters|sweep/.test(space)),
  ).toEqual([]);
});

test("under one token, a role neither locks out another nor evicts its results", async () => {
  const { api } = await startRuns({ agents: 0 });
  const kept = await api.kill((await api.create({ command, role: "lab" })).id);
  const large = { command, role: "bio", instances: 100_000 };
  const ids: string[] = [];
  while (ids.length < shareOf("runTasks") / 1_000) ids.push((await api.create(large)).id);
  await expect(api.create(large)).rejects.toThrow("in the team bio' has 20,000");
  await api.create({ ...large, role: "lab" });
  for (const id of ids) await api.kill(id);
  const tasks = Array.from({ length: 16 }, (_, at) => ({ command: `task${at}` }));
  await api.kill((await api.create({ tasks, role: "bio", instances: 1_000 })).id);
  expect((await api.get(kept.id)).state).toBe("KILLED");
});

test("only those who may kill a run may retry it or see its parameters", async () => {
  const { cluster } = await startRuns({ secure: true, agents: 0 });
  const as = async (kind: "framework" | "viewer", principal: string) => {
    const roles = kind === "viewer" ? undefined : [principal];
    const token = await cluster.token({ kind, principal, roles });
    return (method: string, path: string, body?: object) =>
      cluster.request(method, path, body, { token });
  };
  const [web, other] = [await as("framework", "web"), await as("framework", "other")];
  const viewer = await as("viewer", "viewer");
  const { id } = (await web("POST", "/runs", { command, user: "nobody", each: ["private"] })).json;
  expect((await other("GET", "/runs/queue")).json).toEqual({ runs: [], count: 0 });
  expect((await web("GET", "/runs/queue")).json.runs).toMatchObject([{ id, place: 1 }]);
  const urgent = (await web("POST", "/runs", { command, user: "nobody", priority: 1 })).json.id;
  const own = await web("GET", `/runs/queue?run=${id}`);
  expect(own.json).toMatchObject({ runs: [{ id, place: 2 }], count: 1 });
  expect((await other("GET", `/runs/queue?run=${urgent}`)).json).toEqual({ runs: [], count: 0 });
  await web("POST", `/runs/${id}/kill`);
  const instances = `/runs/${id}/instances`;
  expect((await web("GET", instances)).text).toContain("private");
  expect((await viewer("GET", instances)).json.instances[0]).not.toHaveProperty("parameter");
  expect((await other("GET", instances)).status).toBe(404);
  const statuses: number[] = [];
  for (const send of [other, viewer, web])
    statuses.push((await send("POST", `/runs/${id}/retry`)).status);
  expect(statuses).toEqual([404, 403, 200]);
});
