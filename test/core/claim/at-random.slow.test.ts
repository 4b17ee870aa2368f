/**
 * Gangs in two roles among small tasks that take whatever they can, while agents come free in turn
 * and the master restarts. Every turn checks the invariants; the end checks that all gangs ran.
 */

import { expect, test } from "vitest";
import { shownQuantities } from "../../../worker/resources/spare.ts";
import { type Prng, prng } from "../../../worker/std/prng.ts";
import { demandsCoverage, seeds } from "../../support/search.ts";
import { cpusIn, Market } from "./market.ts";

const TEAMS = ["lab", "bio"];
const ROUNDS_MAX = 400;

function play(seed: number): { readonly backfilled: number; readonly restarts: number } {
  const random = prng(seed);
  const agents = 2 + random.below(3);
  const market = new Market(agents, ["batch"]);
  const hasLimits = random.below(3) > 0;
  const limit = (): number | undefined => (hasLimits ? 3 + random.below(25) : undefined);
  const halves = () => [2, 2].map((cpus) => ({ cpus, limitSeconds: limit() }));
  market.occupy(...Array.from({ length: agents }, halves));
  market.request("batch", { backfill_roles: ["batch"] });
  const gangOf = (role: string, id: number) => ({
    id: `gang-${id}`,
    role,
    count: 2 + random.below(agents - 1),
    resources: { cpus: 2 + random.below(3) },
    per_agent: 1,
    together: true,
  });
  const waiting = new Map(TEAMS.map((role) => [role, [gangOf(role, 1), gangOf(role, 2)]]));
  for (const [role, claims] of waiting) {
    market.subscribe(role);
    if (random.below(4) === 0) market.quota(role, "limits", 4 * agents);
    market.request(role, { claims });
  }
  const seen = { backfilled: 0, restarts: 0 };
  let promised: { readonly seq: number; readonly startMs: number } | undefined;

  const answerOffers = (): void => {
    for (const [role, claims] of waiting) {
      // A role's second gang may start while its first has no room.
      for (const gang of [...claims]) {
        const offers = market.delivered(role).filter((it) => it.delivery.claimId === gang.id);
        if (offers.length === 0) continue;
        expect(offers.map(cpusIn)).toEqual(Array(gang.count).fill(gang.resources.cpus));
        for (const it of offers) market.launch(it, [{ cpus: cpusIn(it), limitSeconds: limit() }]);
        claims.splice(claims.indexOf(gang), 1);
        market.request(role, { claims });
      }
      for (const it of market.offers(role)) if (!it.delivery) market.decline(it, 1_000);
    }
    for (const offer of market.offers("batch")) {
      if (!market.host.state.tables.offer.has(offer.id) || cpusIn(offer) < 1) continue;
      const before = market.host.state.tables.task.size;
      market.launch(offer, [{ cpus: 1, limitSeconds: limit() }]);
      if (offer.untilMs) seen.backfilled += market.host.state.tables.task.size - before;
    }
    // A team without gangs can get a contest offer, for example when a restart has cleared its
    // filters. The claim has no expected start until the team declines that offer.
    for (const [role, claims] of waiting)
      for (const it of claims.length === 0 ? market.offers(role) : [])
        if (it.contest) market.decline(it, 1_000);
  };

  for (let round = 0; [...waiting.values()].flat().length > 0; round++) {
    expect(round, `seed ${seed}: a gang starves`).toBeLessThan(ROUNDS_MAX);
    answerOffers();
    const [first] = market.standings();
    if (first && first.claim.seq === promised?.seq && first.status.state !== "DELIVERED") {
      const latestMs = Math.max(promised.startMs, market.host.nowMs);
      expect(first.expectedStartMs, `seed ${seed}: the start is later`).toBeLessThanOrEqual(
        latestMs,
      );
    }
    const startMs = first?.expectedStartMs;
    promised = first && startMs !== undefined ? { seq: first.claim.seq, startMs } : undefined;
    market.say("tick 2s");
    const tasks = market.host.state.tables.task.rows();
    const [early] = random.shuffle([...tasks]);
    for (const task of tasks) {
      const isDue = (task.terms?.endsMs ?? Number.POSITIVE_INFINITY) <= market.host.nowMs;
      if (isDue || task === early) market.finish(task);
    }
    if (random.below(12) > 0) continue;
    seen.restarts++;
    market.say("evict");
    for (const name of random.shuffle(["batch", ...TEAMS])) market.subscribe(name);
  }
  return seen;
}

test("every gang starts whole, and the first claim's start never gets later", () => {
  const results = Array.from(seeds(5), play);
  if (!demandsCoverage) return;
  expect(results.some(({ backfilled }) => backfilled > 0)).toBe(true);
  expect(results.some(({ restarts }) => restarts > 0)).toBe(true);
});

const NAMES = ["lab", "bio", "web", "batch"];

