/** `TestCluster`'s virtual time beside real promises, real I/O and mistakes in tests. */
import { readFile } from "node:fs/promises";
import { type AddressInfo, connect, createServer } from "node:net";
import { setTimeout as realSleep } from "node:timers/promises";
import { afterEach, expect, test, vi } from "vitest";
import { TestCluster } from "../../agent/testing/index.ts";
import { Operator } from "../../worker/sdk/index.ts";
import { Launcher } from "./launcher.ts";

afterEach(() => void vi.useRealTimers());

const elapsedMs = ({ connection }: TestCluster) => connection.clock.now() - Date.UTC(2026, 0);
const sleep = ({ connection }: TestCluster, ms: number) =>
  new Promise<void>((resolve) => connection.clock.after(ms, resolve));

/** Uses WebCrypto, the built-in frameworks, a scheduler, and faults of agents and master. */
async function story(seed: number, beforeLaunch?: () => Promise<unknown>): Promise<string[]> {
  const cluster = new TestCluster({ agents: 2, seed });
  const { secrets, services } = new Operator(cluster.connection);
  const app = new Launcher(cluster, "t1", "t2");
  if (beforeLaunch) app.beforeLaunch = beforeLaunch;
  await Promise.all(["a", "b", "c"].map((name) => secrets.set(name, { value: Buffer.from(name) })));
  await cluster.apply({
    id: "/web",
    cmd: "serve",
    instances: 2,
    env: { KEY: { secret: "key" } },
    secrets: { key: { source: "b" } },
  });
  await cluster.until(
    async () => (await services.list()).count === 1 && cluster.ran().length === 4,
  );
  cluster.agent("a1").kill("5s");
  cluster.master.restart("2s");
  await cluster.advance("20s");
  await cluster.close();
  return cluster.trace();
}

test("a seed gives one trace, also beside other clusters and with real I/O between calls", async () => {
  const alone = await story(7);
  const [again, other, slow] = await Promise.all([
    story(7),
    story(8),
    story(7, () => readFile(new URL(import.meta.url))),
  ]);
  expect(again).toEqual(alone);
  expect(slow).toEqual(alone);
  expect(other).not.toEqual(alone);
});

test("advance lets exactly its time pass, and until stops when its condition holds", async () => {
  const cluster = new TestCluster();
  await cluster.advance("1h30m");
  expect(elapsedMs(cluster)).toBe(5_400_000);
  let value: string | undefined;
  cluster.connection.clock.after(1_234, () => {
    value = "done";
  });
  expect(await cluster.until(() => value, { within: "1234ms" })).toBe("done");
  expect(await cluster.until(async () => value)).toBe("done");
  expect(elapsedMs(cluster)).toBe(5_401_234);
});

test("wait returns or throws the promise's result, and waits may overlap and nest", async () => {
  const cluster = new TestCluster();
  const seen = await Promise.all([
    cluster.wait(sleep(cluster, 500)).then(() => elapsedMs(cluster)),
    cluster.advance("2s").then(() => elapsedMs(cluster)),
  ]);
  expect(seen).toEqual([500, 2_000]);
  await expect(cluster.wait(Promise.reject(new Error("mine")))).rejects.toThrow("mine");
  await cluster.until(() => cluster.advance("1s").then(() => elapsedMs(cluster) >= 4_000));
  await cluster.until(() => sleep(cluster, 60_000).then(() => true));
  expect(elapsedMs(cluster)).toBeGreaterThanOrEqual(64_000);
});

test("a wait that runs out of time fails at its limit, which is 15 minutes by default", async () => {
  const cluster = new TestCluster();
  await expect(cluster.until(() => false)).rejects.toThrow(/within 15 min.*\(\) => false.*Agents/s);
  expect(elapsedMs(cluster)).toBe(900_000);
  await expect(cluster.wait(sleep(cluster, 1_001), { within: "1s" })).rejects.toThrow("within 1 s");
  const late = () => sleep(cluster, 5_000).then(() => true);
  await expect(cluster.until(late, { within: "1s" })).rejects.toThrow("within 1 s");
});

test("calls outside any wait end, and take no virtual time", async () => {
  const cluster = new TestCluster({ agents: 2 });
  const { get_agents } = await new Operator(cluster.connection).ask({ type: "GET_AGENTS" });
  expect([get_agents?.agents?.length, elapsedMs(cluster)]).toEqual([2, 0]);
  const app = new Launcher(cluster, "t1");
  await cluster.until(app.has("t1", "TASK_RUNNING"));
  const beforeMs = elapsedMs(cluster);
  await app.scheduler.kill("t1");
  expect(elapsedMs(cluster)).toBe(beforeMs);
  await cluster.until(app.has("t1", "TASK_KILLED"));
});

