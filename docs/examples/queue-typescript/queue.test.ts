// Tests the queue on a whole cluster in this process. See ../../guides/testing.md.
import assert from "node:assert/strict";
import { test } from "node:test";
import { memoryStore } from "rimrock/sdk";
import { everySeed, TestCluster } from "rimrock/testing";
import { type Attempt, type Result, WorkQueue } from "./queue.ts";

const agents = { a1: "cpus:2;mem:1024", a2: "cpus:2;mem:1024" };

function startQueue(cluster: TestCluster, lines: string[]) {
  // The store outlives a restart of the program, as a file would.
  const store = memoryStore<Attempt>();
  return cluster.program("queue", (connection) =>
    new WorkQueue({ ...connection, store, lines, maxAttempts: 3 }).run(),
  );
}

function summary(results: Result[]): string[] {
  return results.map(({ command, outcome, attempt }) => `${command} ${outcome} ${attempt}`);
}

test("no faults: every line runs once", async () => {
  await using cluster = new TestCluster({ agents });
  cluster.tasks(() => ({ exits: 0, after: "1min" }));
  const queue = startQueue(cluster, ["build", "lint"]);
  assert.deepEqual(summary(await cluster.wait(queue.result)), [
    "build succeeded 1",
    "lint succeeded 1",
  ]);
  assert.equal(cluster.ran().length, 2);
});

test("no faults: lines wait for a free CPU, and empty lines are skipped", async () => {
  await using cluster = new TestCluster({ agents });
  cluster.tasks(() => ({ exits: 0, after: "1min" }));
  const queue = startQueue(cluster, ["a", "b", "", "c", "d", "e"]);
  await cluster.advance("30s");
  assert.equal(cluster.ran().length, 4);
  const results = await cluster.wait(queue.result);
  assert.deepEqual(
    results.map(({ line }) => line),
    [1, 2, 4, 5, 6],
  );
});

test("no faults: a failing line is retried until it succeeds or uses up its attempts", async () => {
  await using cluster = new TestCluster({ agents });
  cluster.tasks(({ id }) => ({ exits: id === "line-1-attempt-2" ? 0 : 1, after: "5s" }));
  const queue = startQueue(cluster, ["flaky", "broken"]);
  assert.deepEqual(summary(await cluster.wait(queue.result)), [
    "flaky succeeded 2",
    "broken failed 3",
  ]);
});

test("a launch whose response is lost runs once", async () => {
  await using cluster = new TestCluster({ agents });
  cluster.tasks(() => ({ exits: 0, after: "1min" }));
  const fault = cluster.loseResponse("ACCEPT");
  const queue = startQueue(cluster, ["build"]);
  assert.deepEqual(summary(await cluster.wait(queue.result)), ["build succeeded 1"]);
  assert.equal(cluster.ran().length, 1);
  assert.equal(fault.fired, 1);
});

test("a launch that is lost is repeated, even with only one machine", async () => {
  await using cluster = new TestCluster({ agents: 1 });
  cluster.tasks(() => ({ exits: 0, after: "10s" }));
  cluster.lose("ACCEPT");
  const queue = startQueue(cluster, ["build"]);
  const results = await cluster.wait(queue.result, { within: "1min" });
  assert.deepEqual(summary(results), ["build succeeded 2"]);
  assert.equal(cluster.ran().length, 1);
});

test("a launch that arrives after it was given up does not run beside its replacement", async () => {
  await using cluster = new TestCluster({ agents });
  cluster.tasks(() => ({ exits: 0, after: "5min" }));
  cluster.delay("ACCEPT", "1min");
  const queue = startQueue(cluster, ["build"]);
  assert.deepEqual(summary(await cluster.wait(queue.result)), ["build succeeded 2"]);
  assert.equal(cluster.ran().length, 1);
});

test("a restarted queue keeps its results and its running tasks", async () => {
  await using cluster = new TestCluster({ agents });
  cluster.tasks(({ command }) => ({ exits: 0, after: command }));
  const queue = startQueue(cluster, ["10s", "1min", "10min"]);
  await cluster.advance("30s");
  queue.restart("2min");
  assert.deepEqual(summary(await cluster.wait(queue.result)), [
    "10s succeeded 1",
    "1min succeeded 1",
    "10min succeeded 1",
  ]);
  assert.equal(cluster.ran().length, 3);
});

test("a line waits for a machine that is cut off for 10 minutes", async () => {
  await using cluster = new TestCluster({ agents });
  cluster.tasks(() => ({ exits: 0, after: "1min" }));
  const queue = startQueue(cluster, ["build"]);
  const { agent } = await cluster.until(() => cluster.ran()[0]);
  cluster.agent(agent).cut("10min");
  assert.deepEqual(summary(await cluster.wait(queue.result)), ["build succeeded 1"]);
});

test("a line leaves a machine that stays lost, and is killed there if it returns", async () => {
  await using cluster = new TestCluster({ agents });
  cluster.tasks(() => ({ exits: 0, after: "1h" }));
  const queue = startQueue(cluster, ["build"]);
  const { agent } = await cluster.until(() => cluster.ran()[0]);
  cluster.agent(agent).cut("30min");
  const results = await cluster.wait(queue.result, { within: "2h" });
  assert.deepEqual(summary(results), ["build succeeded 2"]);
  assert.deepEqual(
    cluster.ran().map(({ state }) => state),
    ["killed", "exited"],
  );
});

test("the guarantee holds, whatever breaks", () =>
  everySeed(
    Number(process.env.SEEDS ?? 200),
    async (cluster) => {
      const lines = ["5s", "20s", "40s", "2min", "4min", "broken"];
      cluster.tasks(({ command }) =>
        command === "broken" ? { exits: 1, after: "10s" } : { exits: 0, after: command },
      );
      const queue = startQueue(cluster, lines);
      await cluster.advance("3min");
      await cluster.quiet();
      const results = await cluster.wait(queue.result);
      assert.equal(results.length, lines.length);
      for (const result of results) checkGuarantee(cluster, result);
    },
    { agents, shrinkFor: "10min" },
  ));

/** Compares what the queue reports with what really ran on the machines. */
function checkGuarantee(cluster: TestCluster, { command, outcome, attempt }: Result): void {
  const runs = cluster.ran().filter((task) => task.command === command);
  assert.ok(runs.length <= 3, `"${command}" ran too often`);
  if (outcome === "failed") assert.equal(attempt, 3, `"${command}" was given up early`);
  else assert.equal(runs.at(-1)?.exitCode, 0, `"${command}" did not really succeed`);
  for (const [at, { startedMs }] of runs.entries()) {
    const before = runs[at - 1];
    if (before === undefined) continue;
    assert.ok((before.endedMs ?? Infinity) <= startedMs, `"${command}" ran twice at once`);
    assert.notEqual(before.exitCode, 0, `"${command}" ran again after it succeeded`);
  }
}
