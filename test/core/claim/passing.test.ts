/** Backfill for frameworks that send their own claims. Agents have 4 CPUs. */
import { expect, test } from "vitest";
import { Market } from "./market.ts";

const DAY = 86_400;
const GANG = { count: 2, per_agent: 1, together: true };
const SHORT = { ...GANG, limit_seconds: 60, backfill_seconds: 60 };

/** A gang of "lab" holds two idle agents, and waits two days for the third. */
function holding(): Market {
  const market = new Market(3, ["batch"]);
  market.occupy([{ cpus: 4 }], [{ cpus: 4 }], [{ cpus: 4, limitSeconds: 2 * DAY }]);
  market.subscribe("lab");
  market.claim("lab", { ...GANG, count: 3 });
  for (const agent of ["a1", "a2"]) market.finish(market.tasksOn(agent)[0]);
  market.subscribe("bio");
  return market;
}

function passing(claim: object = SHORT): Market {
  const market = holding();
  market.claim("bio", claim);
  market.say("tick 1s");
  return market;
}

/** "lab" has a task on a4, and its claim `first` needs the two agents that are free tomorrow. */
function besideOwnTask({ seconds, limit }: { seconds: number | undefined; limit: number }) {
  const market = new Market(6, ["batch"]);
  market.occupy(...[DAY, DAY, 5 * DAY].map((limitSeconds) => [{ cpus: 4, limitSeconds }]));
  market.say("suppress batch");
  for (const offer of market.offers("batch")) market.decline(offer);
  market.subscribe("lab");
  const offer = market.offers("lab").find(({ agentId }) => agentId === market.idOf("a4"));
  market.launch(offer, [{ cpus: 4, limitSeconds: seconds }]);
  market.quota("lab", "limits", limit);
  const agents = ["a1", "a2"].map((it) => market.idOf(it));
  return { market, first: { ...GANG, id: "first", role: "lab", resources: { cpus: 4 }, agents } };
}

test("a gang is offered all its room at once, with a deadline that is enforced", () => {
  const market = passing();
  const untilMs = market.standing("lab").expectedStartMs;
  const [first, second] = market.delivered("bio");
  expect([first, second]).toMatchObject(Array(2).fill({ untilMs, delivery: { offers: 2 } }));
  expect(market.launch(first, [{ cpus: 4 }])).toContain("has no time limit");
  market.launch(second, [{ cpus: 4, limitSeconds: 60 }]);
  expect(market.standing("lab").expectedStartMs).toBe(untilMs);
});

test.each([undefined, 2 * DAY])("a claim with backfill_seconds %s does not pass", (seconds) => {
  expect(passing({ ...SHORT, backfill_seconds: seconds }).offers("bio")).toEqual([]);
});

test("a gang that declines to pass is asked ever more rarely, and its claim does not pause", () => {
  const market = passing();
  let deliveries = 0;
  for (let second = 0; second < 120; second++) {
    deliveries += market.delivered("bio").length / 2;
    for (const offer of market.delivered("bio")) market.decline(offer);
    expect(market.standing("bio").status.state).toBe("QUEUED");
    market.weight("other", 1 + second);
    market.say("tick 1s");
  }
  expect(deliveries).toBe(5);
  expect(market.held("lab")).toBe("a1:4 a2:4 a3:0");
});

test("a gang is not offered more than its team's limit leaves", () => {
  const market = holding();
  market.quota("batch", "limits", 8);
  market.claim("batch", SHORT);
  expect(market.say("tick 1s")).not.toContain("OFFERS");
  market.quota("batch", "limits", 12);
  expect(market.say("tick 1s")).toContain("OFFERS");
});

test.each([
  [60, 2],
  [2 * DAY, 0],
])(
  "a gang of %i s gets %i offers from the quota that an earlier one needs tomorrow",
  (seconds, offers) => {
    const market = new Market(4, ["batch"]);
    market.occupy([{ cpus: 4, limitSeconds: DAY }], [{ cpus: 4, limitSeconds: DAY }]);
    market.subscribe("lab");
    market.quota("lab", "limits", 8);
    const gang = { ...GANG, role: "lab", resources: { cpus: 4 } };
    const first = { ...gang, id: "first", agents: ["a1", "a2"].map((it) => market.idOf(it)) };
    market.request("lab", { claims: [first, { ...gang, id: "next", backfill_seconds: seconds }] });
    market.say("tick 1s");
    const startMs = market.tasksOn("a1")[0].terms.endsMs;
    expect(market.delivered("lab").map(({ untilMs }) => untilMs)).toEqual(
      Array(offers).fill(startMs),
    );
  },
);

