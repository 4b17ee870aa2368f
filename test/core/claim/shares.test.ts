/** Who gets freed resources while claims wait, one rule at a time. Agents have 4 cpus. */
import { expect, test } from "vitest";
import { nextDueMs } from "../../../worker/core/master.ts";
import { whatIf } from "../../../worker/core/what-if.ts";
import { cpusIn, Market, type Work } from "./market.ts";

const ones = (count: number, work: Partial<Work> = {}) => Array(count).fill({ cpus: 1, ...work });
const ONE = { resources: { cpus: 1 } };

/** Adds an agent on which the framework launches these tasks. */
function fill(market: Market, name: string, agent: string, works: readonly Work[]): void {
  market.say(`agent ${agent} cpus=4`);
  for (;;) {
    const [offer] = market.host.state.index.offersOfAgent(market.idOf(agent));
    if (market.nameOf(offer.frameworkId) === name) return void market.launch(offer, works);
    market.decline(offer);
  }
}

/** "lab" has all of a1, and claims one more CPU. The others have nothing, and claim nothing. */
function monopoly(...others: string[]): Market {
  const market = new Market(0, ["lab"]);
  fill(market, "lab", "a1", ones(4));
  for (const name of others) market.subscribe(name);
  market.claim("lab", ONE);
  return market;
}

const finishOn = (market: Market, agent: string) => market.finish(market.tasksOn(agent)[0]);
const offered = (market: Market, name: string) => market.offers(name).map(cpusIn);

test("a framework with a smaller share is offered a freed CPU before a claim gets it", () => {
  const market = monopoly("web");
  finishOn(market, "a1");
  expect([offered(market, "web"), offered(market, "lab")]).toEqual([[1], []]);
  market.launch(market.offers("web")[0], ones(1));
  expect(market.held("lab")).toBe("a1:0");
});

test("the claim gets what the frameworks ahead of it have all declined", () => {
  const market = monopoly("web", "bio");
  finishOn(market, "a1");
  market.decline(market.offers("bio")[0]);
  expect(market.delivered("lab")).toEqual([]);
  // The first filter ends meanwhile, but each framework is asked only once.
  market.say("tick 2s");
  market.decline(market.offers("web")[0]);
  expect(market.delivered("lab").map(cpusIn)).toEqual([1]);
});

test("a framework that ignores its offer delays a claim by 5 s, once a minute", () => {
  const market = monopoly("hung");
  const secondsUntilDelivered = (): number => {
    finishOn(market, "a1");
    let seconds = 0;
    for (; market.delivered("lab").length === 0 && seconds < 100; seconds++) market.say("tick 1s");
    market.launch(market.delivered("lab")[0], ones(1));
    market.say("tick 40s");
    return seconds;
  };
  expect([1, 2, 3].map(secondsUntilDelivered)).toEqual([5, 0, 5]);
});

test("many frameworks that ignore their offers delay a claim by 10 s in all", () => {
  const market = monopoly("a", "b", "c", "d", "e");
  finishOn(market, "a1");
  for (let seconds = 0; seconds < 10; seconds++) market.say("tick 1s");
  expect(market.delivered("lab")).toHaveLength(1);
});

test("a new claim leaves a framework with a smaller share 5 s to answer an offer that it has", () => {
  const market = monopoly("web");
  market.request("lab", {});
  finishOn(market, "a1");
  const [{ id }] = market.offers("web");
  market.claim("lab", ONE);
  expect(market.offers("web").map((it) => it.id)).toEqual([id]);
  market.say("tick 5s");
  expect(market.delivered("lab")).toHaveLength(1);
});

test.each([
  ["a higher priority", (market: Market) => market.priority("lab", 1)],
  ["a guarantee", (market: Market) => market.quota("lab", "guarantees", 4)],
])("a claim with %s goes before a smaller share", (_, favor) => {
  const market = monopoly("web");
  favor(market);
  finishOn(market, "a1");
  expect([offered(market, "web"), market.delivered("lab").length]).toEqual([[], 1]);
});

test("a framework at its quota limit is not asked", () => {
  const market = monopoly("web");
  market.quota("web", "limits", 0);
  finishOn(market, "a1");
  expect(market.delivered("lab")).toHaveLength(1);
});

