/** `TestCluster`'s virtual time beside real promises, real I/O and mistakes in tests. */
import { type AddressInfo, connect, createServer } from "node:net";
import { setTimeout as realSleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { TestCluster } from "../../agent/testing/index.ts";
import { Operator } from "../../worker/sdk/index.ts";
import { Launcher } from "./launcher.ts";

const elapsedMs = ({ connection }: TestCluster) => connection.clock.now() - Date.UTC(2026, 0);
const sleep = ({ connection }: TestCluster, ms: number) =>
  new Promise<void>((resolve) => connection.clock.after(ms, resolve));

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
  await expect(
    cluster.until(() => cluster.operator.whoami().then(() => false), { within: "1s" }),
  ).rejects.toThrow();
  expect(elapsedMs(cluster)).toBe(902_000);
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

test("an older real timer that ends meanwhile is not mistaken for the awaited one", async () => {
  setTimeout(() => {}, 5);
  const cluster = new TestCluster({ agents: 0 });
  await cluster.wait(realSleep(60), { within: "1s" });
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
