/** Offer filters: what they share, when they end, and what becomes of them with their agents. */
import { expect, test } from "vitest";
import { frameworkInfo } from "../../../worker/core/facts/framework.ts";
import { rehearse, whatIf } from "../../../worker/core/what-if.ts";
import type { AgentId } from "../../../worker/protocol/ids.ts";
import { quantitiesOf } from "../../../worker/resources/quantities.ts";
import { World } from "../../scenarios/world.ts";
import { auditAllocation } from "../../support/audit-allocation.ts";
import { filtersIn } from "../allocator/reference.ts";
import { after, filterCount, inHand, offered, say } from "../allocator/words.ts";

function agents(count: number, shape = "cpus=4 mem=1024"): string[] {
  return Array.from({ length: count }, (_, n) => `agent a${n + 1} ${shape}`);
}

function declineAll(world: World, framework: string, seconds: number): void {
  say(world, `decline ${framework} ${inHand(world, framework).join(",")} --refuse=${seconds}`);
}

/** The filters of f1, each as "agent:cpus", or as "agent:all" if it blocks the agent. */
function filtered(world: World): string[] {
  return filtersIn(world.host.state)
    .filter(({ frameworkId }) => frameworkId === world.frameworkId("f1"))
    .map(({ agentId, resources, blocksAll }) => {
      const { cpus = 0 } = quantitiesOf(resources);
      return `${world.nameOf(agentId)}:${blocksAll ? "all" : cpus / 1_000}`;
    });
}

function slotOf(world: World, agent: string): number {
  return world.host.state.allocation.slotOf(world.idOf(agent) as AgentId);
}

function markGone(world: World, agent: string): void {
  const mark_agent_gone = { agent_id: { value: world.idOf(agent) } };
  say(world, `operator ${JSON.stringify({ type: "MARK_AGENT_GONE", mark_agent_gone })}`);
}

test.each([5, 40, 70])("%i equal agents of one call share one filter, until it ends", (count) => {
  const world = after(World, ...agents(count), "framework f1 --roles=web");
  declineAll(world, "f1", 5);
  const { filters } = world.host.state;
  const client = { frameworkId: world.frameworkId("f1"), role: "web" };
  const all = filters.agentsOf(client).flatMap((agent) => filters.of(client, agent));
  expect([all.length, new Set(all).size]).toEqual([count, 1]);
  say(world, "agent late cpus=1");
  declineAll(world, "f1", 60);
  say(world, "tick 5secs");
  expect(inHand(world, "f1")).toHaveLength(count);
  expect(filtered(world)).toEqual(["late:1"]);
});

test("different amounts of one call share one timer", () => {
  const world = after(World, ...agents(2), ...agents(4, "cpus=2").slice(2), "framework f1");
  declineAll(world, "f1", 60);
  expect(filterCount(world)).toBe(1);
  expect(filtered(world)).toEqual(["a1:4", "a2:4", "a3:2", "a4:2"]);
  say(world, "tick 59999ms");
  expect(inHand(world, "f1")).toEqual([]);
  say(world, "tick 1ms");
  expect(inHand(world, "f1")).toHaveLength(4);
});

test("offers declined one by one within a second share a timer; later ones get another", () => {
  const world = after(World, "tick 10ms", ...agents(4), "framework f1");
  for (const offer of inHand(world, "f1").slice(0, 3)) {
    say(world, `decline f1 ${offer} --refuse=60`);
    say(world, "tick 10ms");
  }
  // They began at different times, but all end with the same second.
  expect([filterCount(world), filtered(world).length]).toEqual([1, 3]);
  say(world, "tick 1000ms");
  declineAll(world, "f1", 60);
  expect([filterCount(world), filtered(world).length]).toEqual([2, 4]);
  say(world, "tick 59959ms");
  expect(inHand(world, "f1")).toEqual([]);
  say(world, "tick 1ms");
  expect(inHand(world, "f1")).toHaveLength(3);
  say(world, "tick 1000ms");
  expect(inHand(world, "f1")).toHaveLength(4);
});

test("refusals of a second that end at different times have their own timers", () => {
  const world = after(World, ...agents(3), "framework f1");
  const [first, second, third] = inHand(world, "f1");
  say(world, `decline f1 ${first} --refuse=60`);
  say(world, `decline f1 ${second} --refuse=61`);
  say(world, `decline f1 ${third} --refuse=5`);
  expect(filterCount(world)).toBe(3);
  say(world, "tick 5000ms");
  expect(inHand(world, "f1")).toHaveLength(1);
});