test.each([
  ["drf", [[], 1]],
  ["priority", [[1], 0]],
])("under %s, the policy decides between a priority and a smaller share", (policy, expected) => {
  const market = new Market(0, ["web", "lab"]);
  fill(market, "web", "a1", ones(4));
  market.policy(policy);
  market.priority("web", 1);
  market.claim("lab", ONE);
  finishOn(market, "a1");
  expect([offered(market, "web"), market.delivered("lab").length]).toEqual(expected);
});

test("under a lottery, a claim wins some freed CPUs and loses others", () => {
  const market = monopoly("web");
  market.policy("random");
  const winners = Array.from({ length: 30 }, () => {
    finishOn(market, "a1");
    const winner = market.offers("web").length > 0 ? "web" : "lab";
    market.launch(market.offers(winner)[0], ones(1));
    market.say("tick 6s");
    return winner;
  });
  expect(new Set(winners)).toEqual(new Set(["web", "lab"]));
});

test("the line follows the weighted shares, not the claims' age", () => {
  const market = new Market(0, ["lab", "bio"]);
  fill(market, "lab", "a1", ones(4));
  fill(market, "bio", "a2", [{ cpus: 2 }, ...ones(1)]);
  market.decline(market.offers("lab")[0], 1_000);
  for (const name of ["lab", "bio"]) market.claim(name, { ...ONE, agents: [market.idOf("a1")] });
  const line = () => market.standings().map(({ claim }) => claim.role);
  expect(line()).toEqual(["bio", "lab"]);
  market.weight("lab", 2);
  expect(line()).toEqual(["lab", "bio"]);
});

test("a task that is larger than its role's share starts, although the others fall behind it", () => {
  const market = new Market(0, ["lab", "web"]);
  fill(market, "web", "a1", ones(4));
  fill(market, "lab", "a2", [{ cpus: 1, endless: true }]);
  market.claim("lab");
  market.say("tick 1s");
  market.launch(market.offers("web")[0] ?? market.offers("lab")[0], ones(3));
  for (let left = 4; left > 0; left--) finishOn(market, "a1");
  expect(market.delivered("lab").map(cpusIn)).toEqual([4]);
});

test("a second large task does not push the other role below the share of the first", () => {
  const market = new Market(0, ["lab", "web"]);
  fill(market, "web", "a1", ones(4));
  fill(market, "lab", "a2", [{ cpus: 3 }]);
  market.claim("lab", { resources: { cpus: 3 }, agents: [market.idOf("a1")] });
  finishOn(market, "a1");
  const onA1 = market.offers("web").filter(({ agentId }) => agentId === market.idOf("a1"));
  expect([onA1.map(cpusIn), market.held("lab")]).toEqual([[1], "a1:0"]);
});

/** "web" has all CPUs of so many agents. */
function crowded(agents: number, work: Partial<Work> = {}): Market {
  const market = new Market(0, ["web"]);
  for (let n = 1; n <= agents; n++) fill(market, "web", `a${n}`, ones(4, work));
  market.subscribe("lab");
  return market;
}

const heldFor = (market: Market) =>
  market.standing("lab").holds.reduce((sum, { instances }) => sum + instances, 0);

test.each([
  [0, 1],
  [1, 2],
  [100, 4],
])("a role below its share with a backlog of %i holds for %i instances", (backlog, instances) => {
  const market = crowded(4);
  market.claim("lab", { resources: { cpus: 2 }, backlog });
  expect(heldFor(market)).toBe(instances);
});

test("catching up stays within the role's limit", () => {
  const market = crowded(4);
  market.quota("lab", "limits", 5);
  market.claim("lab", { resources: { cpus: 2 }, backlog: 100 });
  expect(heldFor(market)).toBe(2);
});

test("a claim for more than the cluster has holds only if a role with a larger share wants more", () => {
  const market = crowded(2);
  market.say("suppress web");
  market.claim("lab", { resources: { cpus: 2 }, count: 50 });
  expect(market.standing("lab").status).toMatchObject({ state: "NEVER_FITS" });
  market.say("revive web");
  expect(heldFor(market)).toBe(2);
});

