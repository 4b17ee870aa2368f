import { expect, test } from "vitest";
import type { TestCluster } from "../../agent/testing/index.ts";
import type { ResourceClaim } from "../../worker/sdk/claims.ts";
import { ClaimOffers, fitsOffer, taskTerms } from "../../worker/sdk/scheduler/claim-offers.ts";
import { Scheduler } from "../../worker/sdk/scheduler/scheduler.ts";
import { anOffer } from "./scripted-master.ts";
import { FRAMEWORK, gate, newCluster, subscribed as subscribedTo } from "./start-scheduler.ts";

const JOB: ResourceClaim = { id: "job-7", role: "lab", count: 4, resources: { cpus: 8 } };

async function subscribed(cluster?: TestCluster) {
  const started = await subscribedTo({ framework: inRoles("lab", "web") }, cluster);
  const sent = () => started.proxy.callsOf("REQUEST").map((call) => call.request?.rimrock);
  return { sent, ...started };
}

function inRoles(...roles: string[]) {
  return { ...FRAMEWORK, roles, capabilities: [{ type: "MULTI_ROLE" }] } as const;
}

test("claims go out in order, and omitted settings keep their values", async () => {
  const { cluster, scheduler, sent } = await subscribed();
  const gang = { ...JOB, perAgent: 1, together: true, avoidedAgents: ["A9"], limitSeconds: 60 };
  const budgets = [{ key: "web", keep: 2 }];
  await cluster.wait(
    Promise.all([
      scheduler.claim([{ ...gang, backfillSeconds: 30, mayYield: true }], {
        budgets,
        backfillRoles: ["lab"],
        wantsNotice: true,
      }),
      scheduler.claim([], { wantsNotice: false }),
    ]),
  );
  const wire = { ...JOB, per_agent: 1, together: true, avoided_agents: ["A9"], limit_seconds: 60 };
  expect(sent()).toEqual([
    {
      claims: [{ ...wire, backfill_seconds: 30, may_yield: true }],
      budgets,
      backfill_roles: ["lab"],
      wants_notice: true,
    },
    { budgets, backfill_roles: ["lab"], wants_notice: false },
  ]);
});

test("a reconnection repeats the last list that the master took, for the current roles", async () => {
  const { cluster, scheduler, sent } = await subscribed();
  await cluster.wait(scheduler.claim([JOB, { ...JOB, id: "shop", role: "web" }]));
  const refused = scheduler.claim([{ ...JOB, id: "bad", role: "other" }]);
  await expect(cluster.wait(refused)).rejects.toThrow("other");
  await cluster.wait(scheduler.updateFramework(inRoles("lab")));
  const before = sent().length;
  cluster.breakStream();
  await cluster.until(() => sent().length > before);
  expect(sent().at(-1)).toEqual({ claims: [JOB] });
});

test("a scheduler that never claims sends no REQUEST", async () => {
  const { cluster, scheduler, sent, seen } = await subscribed();
  cluster.breakStream();
  await cluster.until(() => seen("SUBSCRIBED").length === 2);
  await cluster.wait(scheduler.revive());
  expect(sent()).toEqual([]);
});

test.each<[readonly ResourceClaim[], string]>([
  [[JOB, JOB], "claim 'job-7' is invalid: the ID is used twice"],
  [[{ ...JOB, id: "" }], "every claim needs an 'id'"],
  [[{ ...JOB, count: 0 }], "'count' must be a whole number from 1, not 0"],
  [[{ ...JOB, perAgent: 1.5 }], "'perAgent' must be a whole number from 1, not 1.5"],
  [[{ ...JOB, backfillSeconds: 0 }], "'backfillSeconds' must be a number above 0, not 0"],
  [[{ ...JOB, limitSeconds: Number.NaN }], "'limitSeconds' must be a number above 0, not NaN"],
  [[{ ...JOB, resources: { mem: -1 } }], "'resources.mem' must be a number from 0, not -1"],
  [[{ ...JOB, resources: {} }], "'resources' needs an amount above 0"],
  [[{ ...JOB, agents: ["A1"], avoidedAgents: ["A1"] }], "agent A1 is in both"],
])("an invalid claim is rejected before it is sent (%#)", async (claims, message) => {
  // Without a subscription, a list that passes the checks would fail with NOT_SUBSCRIBED.
  const scheduler = new Scheduler({ master: "http://master.test", framework: FRAMEWORK });
  await expect(scheduler.claim(claims)).rejects.toThrow(message);
});

