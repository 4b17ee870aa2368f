/** A large claim follows its team's smaller tasks past other teams that may reclaim. */
import { expect, test } from "vitest";
import { Market } from "./market.ts";

const ONE = { cpus: 1 };
const AGENTS = {
  a1: { batch: Array(12).fill(ONE), b: [{ cpus: 4 }], "a/small": [ONE, ONE] },
  a2: { batch: [ONE], c: [{ cpus: 4 }], "a/small": [ONE] },
};

/**
 * Each team's fair share is 6 CPUs. Team a uses 3 and claims 4, which is too much to reclaim. Teams
 * b and c use 4 and claim 2. They may reclaim after 30 s, but find no victims for 10 minutes.
 */
function besideReclaimers(): Market {
  const market = new Market(0, ["batch", "b", "c", "a/small"]);
  for (const [agent, running] of Object.entries(AGENTS)) {
    market.say(`agent ${agent} cpus=${agent === "a1" ? 18 : 6}`);
    for (const [name, works] of Object.entries(running))
      market.launch(offerFor(market, name, agent), works);
    market.say("tick 2s");
  }
  market.subscribe("a/large");
  const set_preemptible = { roles: [{ role: "batch", notice_seconds: 30 }] };
  market.say(`own ${JSON.stringify({ type: "SET_PREEMPTIBLE", set_preemptible })}`);
  const set_policy = { policy: "drf", reclaim_after_seconds: 30, min_run_time_seconds: 600 };
  market.say(`own ${JSON.stringify({ type: "SET_POLICY", set_policy })}`);
  const on = (agent: string) => ({ agents: [market.idOf(agent)] });
  market.claim("a/large", { together: true, ...on("a1") });
  market.claim("b", { resources: { cpus: 2 }, ...on("a1") });
  market.claim("c", { resources: { cpus: 2 }, ...on("a2") });
  market.say("tick 2s");
  return market;
}

/** The frameworks that are offered the agent before this one decline. */
function offerFor(market: Market, name: string, agent: string) {
  for (let tries = 0; tries < 20; tries++) {
    const [offer] = market.host.state.index.offersOfAgent(market.idOf(agent));
    if (offer === undefined) market.say("tick 1s");
    else if (market.nameOf(offer.frameworkId) === name) return offer;
    else market.decline(offer);
  }
  throw new Error(`${name} is not offered ${agent}`);
}

function finishSmall(market: Market, agent: string): void {
  market.finish(market.tasksOn(agent).find(({ role }) => role === "a/small"));
}

/** The claim that holds on the agent loses a freed CPU to "a/small". */
function winContest(market: Market, agent: string): void {
  finishSmall(market, agent);
  const offer = offerFor(market, "a/small", agent);
  expect(offer.contest).toBeDefined();
  market.launch(offer, [ONE]);
  market.say("tick 2s");
}

function afterContests(): Market {
  const market = besideReclaimers();
  market.say("tick 60s");
  for (const agent of ["a1", "a2"]) winContest(market, agent);
  return market;
}

const placeOf = (market: Market, name: string) => market.standing(name).place;

test("a team that lost a contest before it could reclaim goes before the large claim", () => {
  const market = besideReclaimers();
  winContest(market, "a2");
  market.say("tick 60s");
  winContest(market, "a1");
  expect(placeOf(market, "c")).toBeLessThan(placeOf(market, "a/large"));
});

test("a large claim keeps what it collects from reclaiming teams that its own has beaten", () => {
  const market = afterContests();
  for (const held of ["a1:1", "a1:2"]) {
    finishSmall(market, "a1");
    market.say("tick 2s");
    expect(market.held("a/large")).toBe(held);
  }
});

test("a beaten team preempts, and goes first again, once it finds victims", () => {
  const market = afterContests();
  expect(placeOf(market, "a/large")).toBe(1);
  market.say("tick 550s");
  expect(market.tasksOn("a1").filter(({ preemption }) => preemption)).toHaveLength(2);
  expect(placeOf(market, "b")).toBe(1);
});

test("the beaten clients are not stored", () => {
  const { turn } = afterContests().standing("a/large").claim;
  expect(turn).toEqual({ ahead: [], isFirm: true, isFirstOfSize: true, number: 1 });
});
