/** Kept resources, as any framework can use them. Agents have 4 cpus. */

import { expect, test } from "vitest";
import { consumptionOf } from "../../../worker/core/facts/role.ts";
import { keptFor } from "../../../worker/core/facts/task.ts";
import { movesLevels } from "../../../worker/durable/records/usage/levels.ts";
import { builtInPrincipal } from "../../../worker/protocol/access/built-in-principal.ts";
import { sample } from "../../support/repetitions.ts";
import { cpusIn, Market } from "./market.ts";

const claims = [{ id: "c", role: "web", resources: { cpus: 2 } }];
const keep = [{ id: "c", role: "web" }];
const everyAgent = { every_agent: [{ id: "d", role: "web", resources: { cpus: 1 } }] };

/** "web" fills a1 with two tasks, and "batch" wants whatever they leave. */
function full(terms = {}): Market {
  const market = new Market(1, ["web"]);
  const work = { cpus: 2, terms: { keep_for: "c", ...terms } };
  market.launch(market.offers("web")[0], [work, work]);
  market.subscribe("batch");
  return market;
}

const crash = (market: Market) => market.finish(market.tasksOn("a1")[0], "TASK_FAILED");
const keptCpus = ({ host }: Market) =>
  host.state.tables.kept.rows().reduce((sum, it) => sum + cpusIn(it), 0);
const offeredCpus = (market: Market, name: string) =>
  market.offers(name).reduce((sum, it) => sum + cpusIn(it), 0);

test("a failed task's resources are kept, count toward quota, and go to its claim", () => {
  const market = full();
  crash(market);
  market.request("web", { keep });
  market.say("tick 10min");
  expect([keptCpus(market), offeredCpus(market, "batch")]).toEqual([2, 0]);
  expect(consumptionOf(market.host.state, "web", { offers: "NOT_COUNTED" }).cpus).toBe(4_000);
  expect(market.say("why framework=batch")).toMatch(/kept for c in the team 'web'/);
  market.request("web", { keep, claims });
  expect(market.delivered("web")).toMatchObject([{ delivery: { claimId: "c", isKept: true } }]);
  market.launch(market.delivered("web")[0], [{ cpus: 2 }]);
  expect(market.host.state.tables.kept.size).toBe(0);
});

test.each<[string, (market: Market) => unknown]>([
  ["5 s pass without a REQUEST", (market) => market.say("tick 5s")],
  ["a REQUEST omits them", (market) => market.request("web", {})],
  ["their role's limit is lowered", (market) => market.quota("web", "limits", 2)],
])("kept resources are released when %s", (_, release) => {
  const market = full();
  crash(market);
  expect(keptCpus(market)).toBe(2);
  release(market);
  expect([keptCpus(market), offeredCpus(market, "batch")]).toEqual([0, 2]);
});

test("kept resources end with their framework", () => {
  const market = full();
  crash(market);
  market.request("web", { keep, ...everyAgent });
  market.say("teardown web");
  const { tables } = market.host.state;
  expect([tables.kept.size, tables.keep.size, tables.everyAgent.size]).toEqual([0, 0, 0]);
});

test("no more is kept than is asked for, nor more than the tasks had", () => {
  const market = full();
  crash(market);
  market.request("web", { keep: [{ ...keep[0], resources: { cpus: 9 } }] });
  expect(keptCpus(market)).toBe(2);
  market.request("web", { keep: [{ ...keep[0], resources: { cpus: 0.5 } }] });
  expect([keptCpus(market), offeredCpus(market, "batch")]).toEqual([0.5, 1.5]);
});

test.each(
  sample(1, [
    ["a disconnected framework", "15min", (market: Market) => market.say("close web")],
    ["a connected framework", "24h", () => {}],
  ]),
)("%s keeps resources for %s at most", (_, bound, act) => {
  const market = full();
  crash(market);
  market.request("web", { keep });
  act(market);
  market.say("tick 14min");
  expect(keptCpus(market)).toBe(2);
  market.say(`tick ${bound}`);
  expect(keptCpus(market)).toBe(0);
});

test("resources are kept until the end is acknowledged, and through a restart", () => {
  const market = full();
  market.say("update a1 web t1 TASK_FAILED");
  market.request("web", {});
  market.say("tick 1min");
  market.say("evict");
  for (const name of ["batch", "web"]) market.subscribe(name);
  expect([keptCpus(market), offeredCpus(market, "batch")]).toEqual([2, 0]);
});

test("a declined delivery is kept again, also if a restart has ended it", () => {
  const market = full();
  crash(market);
  market.request("web", { keep, claims });
  market.decline(market.delivered("web")[0]);
  expect([keptCpus(market), offeredCpus(market, "batch")]).toEqual([2, 0]);
  market.say("tick 1s");
  expect(market.delivered("web")).toHaveLength(1);
  market.say("evict");
  market.subscribe("batch");
  expect([keptCpus(market), offeredCpus(market, "batch")]).toEqual([2, 0]);
});

