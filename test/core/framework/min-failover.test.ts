import { expect, test } from "vitest";
import { hostedSettings, type MasterSettings } from "../../../worker/core/state/settings.ts";
import { World } from "../../scenarios/world.ts";
import { say } from "../allocator/words.ts";

/** A framework with one task, whose stream has just ended. */
function cut(failover: number, settings: Partial<MasterSettings>, how = "close"): World {
  const world = new World(settings);
  say(world, `framework f1 --failover=${failover}`);
  say(world, "agent a1 cpus=1 mem=64");
  say(world, "accept f1 o1 launch t1 cpus=1 mem=64");
  say(world, `${how} f1`);
  return world;
}

const tasks = (world: World): number => world.host.state.tables.task.size;

test.each([
  { failover: 0, settings: hostedSettings, how: "close", seconds: 120 },
  { failover: 30, settings: hostedSettings, how: "close", seconds: 120 },
  { failover: 300, settings: hostedSettings, how: "close", seconds: 300 },
  { failover: 30, settings: {}, how: "close", seconds: 30 },
  { failover: 0, settings: { minFailoverTimeoutMs: 900_000 }, how: "stall", seconds: 900 },
])("with failover_timeout $failover, tasks outlive a $how by $seconds s", (given) => {
  const world = cut(given.failover, given.settings, given.how);
  say(world, `tick ${given.seconds * 1_000 - 1}ms`);
  expect(tasks(world)).toBe(1);
  say(world, "tick 1ms");
  expect(tasks(world)).toBe(0);
});

test("without a minimum, a framework without a failover timeout is removed at once", () => {
  expect(tasks(cut(0, {}))).toBe(0);
});

test("TEARDOWN does not wait for the minimum", () => {
  expect(tasks(cut(0, hostedSettings, "teardown"))).toBe(0);
});

test("a framework without a failover timeout resubscribes and keeps its task", () => {
  const world = cut(0, hostedSettings);
  expect(say(world, "why framework=f1").join(" ")).toContain("removed in 2 min");
  say(world, "tick 119secs");
  expect(say(world, "framework f1")).toContain("f1 DISCONNECTED -> CONNECTED");
  say(world, "tick 10secs");
  expect(tasks(world)).toBe(1);
});

test("the minimum starts again after the master was down, but only once", () => {
  const world = cut(0, hostedSettings);
  world.host.nowMs += 150_000;
  world.host.evict();
  say(world, "tick 100secs");
  world.host.evict();
  say(world, "tick 19secs");
  expect(tasks(world)).toBe(1);
  say(world, "tick 1secs");
  expect(tasks(world)).toBe(0);
});

test("the minimum starts again after a long outage", () => {
  const world = cut(0, hostedSettings);
  world.host.nowMs += 3_600_000;
  world.host.evict();
  say(world, "tick 119secs");
  expect(tasks(world)).toBe(1);
});