test.each([
  [DAY / 2, 2],
  [3 * DAY, 0],
])(
  "beside its team's task of %i s, a long gang gets %i offers from the quota of an earlier one",
  (seconds, offers) => {
    const { market, first } = besideOwnTask({ seconds, limit: 12 });
    market.subscribe("bio");
    market.claim("bio", {
      ...GANG,
      count: 3,
      avoided_agents: [...first.agents, market.idOf("a4")],
    });
    const next = { ...GANG, id: "next", role: "lab", resources: { cpus: 2 } };
    market.request("lab", { claims: [first, { ...next, backfill_seconds: 2 * DAY }] });
    market.say("tick 1s");
    expect(market.delivered("lab")).toHaveLength(offers);
  },
);

test("a long gang leaves the quota of two plans that start together", () => {
  const { market, first } = besideOwnTask({ seconds: 3 * DAY, limit: 12 });
  market.subscribe("bio");
  market.claim("bio", { ...GANG, count: 3, avoided_agents: [...first.agents, market.idOf("a4")] });
  const halves = first.agents.map((id) => ({ ...first, id, count: 1, agents: [id] }));
  // Each client has one claim in the queue, so the second plan belongs to a subrole.
  market.say("framework sub --roles=lab/sub --failover=100000");
  market.request("sub", { claims: [{ ...halves[1], role: "lab/sub" }] });
  const next = { ...GANG, id: "next", role: "lab", resources: { cpus: 2 } };
  market.request("lab", { claims: [halves[0], { ...next, backfill_seconds: 2 * DAY }] });
  market.say("tick 1s");
  expect(market.delivered("lab")).toEqual([]);
});

test.each([
  [DAY / 2, 2],
  [2 * DAY, 0],
])(
  "a gang of %i s gets %i offers from the quota of an array whose first instance starts tomorrow",
  (seconds, offers) => {
    const market = new Market(4, ["batch"]);
    market.occupy([{ cpus: 4, limitSeconds: DAY }], [{ cpus: 4, limitSeconds: 3 * DAY }]);
    market.subscribe("lab");
    market.quota("lab", "limits", 8);
    const size = { role: "lab", resources: { cpus: 4 }, count: 2 };
    const first = { ...size, id: "first", agents: ["a1", "a2"].map((it) => market.idOf(it)) };
    const next = { ...size, ...GANG, id: "next", backfill_seconds: seconds };
    market.request("lab", { claims: [first, next] });
    market.say("tick 1s");
    expect(market.delivered("lab")).toHaveLength(offers);
  },
);

test.each([
  ["prod", 1],
  ["batch", 0],
])(
  "with a guarantee for %s, a long gang gets %i offers of room that tasks replace",
  (role, offers) => {
    const market = new Market(3, ["batch"]);
    const [half, whole] = [2, 4].map((cpus) => [{ cpus, limitSeconds: DAY }]);
    market.occupy(half, whole);
    market.say("suppress batch");
    for (const offer of market.offers("batch")) market.decline(offer);
    market.quota(role, "guarantees", 4);
    market.subscribe("lab");
    const agents = ["a1", "a2"].map((it) => market.idOf(it));
    market.claim("lab", { ...GANG, resources: { cpus: 2 }, agents });
    market.subscribe("bio");
    const gang = { together: true, resources: { cpus: 2 }, agents: agents.slice(0, 1) };
    market.claim("bio", { ...gang, limit_seconds: 2 * DAY, backfill_seconds: 2 * DAY });
    market.say("tick 1s");
    expect(market.delivered("bio")).toHaveLength(offers);
  },
);

test.each([
  ["limits", 6, 1],
  ["limits", 5, 0],
  ["guarantees", 6, 1],
  ["guarantees", 4, 0],
  ["guarantees", 3, 1],
])(
  "with %s of %i CPUs, a long gang gets %i offers of its team's room that tasks replace",
  (kind, cpus, offers) => {
    const market = new Market(3, ["batch"]);
    market.occupy(...[2, 4].map((cpus) => [{ cpus, limitSeconds: DAY }]));
    market.say("suppress batch");
    for (const offer of market.offers("batch")) market.decline(offer);
    market.quota("lab", kind, cpus);
    market.subscribe("lab");
    const agents = ["a1", "a2"].map((it) => market.idOf(it));
    const first = { ...GANG, id: "first", role: "lab", resources: { cpus: 2 }, agents };
    const limits = { limit_seconds: 2 * DAY, backfill_seconds: 2 * DAY };
    const next = { ...first, ...limits, id: "next", count: 1, agents: agents.slice(0, 1) };
    market.request("lab", { claims: [first, next] });
    market.say("tick 1s");
    expect(market.delivered("lab")).toHaveLength(offers);
  },
);

