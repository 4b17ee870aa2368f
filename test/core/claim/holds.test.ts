/** Claims, one rule at a time. Agents have 4 cpus. */
import { expect, test } from "vitest";
import { blockingTasks } from "../../../worker/core/claim/standing.ts";
import { ClaimView } from "../../../worker/core/records/claim.ts";
import { whatIf } from "../../../worker/core/what-if.ts";
import type * as sharing from "../../../worker/protocol/rimrock/sharing.ts";
import { cpusIn, Market, type Work } from "./market.ts";

const GANG = { count: 2, per_agent: 1, together: true };
const HALVES = [{ cpus: 2 }, { cpus: 2 }];

function busy(...works: readonly (readonly Work[])[]): Market {
  const market = new Market(works.length, ["batch"]);
  market.occupy(...works);
  for (const name of ["lab", "bio"]) market.subscribe(name);
  return market;
}

test.each<[Partial<sharing.Claim>, string]>([
  [{ role: "bio" }, "not one of the framework's roles"],
  [{ id: "" }, "1 to 512 characters"],
  [{ count: 0 }, "has count 0"],
  [{ lenders: ["task"] }, "only services can use"],
  [{ reclaims: true }, "only services can use"],
  [{ per_agent: 0 }, "has per_agent 0"],
  [{ resources: {} }, "asks for no resources"],
  [{ resources: { cpus: -1 } }, "asks for -1 cpus"],
  [{ resources: { cpus: Number.NaN } }, "asks for NaN cpus"],
  [{ backfill_seconds: -1 }, "has backfill_seconds -1"],
  [{ limit_seconds: 0 }, "has limit_seconds 0"],
  [{ ...GANG, count: 1_001 }, "a gang may use at most 1,000"],
  [{ agents: ["x"], avoided_agents: ["x"] }, "in both agents and avoided_agents"],
  [{ abilities: ["flying"] }, "unknown ability 'flying'"],
  [{ constraints: { groups: [] } }, "invalid constraints"],
])("the claim %j is rejected, and the earlier list stays", (claim, message) => {
  const market = busy(HALVES);
  market.claim("lab", { id: "old" });
  expect(market.claim("lab", claim)).toContain(message);
  expect(market.standing("lab").claim.id).toBe("old");
});

test("claims and budgets survive a restart, and end with their framework", () => {
  const market = busy(HALVES);
  const claims = [{ id: "c", role: "lab", resources: { cpus: 4 } }];
  market.request("lab", { claims, budgets: [{ key: "web", keep: 2 }] });
  market.claim("bio");
  market.finish(market.tasksOn("a1")[0]);
  market.say("evict");
  expect([market.held("lab"), market.held("bio")]).toEqual(["a1:2", ""]);
  expect(market.host.state.tables.budget.rows()).toMatchObject([{ key: "web", keep: 2 }]);
  market.subscribe("lab");
  market.say("teardown lab");
  expect(market.host.state.tables.budget.size).toBe(0);
  expect(market.standings()).toHaveLength(1);
  expect(market.held("bio")).toBe("a1:2");
});

test("freed room is held, explained by why, and delivered with ports despite a filter", () => {
  const market = new Market(1, ["lab"]);
  market.decline(market.offers("lab")[0], 3_600);
  market.subscribe("batch");
  market.occupy(HALVES);
  market.claim("lab");
  market.finish(market.tasksOn("a1")[0]);
  expect(market.held("lab")).toBe("a1:2");
  expect(blockingTasks(market.host.state, market.standing("lab"))).toEqual(market.tasksOn("a1"));
  expect(market.offers("batch")).toEqual([]);
  expect(market.say("why framework=batch")).toMatch(/held for \S+ in the team 'lab'/);
  market.finish(market.tasksOn("a1")[0]);
  expect(market.offers("lab")).toMatchObject([
    { delivery: { claimId: "c" }, resources: [{ thousandths: 4_000 }, { name: "ports" }] },
  ]);
});

