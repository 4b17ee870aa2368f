/**
 * On many agents, which are offered whole, the four properties that hold on one divisible pool do
 * not hold in general: not here, not in Mesos. The smallest case found for each, as a fact: a
 * change that makes one of these tests fail has changed what frameworks may rely on.
 */
import { expect, test } from "vitest";
import { World } from "../../../scenarios/world.ts";
import { after, inHand, offered, say } from "../words.ts";

/** Runs as many tasks of one CPU as all its offers have room for; answers how many. */
function takeAll(world: World, framework: string): number {
  let count = 0;
  for (const offer of inHand(world, framework)) {
    const row = world.host.state.tables.offer.get(world.idOf(offer));
    const cpus = row?.resources.find(({ name }) => name === "cpus");
    const tasks = cpus?.kind === "SCALAR" ? Math.floor(cpus.thousandths / 1_000) : 0;
    const launches = Array.from({ length: tasks }, (_, n) => `launch ${offer}-${n} cpus=1 mem=32`);
    say(world, `accept ${framework} ${offer} ${launches.join(" ")} --refuse=3600`);
    count += tasks;
  }
  return count;
}

/** An agent for tasks of one CPU and 32 MB. */
const agent = (name: string, tasks: number): string =>
  `agent ${name} cpus=${tasks} mem=${32 * tasks}`;

test("sharing incentive: half of the agent for itself would have been one task, and f2 gets none", () => {
  const world = after(World, "framework f1 --roles=a", "framework f2 --roles=b", agent("a1", 2));
  expect([takeAll(world, "f1"), takeAll(world, "f2")]).toEqual([2, 0]);
});

test("envy-freeness: with what f1 was offered f2 would run two tasks more than it does", () => {
  const world = after(World, "framework f1 --roles=a", "framework f2 --roles=b");
  for (const line of [agent("a1", 3), agent("a2", 1)]) say(world, line);
  expect([takeAll(world, "f1"), takeAll(world, "f2")]).toEqual([3, 1]);
});

test("strategy-proofness: a client that says that its task does not fit the small agent gets the large one", () => {
  const honest = after(World, "framework f1 --roles=a", "framework f2 --roles=b", agent("a1", 1));
  const first = takeAll(honest, "f1");
  say(honest, agent("a2", 3));
  expect([first + takeAll(honest, "f1"), takeAll(honest, "f2")]).toEqual([1, 3]);
  const lying = after(World, "framework f1 --roles=a", "framework f2 --roles=b", agent("a1", 1));
  say(lying, `decline f1 ${inHand(lying, "f1")[0]} --refuse=3600`);
  const other = takeAll(lying, "f2");
  say(lying, agent("a2", 3));
  expect([takeAll(lying, "f1"), other + takeAll(lying, "f2")]).toEqual([3, 1]);
});

test("Pareto efficiency: with f1's task on the other agent f2 could run one, and f1 as many as now", () => {
  const world = after(World, "framework f1 --roles=a", "framework f2 --roles=b");
  say(world, "agent a1 cpus=2 mem=64");
  say(world, `accept f1 ${inHand(world, "f1")[0]} launch t1 cpus=1 mem=64 --refuse=3600`);
  say(world, "agent a2 cpus=1 mem=64");
  say(world, "suppress f1");
  for (const offer of inHand(world, "f1")) say(world, `decline f1 ${offer} --refuse=3600`);
  // f2 needs two CPUs on one agent; one is left on each.
  expect([offered(world, "f2", { agent: "a1" }), offered(world, "f2", { agent: "a2" })]).toEqual([
    1, 1,
  ]);
});