test.each([
  ["it was a catching-up claim before", { count: 3, resources: { cpus: 4 } }, "NEVER_FITS", 0],
  [
    "its count is raised while it catches up",
    { count: 2, together: true, similar: 100 },
    "HOLDING",
    3,
  ],
])("a gang gets no partial plan when %s", (_, sent, state, instances) => {
  const market = crowded(2);
  // With so many claims, shares are compared only once a second.
  market.subscribe("bio");
  const tooLarge = (at: number) => ({ id: `${at}`, role: "bio", resources: { cpus: 5 } });
  market.request("bio", { claims: Array.from({ length: 200 }, (_, at) => tooLarge(at)) });
  const claim = { resources: { cpus: 1 }, ...sent };
  market.claim("lab", claim);
  market.say("tick 5s");
  // This change triggers a comparison, so the next change gets none.
  market.claim("lab", { ...claim, similar: 99 });
  expect(market.host.state.tables.plan.rows().filter((it) => it.catchUp)).toHaveLength(1);
  market.claim("lab", { ...claim, together: true, count: 3 });
  expect([market.standing("lab").status.state, heldFor(market)]).toEqual([state, instances]);
});

test("a claim waits for a service only while its instances keep finishing", () => {
  const market = crowded(1, { endless: true });
  market.claim("lab");
  expect(market.held("lab")).toBe("");
  market.say("tick 60s");
  finishOn(market, "a1");
  expect(market.held("lab")).toBe("a1:1");
  market.say("tick 121s");
  expect(market.held("lab")).toBe("");
});

test("a client's next claim passes one that has no room", () => {
  const market = new Market(0, ["web"]);
  fill(market, "web", "a1", [{ cpus: 1, endless: true }, ...ones(3)]);
  market.subscribe("lab");
  const claims = [4, 2].map((cpus) => ({ id: `${cpus}`, role: "lab", resources: { cpus } }));
  market.request("lab", { claims });
  const states = market.standings().map(({ claim, status }) => [claim.id, status.state]);
  expect(states).toEqual([
    ["4", "QUEUED"],
    ["2", "HOLDING"],
  ]);
});

test("a claim that has passed an earlier one keeps its holds when that one finds room", () => {
  const market = new Market(0, ["web"]);
  fill(market, "web", "a1", [{ cpus: 1, endless: true }, ...ones(3, { limitSeconds: 600 })]);
  fill(market, "web", "a2", [{ cpus: 3, endless: true }, ...ones(1)]);
  market.subscribe("lab");
  const claims = [4, 2].map((cpus) => ({ id: `${cpus}`, role: "lab", resources: { cpus } }));
  market.request("lab", { claims });
  finishOn(market, "a2");
  market.say("tick 6s");
  const states = () => market.standings().map(({ claim, status }) => [claim.id, status.state]);
  expect(Object.fromEntries(states())).toEqual({ 2: "HOLDING", 4: "HOLDING" });
  market.say("evict");
  for (const name of ["web", "lab"]) market.subscribe(name);
  expect(Object.fromEntries(states())).toEqual({ 2: "HOLDING", 4: "HOLDING" });
});

test("a what-if in the middle of a contest leaves the contest as it was", () => {
  const market = monopoly("web", "bio");
  finishOn(market, "a1");
  const { state, nowMs } = market.host;
  const later = { turn: 1, nowMs: nowMs + 6_000, seed: 1, principal: {} };
  whatIf(state, { ...later, input: { type: "TIMER_DUE" } }, () => undefined);
  market.decline(market.offers("bio")[0]);
  market.decline(market.offers("web")[0]);
  expect(market.delivered("lab")).toHaveLength(1);
});

test("a framework that has just declined twice is offered what its own task frees", () => {
  const market = new Market(0, ["web"]);
  fill(market, "web", "a1", ones(3));
  for (const _ of [1, 2]) {
    market.say("revive web");
    market.decline(market.offers("web")[0]);
  }
  finishOn(market, "a1");
  expect(offered(market, "web")).toEqual([2]);
});

test("tasks that end beside a gang's full holds do not keep the gang waiting", () => {
  const market = new Market(0, ["lab"]);
  for (const agent of ["a1", "a2"]) fill(market, "lab", agent, ones(4));
  market.subscribe("idle");
  market.claim("lab", { ...ONE, count: 2, together: true, per_agent: 1 });
  finishOn(market, "a1");
  market.decline(market.offers("idle")[0]);
  finishOn(market, "a2");
  finishOn(market, "a1");
  market.decline(market.offers("idle").find(({ agentId }) => agentId === market.idOf("a2")));
  expect(market.delivered("lab")).toHaveLength(2);
});