test("a claim takes its room back from offers, and is delivered beyond the offer cap", () => {
  const market = new Market(3, ["batch", "lab"], { maxOffersPerFramework: 1 });
  market.claim("lab", { ...GANG, count: 3 });
  expect(market.offers("batch")).toEqual([]);
  expect(market.offers("lab").map(({ delivery }) => delivery?.offers)).toEqual([3, 3, 3]);
});

test("of two gangs that need the same agents, the second holds only after the first", () => {
  const market = busy([{ cpus: 4 }], [{ cpus: 4 }]);
  for (const name of ["lab", "bio"]) market.claim(name, GANG);
  market.finish(market.tasksOn("a1")[0]);
  expect([market.held("lab"), market.held("bio")]).toEqual(["a1:4 a2:0", ""]);
  expect(market.standing("bio").status).toMatchObject({ obstacle: { type: "NO_ROOM" } });
  expect(market.delivered("lab")).toEqual([]);
  market.finish(market.tasksOn("a2")[0]);
  for (const offer of market.delivered("lab")) market.launch(offer, [{ cpus: 4 }]);
  expect(market.standing("lab").status.state).toBe("DELIVERED");
  expect(market.held("bio")).toBe("a1:0 a2:0");
});

test("a claim that can never fit blocks nobody, and holds once an agent fits", () => {
  const market = busy(HALVES);
  const claims = [8, 4].map((cpus) => ({ id: `${cpus}`, role: "lab", resources: { cpus } }));
  market.request("lab", { claims });
  expect(market.standings().map(({ claim, status }) => [claim.id, status])).toEqual([
    ["4", { state: "HOLDING" }],
    ["8", { state: "NEVER_FITS", obstacle: { type: "TOO_LARGE", agents: 1, instances: 0 } }],
  ]);
  market.say("agent big cpus=8");
  market.say("tick 1s");
  // The first claim's delivery has raised the role's share above that of "bio".
  market.decline(market.offers("bio")[0]);
  expect([market.standing("lab").claim.id, market.held("lab")]).toEqual(["8", "big:4"]);
});

test("a hold moves to an agent that is free sooner, and waits for no endless task", () => {
  const market = busy([{ cpus: 1, endless: true }], [{ cpus: 4 }], HALVES);
  market.claim("lab");
  expect(market.held("lab")).toBe("a2:0");
  for (const task of market.tasksOn("a3")) market.finish(task);
  expect(market.delivered("lab").map((it) => market.nameOf(it.agentId))).toEqual(["a3"]);
});

test("instances that are not a gang are delivered one by one, and not claimed twice", () => {
  const market = busy(HALVES);
  market.claim("lab", { count: 2, resources: { cpus: 2 } });
  market.finish(market.tasksOn("a1")[0]);
  market.launch(market.delivered("lab")[0], [{ cpus: 2 }]);
  expect(market.standing("lab").holds).toMatchObject([{ instances: 1 }]);
  market.claim("lab", { count: 1, resources: { cpus: 2 } });
  expect(market.standing("lab").holds).toMatchObject([{ instances: 1 }]);
});

test.each(["a decline", "silence"])("%s sends a claim to the back", (answer) => {
  const market = busy([{ cpus: 4 }]);
  for (const name of ["lab", "bio"]) market.claim(name);
  market.finish(market.tasksOn("a1")[0]);
  market.say("tick 29s");
  if (answer === "silence") market.say("tick 1s");
  else market.decline(market.delivered("lab")[0]);
  expect(market.delivered("bio")).toHaveLength(1);
  expect(market.standing("lab").place).toBe(2);
});

test("a framework's second claim queues behind the other frameworks' first", () => {
  const market = busy(HALVES);
  const claims = ["1", "2"].map((id) => ({ id, role: "lab", resources: { cpus: 4 } }));
  market.request("lab", { claims });
  market.claim("bio");
  market.request("lab", { claims: claims.slice(1) });
  expect(market.standings().map(({ claim }) => claim.role)).toEqual(["bio", "lab"]);
});

