import { expect, test } from "vitest";
import { fullCluster } from "./full-cluster.ts";

/** A task of the queue ends every few seconds, so the queue seldom has a claim. */
async function beside(kind, role, fields = {}) {
  let launches = 0;
  const behave = ({ command }) =>
    command === "queue" ? { after: `${11 + (launches++ % 7)}s`, exits: 0 } : undefined;
  const site = await fullCluster([], { queue: "none", agents: ["a"], behave });
  const { cluster } = site;
  const input = JSON.stringify({ name: "s", command: "spare", role, cpus: 1, spare: true });
  await cluster.cli(kind === "job" ? "job create -" : "runs submit -", { input });
  if (kind === "job") await cluster.cli("job run s");
  await cluster.advance("2s");
  const queue = { command: "queue", role: "prod", cpus: 1, instances: 200, ...fields };
  const { id } = await cluster.wait(cluster.operator.runs.create(queue));
  await cluster.advance("2min");
  return { ...site, id };
}

test.each([
  ["run", "lab"],
  ["run", "prod"],
  ["job", "lab"],
  ["job", "prod"],
])("a spare %s in %s leaves freed room to the queue that has evicted it", async (kind, role) => {
  const { cluster, count, id } = await beside(kind, role);
  const attempts = cluster.ran().filter(({ command }) => command === "spare");
  expect(attempts.map(({ state }) => state)).toEqual(["killed"]);
  await cluster.wait(cluster.operator.runs.kill(id));
  await cluster.advance("5s");
  expect(count("spare")).toBe(1);
});

test("evicted spare work takes the room that the queue declines", async () => {
  const constraints = [["hostname", "IS", "a"]];
  const { cluster, count } = await beside("run", "lab", { constraints });
  cluster.addAgent("b", "cpus:4;mem:8192");
  await cluster.advance("10s");
  expect(count("spare", "b")).toBe(1);
});

test("evicted spare work takes the room that a limit keeps from the queue", async () => {
  const { cluster, count } = await beside("run", "lab");
  await cluster.cli("quota set prod --force --limit cpus=3");
  await cluster.advance("25s");
  expect(count("spare")).toBe(1);
});