test("room that a passing gang ignores returns to its hold", () => {
  const market = passing();
  market.say("tick 30s");
  expect(market.held("lab")).toBe("a1:4 a2:4 a3:0");
});

test("room on loan to a silent framework goes only to a gang that ends in time", () => {
  const market = holding();
  market.request("batch", { backfill_roles: ["batch"] });
  market.claim("bio", { ...GANG, backfill_seconds: 3 * DAY });
  for (const _ of [1, 2, 3]) market.say("tick 1s");
  expect(market.delivered("bio")).toEqual([]);
  market.claim("bio", SHORT);
  market.say("tick 1s");
  expect(market.delivered("bio")).toHaveLength(2);
});

test("a declined loan returns after REVIVE, and without its deadline when the hold ends", () => {
  const market = holding();
  market.request("bio", { backfill_roles: ["bio"] });
  for (const _ of [1, 2]) {
    market.say("revive bio");
    expect(market.offers("bio")).toHaveLength(2);
    for (const offer of market.offers("bio")) market.decline(offer, DAY);
    market.say("tick 10min");
    expect(market.offers("bio")).toEqual([]);
  }
  for (const name of ["batch", "lab"]) market.say(`suppress ${name}`);
  expect(market.offers("bio").map(({ untilMs }) => untilMs)).toEqual([undefined, undefined]);
});

test("the planner needs no timer before a hold's known start, so that the master can sleep", () => {
  const market = holding();
  market.say("tick 10s");
  const { claims, tables } = market.host.state;
  expect(claims.wakeAtMs()).toBeUndefined();
  expect(tables.plan.rows()[0].stalledMs).toBeGreaterThan(market.standing("lab").expectedStartMs);
});

test.each([
  [12, undefined],
  [8, "QUOTA"],
])("with a limit of %i, a start that needs 8 CPUs beside 4 has the doubt %s", (limit, doubt) => {
  const { market, first } = besideOwnTask({ seconds: 3 * DAY, limit });
  market.request("lab", { claims: [first] });
  const standing = market.standing("lab");
  expect([standing.doubt, standing.expectedStartMs === undefined]).toEqual([doubt, !!doubt]);
});

test.each([
  [16, undefined],
  [12, "QUOTA"],
])("with a limit of %i, a start before other work of the team has the doubt %s", (limit, doubt) => {
  const { market, first } = besideOwnTask({ seconds: 3 * DAY, limit });
  const next = { id: "next", role: "lab", resources: { cpus: 4 }, agents: [market.idOf("a3")] };
  market.request("lab", { claims: [first, next] });
  expect(market.standing("lab").doubt).toBe(doubt);
});

test.each([
  [undefined, 30, undefined],
  [60, undefined, undefined],
  [60, 30, "CONTESTED"],
])("with reclaiming after %s s and a notice of %s s, the doubt is %s", (seconds, notice, doubt) => {
  const market = holding();
  const set_preemptible = { roles: [{ role: "lab", notice_seconds: notice }] };
  if (notice) market.say(`own ${JSON.stringify({ type: "SET_PREEMPTIBLE", set_preemptible })}`);
  const set_policy = { policy: "drf", reclaim_after_seconds: seconds };
  market.say(`own ${JSON.stringify({ type: "SET_POLICY", set_policy })}`);
  market.claim("batch");
  expect(market.standing("lab").doubt).toBe(doubt);
});

test("a start is in doubt while a later claim of the team may preempt", () => {
  const market = new Market(2, ["batch"]);
  market.occupy([{ cpus: 4, limitSeconds: DAY }], [{ cpus: 4, limitSeconds: DAY }]);
  market.say("suppress batch");
  market.subscribe("lab");
  const set_preemptible = { roles: [{ role: "batch", notice_seconds: 30 }] };
  market.say(`own ${JSON.stringify({ type: "SET_PREEMPTIBLE", set_preemptible })}`);
  const set_policy = { policy: "drf", reclaim_after_seconds: 60, min_run_time_seconds: 600 };
  market.say(`own ${JSON.stringify({ type: "SET_POLICY", set_policy })}`);
  const first = { ...GANG, id: "first", role: "lab", resources: { cpus: 3 } };
  market.request("lab", { claims: [first] });
  market.say("tick 90s");
  expect(market.standing("lab").expectedStartMs).toBeDefined();
  market.request("lab", { claims: [first, { id: "next", role: "lab", resources: { cpus: 1 } }] });
  market.say("tick 90s");
  expect(market.standing("lab").expectedStartMs).toBeUndefined();
});