test("a short refusal ends to the millisecond, a long one with a full second", () => {
  const world = after(World, "tick 1ms", ...agents(2), "framework f1");
  const [first, second] = inHand(world, "f1");
  say(world, `decline f1 ${first} --refuse=10`);
  say(world, `decline f1 ${second} --refuse=11`);
  say(world, "tick 9999ms");
  expect(inHand(world, "f1")).toEqual([]);
  say(world, "tick 1ms");
  expect(inHand(world, "f1")).toHaveLength(1);
  say(world, "tick 1998ms");
  expect(inHand(world, "f1")).toHaveLength(1);
  say(world, "tick 1ms");
  expect(inHand(world, "f1")).toHaveLength(2);
});

test("one call for two roles filters each role separately", () => {
  const world = after(World, "framework f1 --roles=a,b", ...agents(2));
  declineAll(world, "f1", 3_600);
  expect([...world.host.state.filters.countByRole().values()]).toEqual([1, 1]);
  declineAll(world, "f1", 3_600);
  expect(filtered(world)).toHaveLength(4);
  expect(offered(world, "f1")).toBe(0);
  say(world, "revive f1 a");
  expect([offered(world, "f1", { role: "a" }), offered(world, "f1", { role: "b" })]).toEqual([
    8, 0,
  ]);
});

test("refusing more of an agent replaces its filter, and leaves those of other agents", () => {
  const world = after(World, "framework busy --roles=b", ...agents(3));
  say(world, `accept busy o1 launch t cpus=1 mem=32 --refuse=3600`);
  declineAll(world, "busy", 3_600);
  for (const line of ["suppress busy", "framework f1"]) say(world, line);
  declineAll(world, "f1", 3_600);
  const holder = [...world.host.state.tables.task.values()][0]?.agentId ?? "";
  const agent = world.nameOf(holder);
  expect(filtered(world)).toHaveLength(3);
  say(world, "tick 2000ms");
  say(world, `update ${agent} busy t TASK_FINISHED`);
  expect(offered(world, "f1", { agent })).toBe(4);
  declineAll(world, "f1", 3_600);
  expect(filtered(world)).toEqual(["a1:4", "a2:4", "a3:4"]);
});

test("two offers of one agent that one call declines block it, and both amounts are refused", () => {
  const world = after(World, "framework f1", "agent a1 cpus=4 mem=1024");
  say(world, "accept f1 o1 launch t cpus=1 mem=512 --refuse=0");
  say(world, "tick 1000ms");
  say(world, "update a1 f1 t TASK_FINISHED");
  expect(inHand(world, "f1")).toHaveLength(2);
  declineAll(world, "f1", 60);
  expect(filtered(world)).toEqual(["a1:3", "a1:all", "a1:1"]);
  say(world, "tick 1000ms");
  // Together they are more than either that was refused.
  expect(offered(world, "f1")).toBe(4);
});

test("a new agent inherits no filter with the slot of a removed agent", () => {
  const world = after(World, ...agents(3), "framework f1");
  declineAll(world, "f1", 3_600);
  const slot = slotOf(world, "a2");
  markGone(world, "a2");
  expect(filtered(world)).toEqual(["a1:4", "a3:4"]);
  say(world, "agent a4 cpus=4 mem=1024");
  expect(slotOf(world, "a4")).toBe(slot);
  expect(offered(world, "f1", { agent: "a4" })).toBe(4);
});

test("an agent that comes back with other attributes is offered again, and it alone", () => {
  const world = after(World, ...agents(2), "framework f1");
  declineAll(world, "f1", 3_600);
  say(world, "agent a1 cpus=4 mem=1024");
  expect(inHand(world, "f1")).toEqual([]);
  say(world, "agent a1 cpus=4 mem=1024 --attributes=rack:r9");
  expect([offered(world, "f1", { agent: "a1" }), offered(world, "f1")]).toEqual([4, 4]);
  expect(filtered(world)).toEqual(["a2:4"]);
});