/** One thing that a framework, an agent or an operator might do. */
function disturb(market: Market, random: Prng): void {
  const { tables } = market.host.state;
  const pick = <T>(items: readonly T[]): T | undefined => items[random.below(items.length || 1)];
  const [name = "", agent] = [pick(NAMES), `a${1 + random.below(4)}`];
  const [offer, task] = [pick(tables.offer.rows()), pick(tables.task.rows())];
  const claim = (id: string) => ({
    id,
    role: name,
    count: 1 + random.below(4),
    resources: { cpus: id === "x" ? 2 : 1 + random.below(5) },
    together: name < "c" || random.below(4) === 0,
    per_agent: pick([1, undefined, undefined]),
    backlog: pick([0, 0, 5]),
    similar: pick([0, 0, 8]),
    ports: { lab: [31000, 0], bio: [0, 0, 0], web: [31000] }[name],
  });
  const request = () =>
    market.request(name, {
      claims: (pick([["x"], ["x"], ["y", "x"], ["y"], []]) ?? []).map(claim),
      backfill_roles: [name],
      keep: pick([
        [],
        [{ id: "x", role: name }],
        [{ id: "x", role: name, resources: { cpus: 2 } }],
      ]),
      every_agent: pick([[], [{ id: "x", role: name, resources: { cpus: 1 }, ports: [31001] }]]),
    });
  const terms = pick([undefined, undefined, { keep_for: "x" }, { spare: true }]);
  const work = { cpus: 1 + random.below(2), limitSeconds: pick([20, 60, 90, undefined]) };
  const ports = pick(["31000-31000", "31002-31009", undefined, undefined]);
  const launch = () =>
    offer && market.launch(offer, [{ ...work, ports, terms, endless: random.below(12) === 0 }]);
  const finish = () => task && market.finish(task, pick(["TASK_FINISHED", "TASK_FAILED"]));
  const rarely = [
    () => market.quota(name, "limits", 1 + random.below(12)),
    () => market.quota(name, "guarantees", random.below(7)),
    () => market.weight(name, 1 + random.below(5)),
    () => market.policy(pick(["drf", "priority", "random"])),
    () => market.say(`silent ${agent}`),
    () => market.say(`agent ${agent} cpus=${2 + random.below(3)} cpus(${name})=${random.below(3)}`),
    () => market.say(`suppress ${name}`),
    () => market.say(`close ${name}`),
    () => market.say("evict"),
    () => market.say("tick 31s"),
  ];
  pick([
    ...[request, request, launch, launch, launch, launch, finish, finish],
    () => offer && market.decline(offer),
    () => market.say("tick 1s"),
    () => market.subscribe(name),
    () => pick(rarely)?.(),
  ])?.();
}

test("the invariants hold and the planner comes to rest, whatever happens", () => {
  for (const seed of seeds(3)) {
    const random = prng(seed);
    const market = new Market(4, NAMES);
    for (let step = 0; step < 150; step++) {
      disturb(market, random);
      for (let turns = 0; (market.host.nextDueMs() ?? 1) === 0; turns++) {
        expect(turns, `seed ${seed}, step ${step}`).toBeLessThan(10);
        market.apply({ type: "TIMER_DUE" });
      }
    }
  }
});

test("no claim waits for tasks on spare CPUs, which never end by themselves", () => {
  let evicted = 0;
  for (const seed of seeds(3)) {
    const random = prng(seed);
    const market = new Market(0, []);
    const subscribe = () => {
      market.say(
        "framework batch --roles=batch --capabilities=REVOCABLE_RESOURCES --failover=9999",
      );
      market.subscribe("lab");
    };
    const agents = ["a1", "a2", "a3"];
    for (const name of agents) market.say(`agent ${name} cpus=4 mem=400 --features=spare_cpus`);
    subscribe();
    const claim = {
      resources: { cpus: 1 + random.below(2), mem: 100 * (1 + random.below(2)) },
      count: 2 + random.below(3),
      together: random.below(2) === 0,
    };
    for (let round = 0; claim.count > 0; round++) {
      expect(round, `seed ${seed}: the claim starves`).toBeLessThan(40);
      for (const name of agents) market.say(`spare ${name} ${random.below(5)}`);
      if (round === 8) market.claim("lab", claim);
      const delivered = market.delivered("lab");
      for (const { id, delivery } of delivered) {
        const { cpus, mem } = claim.resources;
        const size = `cpus=${cpus * delivery.instances} mem=${mem * delivery.instances}`;
        market.say(`accept lab ${id} launch ${id} ${size}`);
        claim.count -= delivery.instances;
      }
      if (delivered.length > 0) market.request("lab", { claims: [] });
      if (delivered.length > 0 && claim.count > 0) market.claim("lab", claim);
      for (const offer of market.offers("lab")) if (!offer.delivery) market.decline(offer, 1_000);
      for (const offer of market.offers("batch")) {
        const { cpus_revocable: spare, mem } = shownQuantities(offer.resources);
        const task = spare >= 500 && mem >= 100_000 ? ` launch ${offer.id} spare=0.5 mem=100` : "";
        market.say(`accept batch ${offer.id}${task} --refuse=1`);
      }
      market.say("tick 2s");
      for (const { agentId, id } of market.host.state.index.victims()) {
        market.say(`update ${market.nameOf(agentId)} batch ${id} TASK_KILLED`);
        evicted++;
      }
      if (random.below(10) > 0) continue;
      market.say("evict");
      subscribe();
    }
  }
  if (demandsCoverage) expect(evicted).toBeGreaterThan(0);
});
