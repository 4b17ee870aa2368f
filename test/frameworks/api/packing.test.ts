import { expect, test } from "vitest";
import type { ScriptedCluster } from "../support/cluster.ts";
import { app, openShell } from "./shell.ts";

const PACKED = { cpus: 2, rimrock: { placement: "pack", drainSeconds: 0 } };

/** The number of tasks on each agent that has some, most first. */
function loads(cluster: ScriptedCluster): readonly number[] {
  return cluster.agents
    .map((agent) => cluster.tasks().filter((task) => task.agent === agent).length)
    .filter((count) => count > 0)
    .sort((a, b) => b - a);
}

test("a packed service fills one machine after another, and scaling in empties them", async () => {
  const { cluster, deploy } = await openShell({ agents: 4 });
  const seen: (readonly number[])[] = [];
  for (const instances of [1, 2, 3, 6, 9, 7, 4]) {
    expect((await deploy(app("/web", { ...PACKED, instances }))).code).toBe(0);
    await cluster.advance(5_000);
    seen.push(loads(cluster));
  }
  expect(seen).toEqual([[1], [2], [3], [4, 2], [4, 4, 1], [4, 3], [4]]);
});

test("packed services that are deployed in quick succession share a machine", async () => {
  const { cluster, deploy } = await openShell({ agents: 4 });
  for (const id of ["/a", "/b", "/c", "/d"]) await deploy(app(id, PACKED));
  await cluster.advance(5_000);
  expect(loads(cluster)).toEqual([4]);
});

test.each([
  [{ constraints: [["rack", "GROUP_BY"]] }, "with the constraint rack:GROUP_BY, which spreads"],
  [{ constraints: [["hostname", "UNIQUE"]] }, "limit packing with MAX_PER"],
  [{ rimrock: { placement: "pack", everyAgent: true } }, "for a service on every agent"],
  [{ rimrock: { placement: "tight" } }, "spread"],
])("a service with %j cannot be packed", async (fields, message) => {
  const { deploy } = await openShell({ agents: 1 });
  const { code, err } = await deploy(app("/web", { ...PACKED, ...fields }));
  expect([code, err]).toEqual([1, expect.stringContaining(message)]);
});