test("other tasks on a delivery use it up, so that it is not kept a second time", () => {
  const market = full();
  crash(market);
  market.request("web", { keep, claims });
  market.finish(market.tasksOn("a1")[0]);
  market.launch(market.delivered("web")[0], [{ cpus: 2 }]);
  expect([keptCpus(market), offeredCpus(market, "batch")]).toEqual([0, 2]);
});

test.each([
  [{}, 0],
  [{ keep_if_finished: true }, 2],
])("a task with %j that finishes keeps %d cpus", (terms, cpus) => {
  const market = full(terms);
  market.finish(market.tasksOn("a1")[0]);
  expect(keptCpus(market)).toBe(cpus);
});

test.each([
  ["a time limit, which a claim or a backfill offer counts on", { limitSeconds: 10 }, {}],
  ["spare", {}, { spare: true }],
])("a task cannot have both keep_for and %s", (_, work, terms) => {
  const market = new Market(1, ["web"]);
  const task = { cpus: 1, ...work, terms: { keep_for: "c", ...terms } };
  expect(market.launch(market.offers("web")[0], [task])).toMatch(/TASK_ERROR.*conflicts with/s);
});

test("the charts of usage do not count kept resources as allocated", () => {
  const market = full();
  crash(market);
  const [after] = market.host.state.tables.kept.rows();
  expect(movesLevels({ table: "kept", key: "", before: undefined, after })).toBe(false);
});

test("a service's task that release 0.2.0 has launched is kept under its budget's name", () => {
  const keptAs = (principal: string) =>
    keptFor(
      { framework: new Map([["f", { principal }]]) },
      { frameworkId: "f", state: "TASK_FAILED", terms: { endless: true, budget: "/web" } },
    );
  expect([builtInPrincipal("marathon"), "ann"].map(keptAs)).toEqual(["service:/web", undefined]);
});

test("nothing is set aside on an unreachable agent", () => {
  const market = full();
  market.say("silent a1");
  market.request("web", { keep });
  expect([market.host.state.tables.kept.size, keptCpus(market)]).toEqual([2, 0]);
});

test.each(["limits", "guarantees"] as const)(
  "%s are kept for the tasks of a gone agent",
  (part) => {
    const market = full();
    market.quota("web", part, 4);
    market.say("silent a1");
    market.request("web", { keep });
    const mark_agent_gone = { agent_id: { value: market.idOf("a1") } };
    market.say(`operator ${JSON.stringify({ type: "MARK_AGENT_GONE", mark_agent_gone })}`);
    market.say("evict");
    market.subscribe("web");
    market.say("agent a2 cpus=4");
    expect(offeredCpus(market, "web")).toBe(0);
    market.request("web", { keep, claims });
    expect(market.offers("web").map(cpusIn)).toEqual([2]);
    market.launch(market.delivered("web")[0], [{ cpus: 2, terms: { keep_for: "c" } }]);
    expect([market.host.state.tables.kept.size, offeredCpus(market, "web")]).toEqual([1, 0]);
    market.request("web", {});
    market.say("tick 6s");
    market.say("tick 1s");
    expect(offeredCpus(market, "web")).toBe(2);
  },
);

test("a new agent offers room to every_agent first, and only the rest to others", () => {
  const market = full();
  market.request("web", everyAgent);
  market.say("agent a2 cpus=4");
  expect(market.delivered("web").map(cpusIn)).toEqual([1]);
  expect(offeredCpus(market, "batch")).toBe(3);
  market.decline(market.delivered("web")[0]);
  market.say("tick 5s");
  expect(keptCpus(market)).toBe(0);
});

test("a tenant's every_agent is rejected", () => {
  const market = full();
  const { state } = market.host;
  const [{ id: streamId }] = state.index.streamsOfFramework(market.frameworkId("web"));
  const framework_id = { value: market.frameworkId("web") };
  const call = { type: "REQUEST", framework_id, request: { rimrock: everyAgent } } as const;
  const input = { type: "SCHEDULER_CALL", streamId, call } as const;
  const { effects } = market.host.apply(input, { kind: "framework", roles: ["web"] });
  expect(JSON.stringify(effects)).toContain("needs an operator's credentials");
  expect(state.tables.everyAgent.size).toBe(0);
});

test.each([
  [{ keep: [{ id: "c", role: "batch" }] }, "not one of the framework's roles"],
  [{ keep: [...keep, ...keep] }, "keep id"],
  [{ keep: [{ ...keep[0], resources: { cpus: -1 } }] }, "asks for -1 cpus"],
  [{ every_agent: [{ ...claims[0], count: 2 }] }, "describes one instance"],
  [{ every_agent: Array.from({ length: 65 }, (_, at) => ({ ...claims[0], id: `d${at}` })) }, "64"],
])("the REQUEST %# is rejected", (request, message) => {
  expect(full().request("web", request)).toContain(message);
});
