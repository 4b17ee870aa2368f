/** What forbids a CPU loan, and what ends one. */
import { expect, test } from "vitest";
import { crowded } from "./crowded.ts";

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