test("catching up stays within what the guarantees of other roles leave", () => {
  const market = crowded(4);
  market.quota("bio", "guarantees", 13);
  market.claim("lab", { resources: { cpus: 2 }, backlog: 100 });
  // Its next plan is made while it already catches up.
  market.say("suppress lab");
  market.say("revive lab");
  expect(heldFor(market)).toBe(1);
});

test("nobody is offered what a claim's victims leave", () => {
  const market = new Market(0, ["lab", "web"]);
  fill(market, "lab", "a1", [{ cpus: 4, endless: true }]);
  fill(market, "web", "a2", [{ cpus: 4 }]);
  market.subscribe("bio");
  for (const role of ["lab", "bio"]) market.priority(role, 1);
  const set_preemptible = { roles: [{ role: "web", notice_seconds: 30 }] };
  market.say(`own ${JSON.stringify({ type: "SET_PREEMPTIBLE", set_preemptible })}`);
  market.claim("lab");
  market.say("tick 1s");
  expect(market.tasksOn("a2")[0].preemption).toBeDefined();
  finishOn(market, "a2");
  expect([offered(market, "bio"), market.delivered("lab").length]).toEqual([[], 1]);
});

test("a large task starts after an hour, although a smaller share always wants more", () => {
  const market = new Market(0, ["lab", "web"]);
  market.weight("web", 100);
  fill(market, "web", "a1", ones(4));
  fill(market, "lab", "a2", ones(4, { endless: true }));
  market.claim("lab");
  let minutes = 0;
  for (; market.delivered("lab").length === 0 && minutes < 100; minutes++) {
    market.say("tick 60s");
    finishOn(market, "a1");
    for (const offer of market.offers("web")) market.launch(offer, ones(cpusIn(offer)));
  }
  expect(minutes).toBe(63);
});

test("when a second large task must wait, the smallest share goes first, not its blocker's", () => {
  const market = new Market(0, ["lab", "web", "bio"]);
  fill(market, "web", "a1", ones(4));
  fill(market, "lab", "a2", [{ cpus: 3 }]);
  fill(market, "bio", "a3", ones(2));
  market.say("tick 2s");
  market.claim("lab", { resources: { cpus: 3 }, agents: [market.idOf("a1")] });
  finishOn(market, "a1");
  const [offer] = market.host.state.index.offersOfAgent(market.idOf("a1"));
  expect(market.nameOf(offer.frameworkId)).toBe("bio");
});

test("under a lottery, the planner comes to rest although many gangs fit only in part", () => {
  const market = new Market(0, ["web"]);
  fill(market, "web", "a1", ones(4));
  fill(market, "web", "a2", ones(4, { endless: true }));
  market.policy("random");
  for (let n = 0; n < 12; n++) {
    market.subscribe(`team${n}`);
    market.claim(`team${n}`, { count: 2, per_agent: 1, together: true });
  }
  for (let turns = 0; turns < 3; turns++) market.apply({ type: "TIMER_DUE" });
  expect(nextDueMs(market.host.state) ?? Infinity).toBeGreaterThan(market.host.nowMs);
});

test("a large task starts after an hour, even if its role ran one like it when it was claimed", () => {
  const market = new Market(0, ["lab", "web"]);
  market.weight("web", 100);
  fill(market, "lab", "a1", [{ cpus: 4 }]);
  fill(market, "lab", "a2", ones(4, { endless: true }));
  market.claim("lab");
  let minutes = 0;
  for (; market.delivered("lab").length === 0 && minutes < 100; minutes++) {
    market.say("tick 60s");
    finishOn(market, "a1");
    for (const offer of market.offers("web")) market.launch(offer, ones(cpusIn(offer)));
  }
  expect(minutes).toBeLessThan(70);
});

test("a large task keeps its turn across a restart, although the other share is now smaller", () => {
  const market = new Market(0, ["lab", "web"]);
  fill(market, "web", "a1", ones(4, { limitSeconds: 600 }));
  fill(market, "lab", "a2", ones(3, { endless: true }));
  market.claim("lab");
  market.say("tick 1s");
  for (let left = 4; left > 1; left--) finishOn(market, "a1");
  const [{ expectedStartMs }] = market.standings();
  market.say("evict");
  for (const name of ["web", "lab"]) market.subscribe(name);
  market.say("tick 2s");
  expect(expectedStartMs).toBeGreaterThan(market.host.nowMs);
  expect(market.standings()[0].expectedStartMs).toBe(expectedStartMs);
});