const part = (id: string) => anOffer(id, { rimrock_terms: { claim_id: "job-7", claim_offers: 3 } });
const NOTHING = { deliveries: [], others: [] };

test("the offers of a claim are handed over only when all have arrived", () => {
  const offers = new ClaimOffers();
  expect(
    offers.collect({ type: "OFFERS", offers: [part("O1"), anOffer("X"), part("O2")] }),
  ).toEqual({
    deliveries: [],
    others: [anOffer("X")],
  });
  expect(offers.collect({ type: "OFFERS", offers: [part("O3")] }).deliveries).toEqual([
    { claimId: "job-7", offers: ["O1", "O2", "O3"].map(part) },
  ]);
});

test("a withdrawn offer releases the rest of its delivery, and a reconnection forgets it", () => {
  const offers = new ClaimOffers();
  offers.collect({ type: "OFFERS", offers: [part("O1"), part("O2")] });
  expect(offers.collect({ type: "RESCIND", offer_id: { value: "X" } })).toEqual(NOTHING);
  expect(offers.collect({ type: "RESCIND", offer_id: { value: "O1" } }).others).toEqual([
    part("O2"),
  ]);
  expect(offers.collect({ type: "OFFERS", offers: [part("O4"), part("O5")] })).toEqual(NOTHING);
  const framework_id = { value: "F1" };
  offers.collect({
    type: "SUBSCRIBED",
    framework_id,
    heartbeat_interval_seconds: 1,
    resumed: true,
  });
  expect(offers.collect({ type: "OFFERS", offers: [part("O6")] })).toEqual(NOTHING);
});

test("an offer that is withdrawn while the scheduler is busy still completes its delivery", async () => {
  const size = "cpus:8;mem:64";
  const agents = { a1: size, a2: size, a3: size };
  const { cluster, scheduler, run, events, seen } = await subscribed(newCluster({ agents }));
  await cluster.advance("5s");
  const busy = gate();
  run.onEvent = () => busy.opened;
  const ordinary = seen("OFFERS").flatMap(({ offers }) => offers);
  await cluster.wait(scheduler.reconcile(["keeps the handler busy"]));
  await cluster.wait(scheduler.suppress({ roles: ["web"] }));
  await cluster.wait(scheduler.decline(ordinary, { filters: { refuse_seconds: 3_600 } }));
  await cluster.wait(scheduler.claim([{ ...JOB, count: 3 }]));
  await cluster.advance("10s");
  const mark_agent_gone = { agent_id: ordinary[0].agentId };
  await cluster.wait(cluster.operator.change({ type: "MARK_AGENT_GONE", mark_agent_gone }));
  await cluster.advance("1s");
  busy.open();
  await cluster.until(() => seen("RESCIND").length > 0);
  const offers = new ClaimOffers();
  expect(events.flatMap((event) => offers.collect(event).deliveries)).toHaveLength(1);
});

test("only a task that ends in time fits a backfill offer", () => {
  const backfill = anOffer("O1", { rimrock_terms: { until_seconds: 160 } });
  const limits = [60, 61, undefined];
  expect(limits.map((limit) => fitsOffer(backfill, limit, 100_000))).toEqual([true, false, false]);
  expect(fitsOffer(anOffer("O2"), undefined)).toBe(true);
});

test("a task's time limit is Mesos' own field, and contradicts 'endless'", () => {
  expect(taskTerms({ limitSeconds: 1.5, unit: "gang" })).toEqual({
    max_completion_time: { nanoseconds: 1_500_000_000n },
    rimrock_terms: { unit: "gang" },
  });
  expect(() => taskTerms({ limitSeconds: 0 })).toThrow("must be a number above 0");
  expect(() => taskTerms({ limitSeconds: 5, endless: true })).toThrow("cannot have");
});
