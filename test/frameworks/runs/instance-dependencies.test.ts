import { expect, test } from "vitest";
import { ENDED_MAX } from "../../../worker/frameworks/runs/core/endings.ts";
import { startRuns } from "./cluster.ts";

const WORK = { command: "work", cpus: 0.01, mem: 1 };

async function start() {
  const runs = await startRuns({ agents: 1 });
  const { cluster, api } = runs;
  return {
    ...runs,
    /** A Slurm array has its indexes in a label. */
    array: (instances: number, fields = {}, indexes = undefined) =>
      api.create({ ...WORK, instances, labels: indexes && { "slurm.array": indexes }, ...fields }),
    async end(id: string, number: number, state = "TASK_FINISHED") {
      await cluster.advance(3_000);
      const task = cluster.tasks().find((it) => it.isLive && it.id.startsWith(`${id}.${number}`));
      task.end(state);
    },
    /** One letter for each instance: Waiting, Running, Finished, Killed, or X for a failure. */
    async states(id: string) {
      await cluster.advance(3_000);
      const { instances } = await api.instances(id, { limit: 1_000 });
      return instances.map(({ state }) => (state === "FAILED" ? "X" : state[0])).join("");
    },
  };
}

const each = (run: string, fields = {}) => ({ after: [{ run, corresponding: true, ...fields }] });

test.each([
  ["success", "TASK_FINISHED", "R"],
  ["success", "TASK_FAILED", "K"],
  ["failure", "TASK_FINISHED", "K"],
  ["failure", "TASK_KILLED", "R"],
  ["any", "TASK_FAILED", "R"],
])("a run that waits for an instance's %s, after %s, is %s", async (outcome, ending, expected) => {
  const { api, cluster, array, end, states } = await start();
  for (const size of [3, 101]) {
    const { id } = await array(size, { parallel: 3 });
    const after = [{ run: id, instance: 2, outcome }];
    const early = await api.create({ ...WORK, after });
    await end(id, 1);
    expect(await states(early.id)).toBe("W");
    expect(await api.get(early.id)).toMatchObject({
      why: `Waiting for the end of instance 2 of run ${id}.`,
      after: [id],
      dependencies: after,
    });
    cluster.restartFramework("runs");
    await end(id, 2, ending);
    expect(await states(early.id)).toBe(expected);
    expect(await states((await api.create({ ...WORK, after })).id)).toBe(expected);
  }
});

test("an instance has not failed while it has a retry", async () => {
  const { api, cluster, array, end, states } = await start();
  const { id } = await array(2, { retries: 1 });
  const next = await api.create({ ...WORK, after: [{ run: id, instance: 2 }] });
  await end(id, 2, "TASK_FAILED");
  await cluster.advance(20_000);
  expect(await states(next.id)).toBe("W");
  await end(id, 2);
  expect(await states(next.id)).toBe("R");
});

test("an instance of a large array that is killed before its start has failed", async () => {
  const { api, array, states } = await start();
  const { id } = await array(500, { hold: true });
  const [a, b] = [
    await api.create({ ...WORK, after: [{ run: id, instance: 400 }] }),
    await api.create({ ...WORK, after: [{ run: id, instance: 500, outcome: "failure" }] }),
  ];
  await api.killInstance(id, 400);
  expect([await states(a.id), await states(b.id)]).toEqual(["K", "W"]);
  expect((await api.get(a.id)).message).toContain(`instance 400 of run ${id} did not succeed`);
  await api.kill(id);
  expect(await states(b.id)).toBe("R");
});

test("a dependency on an instance that cannot exist is rejected", async () => {
  const { api, array } = await start();
  const [three, gang] = [await array(3), await array(2, { gang: {} })];
  for (const [after, message] of [
    [[{ run: three.id, instance: 4 }], "has only the instances 1 to 3"],
    [[{ run: three.id, instance: 0 }], "instance"],
    [[{ run: gang.id, instance: 1 }], "is a gang"],
    [Array(11).fill({ run: three.id, corresponding: true }), "at most 10"],
  ]) {
    await expect(api.create({ ...WORK, after })).rejects.toThrow(message);
    await expect(api.plan({ ...WORK, after })).rejects.toThrow(message);
  }
});

