import { expect, test } from "vitest";
import { hostedSettings, type MasterSettings } from "../../../worker/core/state/settings.ts";
import { World } from "../../scenarios/world.ts";
import { filterCount, inHand, say } from "../allocator/words.ts";

const AGENTS = 6;

function cluster(settings: Partial<MasterSettings> = hostedSettings): World {
  const world = new World({ ...settings, agentPing: { timeoutMs: 900_000, maxTimeouts: 100 } });
  for (let n = 1; n <= AGENTS; n++) say(world, `agent a${n} cpus=2 mem=128`);
  say(world, "framework f1 --roles=web --failover=60");
  return world;
}

/** Answers each offer singly for so long. Returns the agents that were offered every 5 s. */
function idle(world: World, seconds: number, answer = "decline f1 OFFER"): string[][] {
  const offered: string[][] = [];
  for (let at = 0; at < seconds; at += 5) {
    const offers = world.host.state.index.offersOfFramework(world.frameworkId("f1"));
    offered.push(offers.map(({ agentId }) => world.nameOf(agentId)));
    for (const { id } of offers) say(world, answer.replace("OFFER", world.nameOf(id)));
    say(world, "tick 5secs");
  }
  return offered;
}

/** The seconds at which all agents were offered. */
function rounds(offered: readonly string[][]): number[] {
  return offered.flatMap((agents, at) => (agents.length === AGENTS ? [at * 5] : []));
}

test("without backoff, every agent returns at the pace that the framework asks for", () => {
  expect(rounds(idle(cluster({}), 30))).toEqual([0, 5, 10, 15, 20, 25]);
});

test.each(["decline f1 OFFER", "accept f1 OFFER"])("pauses double up to the cap: %s", (answer) => {
  const offered = idle(cluster({ maxOfferBackoffMs: 30_000 }), 135, answer);
  expect(rounds(offered)).toEqual([0, 5, 10, 20, 40, 70, 100, 130]);
});

test("agents take turns to return at the framework's own pace", () => {
  const between = idle(cluster(), 80).slice(9);
  expect(between.map((agents) => agents.length)).toEqual([1, 1, 1, 1, 1, 1, 1]);
  expect(new Set(between.flat()).size).toBe(AGENTS);
});

test("the backoff never shortens or exceeds a refuse_seconds above the cap", () => {
  const offered = idle(cluster({ maxOfferBackoffMs: 20_000 }), 95, "decline f1 OFFER --refuse=30");
  expect(rounds(offered)).toEqual([0, 30, 60, 90]);
  expect(offered.flat()).toHaveLength(4 * AGENTS);
});

/** In the round from 40 s to 80 s, with one agent on offer. The framework runs t1. */
function backedOff(): World {
  const world = cluster();
  say(world, "accept f1 o1 launch t1 cpus=1 mem=64");
  idle(world, 50);
  expect(inHand(world, "f1")).toHaveLength(1);
  return world;
}

function agentOf(world: World, offer: string): string {
  return world.nameOf(world.host.state.tables.offer.get(world.idOf(offer))?.agentId ?? "");
}

const agentsOffered = (world: World): number =>
  new Set(inHand(world, "f1").map((offer) => agentOf(world, offer))).size;

const taskAgent = (world: World): string => world.runs.get("f1/t1")?.agent ?? "";

test.each<[string, (world: World) => readonly string[]]>([
  ["REVIVE", () => ["revive f1"]],
  ["a new subscription", () => ["framework f1"]],
  ["a subscription after a cut", () => ["stall f1", "framework f1"]],
  ["a change of roles", () => ["framework f1 --roles=web,batch"]],
  ["the end of a task", (world) => [`update ${taskAgent(world)} f1 t1 TASK_FAILED`]],
  [
    "a launch",
    (world) => [`accept f1 ${inHand(world, "f1")} launch t2 cpus=0.1 mem=32`, "tick 5secs"],
  ],
])("%s brings all agents back, and the pauses start short again", (_, lines) => {
  const world = backedOff();
  for (const line of lines(world)) say(world, line);
  expect(agentsOffered(world)).toBe(AGENTS);
  expect(idle(world, 10).map((agents) => new Set(agents).size)).toEqual([AGENTS, AGENTS]);
});

test("a task that merely starts running does not end the backoff", () => {
  const world = backedOff();
  say(world, `update ${taskAgent(world)} f1 t1 TASK_RUNNING`);
  expect(agentsOffered(world)).toBe(1);
});

test("an agent on which more becomes free returns at once, and then after the usual pause", () => {
  const world = cluster();
  say(world, "framework f2 --roles=batch");
  const agent = agentOf(world, "o1");
  say(world, "decline f1 o1");
  say(world, `accept f2 ${inHand(world, "f2")} launch t1 cpus=1 mem=64`);
  say(world, "suppress f2");
  idle(world, 45);
  for (const offer of inHand(world, "f1")) say(world, `decline f1 ${offer}`);
  say(world, "teardown f2");
  expect(idle(world, 10).map((agents) => agents.includes(agent))).toEqual([true, true]);
});

test("other frameworks get what one framework is not offered", () => {
  const world = backedOff();
  say(world, "framework f2 --roles=batch");
  expect(inHand(world, "f2")).toHaveLength(AGENTS - 1);
});

test("why names the backoff, its end and its variable", () => {
  const text = say(backedOff(), "why framework=f1 --help").join(" ").replace(/\s+/g, " ");
  expect(text).toContain("the master is backing off; not offered again for up to 30 s");
  expect(text).toContain("RIMROCK_MAX_OFFER_BACKOFF");
});

test("all agents of a round share one timer, and none outlives the framework", () => {
  const world = backedOff();
  expect(filterCount(world)).toBe(1);
  say(world, "teardown f1");
  expect(filterCount(world)).toBe(0);
  expect(world.host.state.declineStreaks.byFramework.size).toBe(0);
});
