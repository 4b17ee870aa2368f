/** Deployments on a full cluster that meet drains, dead machines and priorities. */
import { expect, test } from "vitest";
import { crowded } from "./crowded.ts";

const PREEMPTIBLE = ["role preemptible ml=30s"];
const agentOf = (it) => it.cluster.agent(it.running("./serve")[0].agent);

test.each([
  ["while the successor starts", "35s"],
  ["before the rollback", "5min"],
  ["with the rollback", "10min"],
])("a pending scale-up gains nothing from a drain that ends %s", async (_, deadline) => {
  const it = await crowded({ machines: 3, lines: PREEMPTIBLE });
  await it.deploy(1, { instances: 4 });
  await it.cluster.wait(agentOf(it).drain({ deadline }));
  await it.cluster.advance("13min");
  expect(it.ran("./serve").map(({ state }) => state)).toEqual(["killed", "running"]);
});

test("an instance that restarts during a drain is not the successor of another", async () => {
  const it = await crowded({ web: { instances: 2, backoffSeconds: 20 } });
  it.cluster.task(it.running("./serve")[0].id).exit(1);
  await it.cluster.advance("1s");
  expect(it.versions()).toBe("1");
  await it.cluster.wait(agentOf(it).drain({ deadline: "10min" }));
  await it.cluster.advance("2min");
  expect(it.versions()).toBe("1 1");
});
