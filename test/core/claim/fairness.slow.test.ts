/** One team's claims must not keep the cluster, or the planner, from the others. */
import { expect, test } from "vitest";
import { claimReason } from "../../../worker/core/records/claim-reason.ts";
import { Market } from "./market.ts";

const TINY = [{ cpus: 1 }];
const WHOLE = [{ cpus: 4 }];
const GANG = { count: 2, per_agent: 1, together: true };

/** The gang of "lab" waits for a tiny task without a time limit on a1. */
function stalling(): Market {
  const market = new Market(2, ["batch"]);
  market.occupy(TINY);
  market.subscribe("lab");
  market.claim("lab", GANG);
  return market;
}

test("a stalled claim releases its holds, goes to the back, and says why", () => {
  const market = stalling();
  market.subscribe("bio");
  market.claim("bio");
  market.say("tick 59m");
  expect([market.held("lab"), market.held("bio")]).toEqual(["a1:3 a2:4", ""]);
  market.say("tick 1m");
  expect(market.delivered("bio")).toHaveLength(1);
  const standing = market.standing("lab");
  expect(standing).toMatchObject({ place: 2, holds: [], status: { state: "PAUSED" } });
  expect(claimReason(standing, { nowMs: market.host.nowMs, blockers: 0, victims: 0 })).toMatch(
    /no time limit.*holds resources again in 60 min/,
  );
});

test("each stall pauses a claim twice as long", () => {
  const market = stalling();
  const hours = Array.from({ length: 9 }, () => {
    market.say("tick 60m");
    return market.held("lab") === "" ? "-" : "H";
  });
  expect(hours.join("")).toBe("-H--H----");
});

test("a paused claim starts as soon as its blocker ends", () => {
  const market = stalling();
  market.say("tick 61m");
  expect(market.held("lab")).toBe("");
  market.finish(market.tasksOn("a1")[0]);
  expect(market.delivered("lab")).toHaveLength(2);
});

test("a claim cannot keep its holds by alternating between blockers", () => {
  const market = new Market(3, ["batch"]);
  market.occupy(TINY, TINY);
  market.subscribe("lab");
  market.claim("lab", GANG);
  market.say("tick 60m");
  expect(market.held("lab")).toBe("a2:3 a3:4");
  market.say("tick 60m");
  expect(market.held("lab")).toBe("");
});

test("a stalled claim that keeps nothing idle keeps its place", () => {
  const market = new Market(1, ["batch"]);
  market.occupy(WHOLE);
  market.subscribe("lab");
  market.claim("lab");
  market.say("tick 180m");
  expect(market.held("lab")).toBe("a1:0");
});

/** The framework "many" claims these cpus on a1 once in each role. */
function flood(market: Market, roles: readonly string[], cpus: number): void {
  market.say(`framework many --roles=${roles.join(",")} --failover=100000`);
  const agents = [market.idOf("a1")];
  const claims = roles.map((role, at) => ({ id: `${at}`, role, resources: { cpus }, agents }));
  market.request("many", { claims });
}

function rolesOf(prefix: string, length: number): string[] {
  return Array.from({ length }, (_, at) => `${prefix}${at}`);
}

test("a team may have all 16 plans, but only while no other team needs one", () => {
  const market = new Market(2, ["batch"]);
  market.occupy(WHOLE, WHOLE);
  flood(market, rolesOf("team/", 20), 0.1);
  // So many plans on one agent take the budget of more than one turn.
  market.say("tick 1ms");
  const holders = () => market.standings().filter(({ holds }) => holds.length > 0);
  expect(holders()).toHaveLength(16);
  market.subscribe("lab");
  market.claim("lab");
  expect(holders().map(({ claim }) => claim.role)).toEqual([...rolesOf("team/", 15), "lab"]);
  market.request("lab", {});
  expect(holders()).toHaveLength(16);
});

test.each(["team/", "team"])("70 claims without room in the roles %s* block nobody", (prefix) => {
  const market = new Market(2, ["batch"]);
  market.occupy([{ cpus: 4, endless: true }], WHOLE);
  flood(market, rolesOf(prefix, 70), 4);
  market.subscribe("lab");
  market.claim("lab");
  expect(market.held("lab")).toBe("a2:0");
});

test.each([
  [14 * 24, "a1:3 a2:4"],
  [14 * 24 + 2, ""],
])("after an hour behind a task with a limit of %i hours, a claim holds %j", (hours, held) => {
  const market = new Market(2, ["batch"]);
  market.occupy([{ cpus: 1, limitSeconds: hours * 3_600 }]);
  market.subscribe("lab");
  market.claim("lab", GANG);
  market.say("tick 61m");
  expect(market.held("lab")).toBe(held);
  market.finish(market.tasksOn("a1")[0]);
  expect(market.delivered("lab")).toHaveLength(2);
});

/** How many seconds pass until a new claim of "lab" is offered. */
function secondsUntilOffered(market: Market, id: string): number {
  market.claim("lab", { id });
  let seconds = 0;
  for (; market.delivered("lab").length === 0 && seconds < 100; seconds++) market.say("tick 1s");
  return seconds;
}

test.each(["before", "after"])("a claim withdrawn %s its decline pauses the next one", (when) => {
  const market = new Market(1, ["batch", "lab"]);
  const pauses = ["a", "b", "c", "d"].map((id) => {
    const seconds = secondsUntilOffered(market, id);
    if (when === "before") market.request("lab", {});
    market.decline(market.delivered("lab")[0]);
    market.request("lab", {});
    return seconds;
  });
  expect(pauses).toEqual([0, 1, 2, 4]);
});

test("a new ID does not end the pause after an ignored offer", () => {
  const market = new Market(1, ["batch", "lab"]);
  market.claim("lab");
  market.say("tick 30s");
  expect(secondsUntilOffered(market, "next")).toBe(30);
});

test.each(["a launch", "an hour"])("%s resets the pause of a framework's new claims", (cause) => {
  const market = new Market(1, ["batch", "lab"]);
  for (const id of ["a", "b", "c"]) {
    secondsUntilOffered(market, id);
    market.decline(market.delivered("lab")[0]);
  }
  if (cause === "a launch") {
    secondsUntilOffered(market, "used");
    market.launch(market.delivered("lab")[0], WHOLE);
    market.finish(market.tasksOn("a1")[0]);
  }
  market.request("lab", {});
  if (cause === "an hour") market.say("tick 60m");
  secondsUntilOffered(market, "d");
  market.decline(market.delivered("lab")[0]);
  expect(secondsUntilOffered(market, "e")).toBe(1);
});