test("a call outside any wait gets the time that it needs to outlast a restart of the master", async () => {
  const cluster = new TestCluster();
  const app = new Launcher(cluster, "t1");
  await cluster.until(app.has("t1", "TASK_RUNNING"));
  cluster.master.restart("3s");
  await cluster.advance("1s");
  await app.scheduler.kill("t1");
  expect(app.subscriptions).toBe(2);
  await cluster.until(app.has("t1", "TASK_KILLED"));
});

test("virtual time stands still while the test's code awaits a real timer", async () => {
  const cluster = new TestCluster();
  await cluster.wait(realSleep(30), { within: "1s" });
  const app = new Launcher(cluster, "t1");
  app.beforeLaunch = () => realSleep(10);
  await cluster.until(app.has("t1", "TASK_RUNNING"), { within: "5s" });
});

test("a wait outlasts a reply on a real socket", async () => {
  const server = createServer((socket) =>
    socket.on("data", () => setTimeout(() => socket.end("!"), 20).unref()),
  );
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const socket = connect((server.address() as AddressInfo).port, "127.0.0.1");
  const cluster = new TestCluster();
  const app = new Launcher(cluster, "t1");
  app.beforeLaunch = () => new Promise((resolve) => socket.once("data", resolve).write("?"));
  await cluster.until(app.has("t1", "TASK_RUNNING"), { within: "10s" }).finally(() => {
    socket.destroy();
    server.close();
  });
});

test("it works under fake timers", async () => {
  vi.useFakeTimers();
  const faked = await story(7);
  vi.useRealTimers();
  expect(faked).toEqual(await story(7));
});

test("an exception in a callback of the test fails the wait, once", async () => {
  const cluster = new TestCluster();
  const error = new Error("mine");
  const raise = (): never => {
    throw error;
  };
  await expect(cluster.until(raise)).rejects.toBe(error);
  await expect(cluster.until(async () => raise())).rejects.toBe(error);
  for (const callback of [raise, async () => raise()]) {
    cluster.connection.clock.after(10, callback);
    await expect(cluster.advance("1s")).rejects.toBe(error);
  }
  cluster.tasks(raise);
  const app = new Launcher(cluster, "t1");
  await expect(cluster.until(app.has("t1", "TASK_RUNNING"))).rejects.toBe(error);
  await cluster.until(app.has("t1", "TASK_RUNNING"));
});

test("an exception that no wait has thrown fails close", async () => {
  const cluster = new TestCluster();
  await new Promise<void>((resolve) =>
    cluster.connection.clock.after(0, () => {
      resolve();
      throw new Error("mine");
    }),
  );
  await expect(cluster.close()).rejects.toThrow("mine");
  await cluster.close();
});

test("a loop that lets no virtual time pass is reported", async () => {
  const cluster = new TestCluster({ agents: 0 });
  const again = (): unknown => cluster.connection.clock.after(0, again);
  again();
  await expect(cluster.advance("1s")).rejects.toThrow("Busy loop");
});

test("close ends waits and calls, and keeps the records", async () => {
  const cluster = new TestCluster();
  await cluster.until(new Launcher(cluster, "t1").has("t1", "TASK_RUNNING"));
  const waiting = expect(cluster.until(() => false)).rejects.toThrow("is closed");
  await cluster[Symbol.asyncDispose]();
  await waiting;
  await expect(cluster.advance("1s")).rejects.toThrow("is closed");
  await expect(new Operator(cluster.connection).whoami()).rejects.toThrow("is closed");
  expect(() => cluster.agent("a1").crash()).toThrow("is closed");
  expect(cluster.ran()).toHaveLength(1);
});

test("a cluster that is left open holds nothing that keeps the process alive", async () => {
  const count = () =>
    process.getActiveResourcesInfo().filter((it) => /Timeout|Immediate/.test(it)).length;
  vi.useFakeTimers();
  const cluster = new TestCluster();
  await cluster.until(new Launcher(cluster, "t1").has("t1", "TASK_RUNNING"));
  expect(vi.getTimerCount()).toBe(0);
  vi.useRealTimers();
  const nowMs = elapsedMs(cluster);
  // The test runner and the poll have timers of their own.
  await expect.poll(count).toBeLessThanOrEqual(1);
  expect(elapsedMs(cluster)).toBe(nowMs);
});