test("a claim within its guarantee goes first, and takes over the held room", () => {
  const market = busy(HALVES);
  market.claim("lab");
  market.finish(market.tasksOn("a1")[0]);
  market.quota("bio", "guarantees", 4);
  market.claim("bio");
  expect([market.held("bio"), market.held("lab")]).toEqual(["a1:2", ""]);
});

test("a limit covers holds: they grow as the role's own tasks end, and never beyond it", () => {
  const market = new Market(2, ["batch"]);
  market.occupy(HALVES);
  market.quota("batch", "limits", 4);
  market.claim("batch");
  expect(market.held("batch")).toBe("a2:0");
  market.finish(market.tasksOn("a1")[0]);
  expect([market.held("batch"), market.offers("batch")]).toEqual(["a2:2", []]);
  market.quota("batch", "limits", 3);
  expect(market.standing("batch")).toMatchObject({ holds: [], status: { state: "NEVER_FITS" } });
});

test("room that is reserved for another role is never held", () => {
  const market = new Market(0, ["lab", "bio"]);
  market.say("agent a1 cpus=2 cpus(bio)=2");
  for (const name of ["lab", "bio"]) market.claim(name);
  expect(market.standing("lab").status.state).toBe("NEVER_FITS");
  expect(market.delivered("bio").map(cpusIn)).toEqual([4]);
});

test("a gang that loses an agent gives up its other offers, and keeps its place", () => {
  const market = busy([], [], [{ cpus: 4 }]);
  for (const name of ["lab", "bio"]) market.claim(name, GANG);
  market.say("silent a1");
  expect(market.delivered("lab")).toEqual([]);
  expect([market.held("lab"), market.held("bio")]).toEqual(["a2:4 a3:0", ""]);
});

test("a hold leaves an agent whose maintenance comes near", () => {
  const market = busy([{ cpus: 4 }], HALVES);
  market.claim("lab", { limit_seconds: 600 });
  const unavailability = { start: { nanoseconds: (market.host.nowMs + 700_000) * 1e6 } };
  const windows = [{ machine_ids: [{ hostname: "a1", ip: "10.0.0.1" }], unavailability }];
  const call = {
    type: "UPDATE_MAINTENANCE_SCHEDULE",
    update_maintenance_schedule: { schedule: { windows } },
  };
  market.say(`operator ${JSON.stringify(call)}`);
  expect(market.held("lab")).toBe("a1:0");
  market.say("tick 2m");
  expect(market.held("lab")).toBe("a2:0");
});

test("holds end 30 s after a disconnect, and at once when the role is suppressed", () => {
  const market = busy(HALVES);
  market.claim("lab");
  market.say("close lab");
  market.say("tick 29s");
  expect(market.held("lab")).toBe("a1:0");
  market.say("tick 1s");
  expect(market.standing("lab").status).toEqual({ state: "PAUSED", cause: "DISCONNECTED" });
  market.subscribe("lab");
  expect(market.held("lab")).toBe("a1:0");
  market.say("suppress lab");
  expect(market.standing("lab").status).toEqual({ state: "PAUSED", cause: "SUPPRESSED" });
});

test("after an hour without progress a claim plans around its blocker", () => {
  const market = busy([{ cpus: 4 }], HALVES);
  market.claim("lab");
  market.say("teardown bio");
  market.say("tick 59m");
  expect(market.held("lab")).toBe("a1:0");
  market.say("tick 1m");
  expect(market.held("lab")).toBe("a2:0");
});

