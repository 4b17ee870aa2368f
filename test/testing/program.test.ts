import { expect, test } from "vitest";
import { everySeed, TestCluster, type TestConnection } from "../../agent/testing/index.ts";
import { sleep } from "../../worker/sdk/clock.ts";
import { Scheduler } from "../../worker/sdk/index.ts";

test("a killed program never wakes again, and its successor starts after the downtime", async () => {
  await using cluster = new TestCluster();
  const startMs = cluster.connection.clock.now();
  const seen: string[] = [];
  const program = cluster.program("app", async ({ clock }) => {
    seen.push(`starts at ${clock.now() - startMs}`);
    await sleep(clock, 10_000);
    seen.push(`ends at ${clock.now() - startMs}`);
    return "done";
  });
  await cluster.advance("4s");
  program.restart("2s");
  program.restart("3s");
  expect(await cluster.wait(program.result)).toBe("done");
  program.restart();
  await cluster.advance("1min");
  expect(seen).toEqual(["starts at 0", "starts at 7000", "ends at 17000"]);
});

test("the master sees a killed scheduler disconnect, and the scheduler sees nothing", async () => {
  await using cluster = new TestCluster();
  const seen: string[] = [];
  const program = cluster.program("app", async (connection) => {
    const framework = { user: "", name: "app", failover_timeout: 600 };
    for await (const { type } of new Scheduler({ ...connection, framework }).subscribe())
      seen.push(type);
  });
  await cluster.until(() => seen.includes("OFFERS"));
  const before = [...seen];
  program.restart("10min");
  await cluster.advance("1min");
  const { get_frameworks } = await cluster.operator.ask({ type: "GET_FRAMEWORKS" });
  expect(get_frameworks?.frameworks).toMatchObject([{ connected: false }]);
  expect(seen).toEqual(before);
});

test("a program's error fails the wait, and bad arguments are rejected", async () => {
  await using cluster = new TestCluster();
  const program = cluster.program("app", () => Promise.reject(new Error("a bug")));
  await expect(cluster.wait(program.result)).rejects.toThrow("a bug");
  expect(() => program.restart("soon")).toThrow("restart()");
  expect(() => cluster.program("app", async () => {})).toThrow("already defined");
  // @ts-expect-error A promise cannot be started again.
  expect(() => cluster.program("other", Promise.resolve())).toThrow("an async function");
});

test("everySeed restarts a program", async () => {
  const startsOnce = async (cluster: TestCluster): Promise<void> => {
    let starts = 0;
    cluster.program("app", ({ clock }: TestConnection) => sleep(clock, ++starts * 3_600_000));
    await cluster.advance("3min");
    expect(starts).toBe(1);
  };
  await expect(everySeed(5, startsOnce, { agents: 0, faults: ["defined"] })).rejects.toThrow(
    'cluster.inject("restart app")',
  );
});