test("a filter and its timer go with the last of its agents", () => {
  const world = after(World, ...agents(2), "framework f1");
  declineAll(world, "f1", 3_600);
  say(world, "agent a1 cpus=4 mem=1024 --attributes=rack:r9");
  expect(filterCount(world)).toBe(1);
  markGone(world, "a2");
  expect([filterCount(world), world.host.state.filters.nextExpiryMs()]).toEqual([0, undefined]);
});

test("a decline stores nothing, so its offers come once more after a restart", () => {
  const world = after(World, ...agents(3), "framework f1 --failover=3600");
  const stored = structuredClone(world.host.disk.rows());
  declineAll(world, "f1", 3_600);
  expect(world.host.disk.rows()).toEqual(stored);
  world.host.evict();
  say(world, "framework f1 --failover=3600");
  expect([world.host.state.tables.framework.size, offered(world, "f1")]).toEqual([1, 12]);
  declineAll(world, "f1", 3_600);
  say(world, "tick 30secs");
  expect(inHand(world, "f1")).toEqual([]);
});

test("what-if of a DECLINE, and of a REVIVE, leaves refusals as they were", () => {
  const world = after(World, "framework busy --roles=b", ...agents(2));
  say(world, `accept busy o1 launch t cpus=1 mem=32 --refuse=3600`);
  for (const line of ["suppress busy", "framework f1"]) say(world, line);
  declineAll(world, "f1", 3_600);
  say(world, "tick 2000ms");
  say(world, `update ${world.nameOf(holderOf(world))} busy t TASK_FINISHED`);
  const { state, nowMs } = world.host;
  const picture = (): unknown => [filtersIn(state), filterCount(world)];
  const before = picture();
  const framework = state.tables.framework.get(world.frameworkId("f1"));
  const streamId =
    framework?.connection.state === "CONNECTED" ? framework.connection.streamId : undefined;
  if (streamId === undefined) throw new Error("f1 is connected");
  const framework_id = { value: world.frameworkId("f1") };
  const offer_ids = state.index.offersOfFramework(framework_id.value).map(({ id: value }) => ({
    value,
  }));
  for (const call of [
    { type: "DECLINE", framework_id, decline: { offer_ids, filters: { refuse_seconds: 9_999 } } },
    { type: "REVIVE", framework_id, revive: {} },
  ] as const) {
    const input = { type: "SCHEDULER_CALL", streamId, call } as const;
    const changed = whatIf(state, { turn: 99, nowMs, seed: 5, principal: {}, input }, picture);
    expect(changed).not.toEqual(before);
    expect(picture()).toEqual(before);
  }
});

function holderOf(world: World): string {
  return [...world.host.state.tables.task.values()][0]?.agentId ?? "";
}

test("what-if restores the filters of agents that it removes, and those that expire in it", () => {
  const world = after(World, "agent a1 cpus=1", "agent a2 cpus=2", "agent a3 cpus=3");
  say(world, "framework f1");
  declineAll(world, "f1", 5);
  const { state, nowMs } = world.host;
  rehearse(state, { turn: 99, nowMs: nowMs + 5_000, seed: 5, principal: {} }, (play) => {
    for (const name of ["a1", "a2"]) {
      const mark_agent_gone = { agent_id: { value: world.idOf(name) } };
      play({ type: "OPERATOR_CALL", call: { type: "MARK_AGENT_GONE", mark_agent_gone } });
    }
    expect(filtered(world)).toEqual([]);
  });
  expect(filtered(world)).toEqual(["a1:1", "a2:2", "a3:3"]);
  expect(auditAllocation(state)).toEqual([]);
  say(world, "tick 5secs");
  expect(offered(world, "f1")).toBe(6);
});

test("a framework that leaves a role loses its filters there, and keeps the others", () => {
  const world = after(World, "framework f1 --roles=a,b", ...agents(1));
  declineAll(world, "f1", 3_600);
  declineAll(world, "f1", 3_600);
  const [info] = world.host.state.tables.framework.rows().map((row) => frameworkInfo(row));
  const framework_info = { ...info, roles: ["a"] };
  const call = { type: "UPDATE_FRAMEWORK", update_framework: { framework_info } };
  say(world, `scheduler f1 ${JSON.stringify(call)}`);
  expect([...world.host.state.filters.countByRole()]).toEqual([["a", 1]]);
  expect(inHand(world, "f1")).toEqual([]);
});
