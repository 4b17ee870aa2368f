/** A role whose queue is between two claims keeps its part of the fair shares. */
import { expect, test } from "vitest";
import { fairSharesOf } from "../../../worker/core/share/reclaim.ts";
import { Market } from "./market.ts";

const ONE = { cpus: 1 };
const QUEUE = { resources: ONE, backlog: 100 };

/**
 * Role "batch" uses all 12 CPUs, and c may reclaim in 4 s. Its fair share is 4 CPUs while b wants
 * any, and 6 otherwise.
 */
function beforeReclaiming(claimOfB: object = QUEUE): Market {
  const market = new Market(3, ["batch"]);
  market.occupy(...Array(3).fill(Array(4).fill(ONE)));
  for (const name of ["b", "c"]) market.subscribe(name);
  setNotice(market, 60);
  setPolicy(market, { reclaim_after_seconds: 30 });
  market.claim("c", QUEUE);
  market.say("tick 24s");
  market.claim("b", claimOfB);
  market.say("tick 2s");
  return market;
}

function setNotice(market: Market, notice_seconds: number | undefined): void {
  const set_preemptible = { roles: [{ role: "batch", notice_seconds }] };
  market.say(`own ${JSON.stringify({ type: "SET_PREEMPTIBLE", set_preemptible })}`);
}

function setPolicy(market: Market, options: object): void {
  const set_policy = { policy: "drf", ...options };
  market.say(`own ${JSON.stringify({ type: "SET_POLICY", set_policy })}`);
}

const victimsIn = (market: Market) => market.host.state.index.victims().length;

function fairCpusOf(market: Market, role: string): number {
  const fairShares = fairSharesOf(market.host.state);
  return fairShares.of(fairShares.branchesOf(role), "cpus").plain / 1_000;
}

test.each([
  ["tasks", QUEUE],
  ["gangs that exceed its share", { count: 2, together: true, similar: 10 }],
])("a queue of %s keeps its part for 10 s after it withdraws its claim", (_, claim) => {
  const market = beforeReclaiming(claim);
  market.request("b", {});
  market.say("tick 9s");
  expect(victimsIn(market)).toBe(4);
  market.say("tick 2s");
  expect(victimsIn(market)).toBe(6);
});

test("a queue keeps its part although for a moment no role has a claim", () => {
  const market = beforeReclaiming();
  for (const name of ["b", "c"]) market.request(name, {});
  market.say("tick 1s");
  market.claim("c", QUEUE);
  market.say("tick 5s");
  expect(victimsIn(market)).toBe(4);
});

test.each([
  ["had no work behind it", { resources: ONE }],
  ["could never fit", { ...QUEUE, resources: { cpus: 5 } }],
])("a withdrawn claim that %s leaves its part at once", (_, claim) => {
  const market = beforeReclaiming(claim);
  market.request("b", {});
  market.say("tick 5s");
  expect(victimsIn(market)).toBe(6);
});

test("a queue that has claimed its last task leaves its part at once", () => {
  const market = beforeReclaiming();
  market.claim("b", { resources: ONE });
  market.say("tick 1s");
  market.request("b", {});
  market.say("tick 4s");
  expect(victimsIn(market)).toBe(6);
});

test("a claim that grows too large stops counting before the next review", () => {
  const market = beforeReclaiming();
  // This change causes a review, so the next one has to wait.
  market.claim("b", { ...QUEUE, backlog: 99 });
  market.claim("b", { ...QUEUE, resources: { cpus: 5 } });
  expect(fairCpusOf(market, "c")).toBe(6);
});

test("withdrawn claims do not lower the fair shares of a cluster without claims", () => {
  const market = beforeReclaiming();
  for (const name of ["b", "c"]) market.request(name, {});
  market.say("tick 60s");
  expect(fairCpusOf(market, "batch")).toBe(12);
});

test.each([
  ["reclaiming is turned off", (market: Market) => setPolicy(market, {})],
  ["no role is preemptible", (market: Market) => setNotice(market, undefined)],
])("a withdrawn claim leaves its part at once if %s", (_, change) => {
  const market = beforeReclaiming();
  change(market);
  market.say("tick 20s");
  market.request("b", {});
  market.say("tick 1s");
  expect(fairCpusOf(market, "c")).toBe(6);
});