test("a what-if leaves the planner as it was", () => {
  const market = busy(HALVES);
  market.claim("lab");
  const { state, nowMs } = market.host;
  const before = [state.claims.copy(), state.tables.hold.rows()];
  const { id, streamId } = market.frameworks.get("batch") ?? {};
  const call = { type: "TEARDOWN", framework_id: { value: id ?? "" } } as const;
  const input = { type: "SCHEDULER_CALL", streamId, call } as const;
  const stamped = { turn: 1, nowMs, seed: 1, principal: {}, input };
  expect(whatIf(state, stamped, () => market.delivered("lab").length)).toBe(1);
  expect([state.claims, state.tables.hold.rows()]).toEqual(before);
});

test("the task that decides the start is listed first, however many end before it", () => {
  const brief = Array.from({ length: 32 }, () => ({ cpus: 0.125, limitSeconds: 60 }));
  const market = busy(brief, [{ cpus: 4, limitSeconds: 600 }]);
  market.claim("lab", GANG);
  const { state, nowMs } = market.host;
  const listed = new ClaimView(state, undefined).details(market.standing("lab"), nowMs);
  expect(listed.blocker_count).toBe(33);
  expect(listed.blockers[0]).toMatchObject({ hostname: "a2", ends: listed.expected_start });
});

function lending(limitSeconds: number | undefined): Market {
  const market = busy([{ cpus: 4 }], [{ cpus: 4, limitSeconds }]);
  market.claim("lab", GANG);
  market.request("bio", { backfill_roles: ["bio"] });
  market.finish(market.tasksOn("a1")[0]);
  return market;
}

test("held room is lent until the expected start, only to frameworks that ask", () => {
  const market = lending(100);
  const untilMs = market.host.nowMs + 100_000;
  expect(market.standing("lab").expectedStartMs).toBe(untilMs);
  expect(market.host.state.tables.offer.rows()).toEqual(market.offers("bio"));
  expect(market.offers("bio")).toMatchObject([{ untilMs }]);
  market.launch(market.offers("bio")[0], [{ cpus: 3, limitSeconds: 100 }]);
  expect(market.held("lab")).toBe("a1:1 a2:0");
  expect(market.standing("lab").expectedStartMs).toBe(untilMs);
});

test.each([101, undefined])("a backfill task with the time limit %s is dropped", (limitSeconds) => {
  const market = lending(100);
  const events = market.launch(market.offers("bio")[0], [{ cpus: 1, limitSeconds }]);
  expect(events).toContain("are needed in 100 s");
  expect(market.held("lab")).toBe("a1:4 a2:0");
});

test("nothing is lent while a blocker has no time limit", () => {
  expect(lending(undefined).offers("bio")).toEqual([]);
});

test("a backfill offer is rescinded when the blocker ends early", () => {
  const market = lending(100);
  market.finish(market.tasksOn("a2")[0]);
  expect(market.offers("bio")).toEqual([]);
  expect(market.delivered("lab")).toHaveLength(2);
});

test("an agent's room is not lent if a later claim there might need it sooner", () => {
  const market = busy([{ cpus: 4 }], [{ cpus: 4, limitSeconds: 100 }], [{ cpus: 4 }]);
  for (const [name, other] of Object.entries({ lab: "a2", bio: "a3" })) {
    const agents = ["a1", other].map((agent) => market.idOf(agent));
    market.claim(name, { ...GANG, resources: { cpus: 2 }, agents });
  }
  market.request("batch", { backfill_roles: ["batch"] });
  market.finish(market.tasksOn("a1")[0]);
  expect([market.held("lab"), market.held("bio")]).toEqual(["a1:2 a2:0", "a1:2 a3:0"]);
});

test.each([
  [{ ports: [70_000] }, "has the port 70000"],
  [{ ports: [80, 80] }, "at most once"],
  [{ ports: [80], per_agent: 2 }, "omit per_agent"],
  [{ ports: Array(65).fill(0) }, "more than 64 ports"],
])("a claim with invalid ports is rejected: %#", (claim, message) => {
  expect(new Market(1, ["lab"]).claim("lab", claim)).toContain(message);
});
