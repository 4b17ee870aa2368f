import { describe, expect, test } from "vitest";
import { sample } from "../../support/repetitions.ts";
import { KINDS, numberOf, startWork } from "./work.ts";

describe.each(sample(2, KINDS))("%s", (kind) => {
  test.each([
    [undefined, "never", 13],
    [20, "never", 30],
    [20, "15s", 25],
  ])(
    "with a grace period of %s, a task that stops after %s runs %i s",
    async (grace, stops, seconds) => {
      const fields = { timeLimitSeconds: 10, taskKillGracePeriodSeconds: grace };
      const { cluster, starts, show } = await startWork(kind, fields, () => ({ stops }));
      await cluster.advance("70s");
      const [{ startedMs, endedMs = 0 }] = starts();
      expect(Math.round((endedMs - startedMs) / 1_000)).toBe(seconds);
      expect(await show()).toContain("Exceeded the time limit of 10 s");
    },
  );

  test("a drain waits until the work has finished", async () => {
    const { cluster, starts } = await startWork(kind, {}, () => ({ after: "30s" }));
    await cluster.cli(`agent drain ${starts()[0].agent} --timeout 40s`);
    expect(starts()).toMatchObject([{ exitCode: 0 }]);
  });

  test("retries wait 10 s, and then 20 s", async () => {
    const { cluster, starts } = await startWork(kind, { retries: 2 }, () => ({ exits: 1 }));
    await cluster.advance("60s");
    const times = starts().map(({ startedMs }) => startedMs - starts()[0].startedMs);
    expect(times.map((ms) => 5 * Math.floor(ms / 5_000))).toEqual([0, 10, 30]);
  });
});

test("a run says when its next attempt starts, and why the earlier ones ended", async () => {
  const fields = { retries: 1, backoff: { seconds: "1h" } };
  const { cluster, show } = await startWork("run", fields, () => ({ exits: 3 }));
  expect(await show()).toMatch(/retry at 2026-01-01T01:00:.*earlier attempts.*with status 3/is);
  expect(await cluster.cli("runs kill work")).toContain("KILLED");
});

test.each(["run", "gang"] as const)("a preempted %s says when, and for whom", async (kind) => {
  const { cluster, show, preempt } = await startWork(kind);
  await preempt();
  await cluster.advance("20s");
  for (const text of [await show(), await cluster.cli("runs queue --json")])
    expect(text).toMatch(/ended at 2026\S+: Preempted .* \(run urgent-\w+\)/);
});

test.each([
  ["run", 20, "runs retry work"],
  ["array", 110, "runs retry work"],
  ["job array", 20, "job retry work --failed"],
] as const)(
  "a %s of %i stops after too many failures, and '%s' does the rest",
  async (kind, instances, retry) => {
    let broken = [2, 4, 5];
    const fields = { instances, parallel: 1, maxFailedInstances: 2 };
    const { cluster, show } = await startWork(kind, fields, (task) => ({
      exits: Number(broken.includes(numberOf(task))),
    }));
    await cluster.advance("60s");
    expect(cluster.ran().map(numberOf)).toEqual([1, 2, 3, 4, 5]);
    expect(await show()).toContain("Stopped after 3 instances failed");
    for (broken of [[4], []]) {
      await cluster.cli(retry);
      await cluster.advance("5min");
    }
    const rest = Array.from({ length: instances - 3 }, (_, at) => at + 4);
    expect(cluster.ran().slice(5).map(numberOf)).toEqual([2, ...rest, 4]);
    expect(await show()).toMatch(/state +FINISHED|1 succeeded/);
  },
);

test("job retry --failed is refused after the instances have changed", async () => {
  const { cluster } = await startWork("job", { each: ["x", "y"] }, (task) => ({
    exits: numberOf(task) - 1,
  }));
  await cluster.apply({ kind: "job", name: "work", command: "work", each: ["y", "x"] });
  await expect(cluster.cli("job retry work --failed")).rejects.toThrow("has changed since");
});

test("runs kill --instance stops a running or pending instance for good", async () => {
  const { cluster } = await startWork("run", { instances: 4, parallel: 2, retries: 1 });
  for (const number of [3, 1, 1]) await cluster.cli(`runs kill work --instance ${number}`);
  await cluster.advance("30s");
  const states = cluster.ran().map((task) => `${numberOf(task)} ${task.state}`);
  expect(states.sort()).toEqual(["1 killed", "2 running", "4 running"]);
});

test.each([
  ["run", "only the instances 1 to 1"],
  ["gang", "members stop together"],
] as const)("runs kill --instance 2 is refused for a %s", async (kind, message) => {
  const { cluster } = await startWork(kind);
  await expect(cluster.cli("runs kill work --instance 2")).rejects.toThrow(message);
});