test("corresponding instances start and are killed one by one, and can be retried", async () => {
  const { api, cluster, array, end, states } = await start();
  const first = await array(3);
  const second = await array(3, each(first.id));
  const third = await array(3, each(second.id));
  expect(await states(second.id)).toBe("WWW");
  expect((await api.get(second.id)).why).toContain(`corresponding instances of run ${first.id}`);
  await end(first.id, 3);
  await end(first.id, 1, "TASK_FAILED");
  cluster.restartFramework("runs");
  expect([await states(second.id), await states(third.id)]).toEqual(["KWR", "KWW"]);
  for (const [run, number] of [
    [first, 2],
    [second, 2],
    [second, 3],
    [third, 2],
    [third, 3],
  ])
    await end(run.id, number);
  expect(await states(third.id)).toBe("KFF");
  expect(await api.get(second.id)).toMatchObject({
    state: "KILLED",
    message: `Not started, because instance 1 of run ${first.id} did not succeed`,
  });
  await api.retry(first.id);
  await api.retry(second.id);
  expect(await states(second.id)).toBe("WFF");
  await end(first.id, 1);
  expect(await states(second.id)).toBe("RFF");
});

test("Slurm indexes correspond, and without a counterpart the whole run counts", async () => {
  const { array, end, states } = await start();
  const first = await array(3, {}, "0-1,5");
  const second = await array(3, each(first.id), "1,4-5%9");
  const [plain, gang] = [
    await array(1, each(first.id)),
    await array(2, { ...each(first.id), gang: {} }),
  ];
  await end(first.id, 2);
  expect([await states(second.id), await states(plain.id)]).toEqual(["RWW", "W"]);
  await end(first.id, 3);
  expect([await states(second.id), await states(gang.id)]).toEqual(["RWR", "WW"]);
  await end(first.id, 1);
  expect([await states(second.id), await states(plain.id), await states(gang.id)]).toEqual([
    "RRR",
    "R",
    "RR",
  ]);
});

test("an instance waits for all its dependencies, and a waiting one takes no place", async () => {
  const { array, end, states } = await start();
  const [a, b] = [await array(3), await array(3)];
  const { id } = await array(3, { after: [...each(a.id).after, ...each(b.id).after], parallel: 1 });
  for (const [run, number] of [
    [a, 1],
    [a, 3],
    [b, 3],
  ])
    await end(run.id, number);
  expect(await states(id)).toBe("WWR");
  await end(b.id, 1);
  await end(b.id, 2, "TASK_FAILED");
  expect(await states(id)).toBe("WKR");
  await end(id, 3);
  expect(await states(id)).toBe("RKF");
});

test("a large array follows another past its slow and failed instances, and through a retry", async () => {
  const { api, cluster, array, end } = await start();
  const first = await array(1_100, { name: "first", parallel: 50 });
  const second = await array(1_100, { ...each(first.id), parallel: 50 });
  const [succeeded, followed] = [new Set(), []];
  cluster.onLaunch = (task) => {
    const number = Number(/\.(\d+)/.exec(task.id)[1]);
    const isFirstTry = !task.id.includes("_try");
    if (task.id.startsWith(second.id)) followed.push(succeeded.has(number) ? number : "early");
    else if (number === 7) return task.run();
    else if (number % 100 === 0 && isFirstTry) return task.end("TASK_FAILED");
    else succeeded.add(number);
    task.end("TASK_FINISHED");
  };
  for (const task of cluster.tasks()) cluster.onLaunch(task);
  for (let left = 5; left > 0; left--) {
    await cluster.advance(3_000);
    cluster.restartFramework("runs");
  }
  await cluster.advance(120_000);
  expect((await api.get(second.id)).counts).toMatchObject({ WAITING: 1, KILLED: 11 });
  succeeded.add(7);
  await end(first.id, 7);
  await cluster.advance(5_000);
  await api.retry(first.id);
  await api.retry(second.id);
  await cluster.advance(30_000);
  expect((await api.get(second.id)).state).toBe("FINISHED");
  expect(followed.toSorted()).toEqual([...succeeded].toSorted());
}, 60_000);

test("an ended run is kept while another still reads its instances' results", async () => {
  const { api, cluster, array } = await start();
  const first = await array(1_200, { hold: true });
  const second = await array(1_200, { ...each(first.id, { outcome: "any" }), hold: true });
  const { runs } = ENDED_MAX;
  ENDED_MAX.runs = 2;
  try {
    await api.kill(first.id);
    for (let left = 3; left > 0; left--) await api.kill((await array(1, { hold: true })).id);
    await cluster.advance(3_000);
    expect((await api.get(first.id)).state).toBe("KILLED");
    await api.kill(second.id);
  } finally {
    ENDED_MAX.runs = runs;
  }
  await expect(api.get(first.id)).rejects.toThrow("no detached run");
});
