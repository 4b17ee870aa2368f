/** What forbids a CPU loan, and what ends one. */
import { expect, test } from "vitest";
import { appOf, crowded } from "./crowded.ts";

test.each([
  ["cpus=1", "1"],
  ["cpus=2", "2"],
  ["mem=2047", "1"],
  ["mem=2048", "2"],
])("with the limit %s, the only instance ends as version %s", async (limit, version) => {
  const it = await crowded({ lines: [`quota set shop --limit ${limit}`] });
  await it.deploy(2);
  await it.watch(40);
  expect(it.versions()).toBe(version);
});

test("a migration's loan ends after an hour, even if an outage extends its deadline", async () => {
  const it = await crowded();
  await it.deploy(2, { rimrock: { before: "./hang", deadlineSeconds: 3_600 } });
  await it.cluster.advance("30min");
  it.cluster.master.restart("10min");
  await it.cluster.advance("29min");
  expect(it.running("./hang")).toHaveLength(1);
  await it.cluster.advance("2min");
  expect(it.running("./hang")).toEqual([]);
});

test("a forced update ends the loan between two earlier versions", async () => {
  const it = await crowded({ web: { instances: 2, healthChecks: [] } });
  await it.deploy(2, { rimrock: { proofSeconds: 300 } });
  await it.watch(10);
  expect(it.versions()).toBe("1 1 2");
  await it.deploy(3, { instances: 3, cpus: 2 });
  await it.watch(20);
  expect(it.versions()).toBe("1 1");
  it.expectSettled();
});

test("a failure without a rollback ends the loan of an instance that serves", async () => {
  const it = await crowded({ web: { healthChecks: [] } });
  const rimrock = { proofSeconds: 300, deadlineSeconds: 60, rollBack: false };
  await it.deploy(2, { instances: 2, rimrock });
  expect([(await it.watch(90)).most, it.versions()]).toEqual([2, "1"]);
  it.expectSettled();
});

test.each(["YOUNGEST_FIRST", "OLDEST_FIRST"])(
  "the lender stops first, despite %s",
  async (killSelection) => {
    const it = await crowded({ machines: 3, web: { instances: 3, killSelection } });
    await it.deploy(2);
    await it.cluster.until(() => it.running("./serve 1").length < 3);
    const stopped = it.ran("./serve 1").find(({ state }) => state !== "running");
    expect(stopped.agent).toBe(it.ran("./serve 2")[0].agent);
  },
);

test.each(["cpus=3", "mem=3072"])(
  "two services share the limit %s for their loans",
  async (limit) => {
    const fileOf = (version) => ["api", "web"].map((name) => appOf(version, { name }));
    const it = await crowded({ fileOf, lines: [`quota set shop --limit ${limit}`] });
    await it.deploy(2);
    expect([(await it.watch(80)).most, it.versions()]).toEqual([3, "2 2"]);
  },
);

test.each(["cpus=9", "mem=9216"])("two loans at once stay within the limit %s", async (limit) => {
  const lines = [`quota set shop --limit ${limit}`];
  const it = await crowded({ machines: 4, web: { instances: 8 }, lines });
  await it.deploy(2);
  expect((await it.watch(20)).most).toBe(9);
});

test("a loan takes no memory that another team is guaranteed", async () => {
  const it = await crowded({ lines: ["quota set lab --guarantee mem=24576"] });
  await it.deploy(2);
  await it.watch(40);
  expect([it.versions(), it.running("./train").length]).toEqual(["1", 7]);
});