test("no start is shown while a client that the claim has passed has an offer of its room", () => {
  const market = new Market(0, ["lab", "web"]);
  fill(market, "lab", "a1", ones(4, { endless: true }));
  fill(market, "web", "a2", ones(2, { limitSeconds: 600 }));
  market.say("tick 2s");
  market.claim("lab", { resources: { cpus: 4 }, agents: [market.idOf("a2")], together: true });
  const [contested] = market.offers("web");
  expect(contested.contest).toBeDefined();
  fill(market, "web", "a3", ones(4));
  expect(market.standing("lab").doubt).toBe("CONTESTED");
  market.decline(contested);
  expect(market.standing("lab").expectedStartMs).toBeDefined();
});

test("a gang keeps its precedence if a restart loses its offers", () => {
  const market = new Market(0, ["lab", "web"]);
  fill(market, "lab", "a1", [
    { cpus: 2, endless: true },
    { cpus: 2, endless: true },
  ]);
  for (const agent of ["a2", "a3"]) fill(market, "web", agent, [{ cpus: 4, limitSeconds: 600 }]);
  const gang = { count: 4, resources: { cpus: 2 }, together: true };
  market.claim("lab", gang);
  market.say("tick 1s");
  market.claim("web", gang);
  for (const agent of ["a2", "a3"]) finishOn(market, agent);
  market.say("tick 1s");
  expect(market.delivered("lab")).toHaveLength(2);
  market.say("evict");
  for (const name of ["web", "lab"]) market.subscribe(name);
  expect([market.delivered("lab").length, market.delivered("web").length]).toEqual([2, 0]);
});

test("a gang keeps its expected start while its framework is asked in another contest", () => {
  const market = new Market(0, ["lab"]);
  market.say("agent a1 cpus=2");
  market.launch(market.offers("lab")[0], [{ cpus: 2, endless: true }]);
  market.subscribe("web");
  fill(market, "web", "a2", [{ cpus: 4, limitSeconds: 600 }]);
  fill(market, "web", "a3", [
    { cpus: 3, endless: true },
    { cpus: 1, limitSeconds: 60 },
  ]);
  market.claim("lab", { count: 2, resources: { cpus: 2 }, together: true });
  market.say("tick 1s");
  market.claim("web", ONE);
  const { expectedStartMs } = market.standing("lab");
  expect(expectedStartMs).toBeDefined();
  market.finish(market.tasksOn("a3")[1]);
  expect(offered(market, "lab")).toEqual([1]);
  market.subscribe("other");
  market.say("tick 1s");
  expect(market.standing("lab").expectedStartMs).toBe(expectedStartMs);
});

test("a turn is stored only while it lasts, and never for a claim without an expected start", () => {
  const stored = (market: Market) => market.host.state.tables.claim.rows().map((it) => it.turn);
  for (const limitSeconds of [600, undefined]) {
    const market = new Market(0, ["lab", "web"]);
    fill(market, "web", "a1", ones(4, { limitSeconds }));
    market.claim("lab", { count: 2 });
    market.say("tick 1s");
    expect(stored(market)).toEqual([limitSeconds && expect.objectContaining({ ahead: [] })]);
    for (let left = 4; left > 0; left--) finishOn(market, "a1");
    market.launch(market.delivered("lab")[0], [{ cpus: 4 }]);
    market.say("tick 1s");
    expect(stored(market)).toEqual([undefined]);
  }
});

test("the launches of a related client do not rewrite a waiting gang's row", () => {
  const market = new Market(0, ["web"]);
  fill(market, "web", "a1", ones(4));
  market.say("framework gang --roles=team/gang");
  market.say("framework small --roles=team/small");
  market.claim("gang", { role: "team/gang", together: true });
  market.say("agent a2 cpus=3");
  const rows = new Set();
  for (let launched = 0; launched < 3; market.say("tick 2s")) {
    const [offer] = market.host.state.tables.offer.rows();
    if (offer && market.nameOf(offer.frameworkId) !== "small") market.decline(offer, 1_000);
    else if (offer) {
      market.launch(offer, ones(1));
      launched++;
      rows.add(market.standing("gang").claim);
    }
  }
  expect([...rows].map(({ turn }) => turn)).toEqual([expect.objectContaining({ isFirm: false })]);
});
