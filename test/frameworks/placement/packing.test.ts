import { expect, test } from "vitest";
import { OfferPool } from "../../../worker/sdk/placement/offer-pool.ts";
import { Leftovers } from "../../../worker/sdk/placement/packing.ts";
import { siteOf } from "../../../worker/sdk/placement/site.ts";
import { Spread } from "../../../worker/sdk/placement/spread.ts";
import { chooseVictims } from "../../../worker/sdk/placement/victims.ts";
import { constraint, offer, place, poolOf, resources, SMALL } from "./offers.ts";

const PACKED = { ...SMALL, placement: "pack" } as const;

function offers(cpus: Record<string, number>) {
  return Object.entries(cpus).map(([host, free]) =>
    offer(host, "", { resources: resources(`cpus:${free};mem:1000;ports:[1-9]`) }),
  );
}

test("packed instances fill the fullest agent that fits before the next", () => {
  const { by } = place(offers({ a: 8, b: 2, c: 0.5, d: 3 }), PACKED, { instances: 4 });
  expect(by("hostname")).toEqual({ b: 2, d: 2 });
});

test("packing respects MAX_PER, and uses an agent with failed launches last", () => {
  const needs = { ...PACKED, constraints: [constraint("hostname MAX_PER 2")] };
  const failures = { launches: [{ agentId: "b" }], sinceMs: 0, agents: [] };
  const { by } = place(offers({ a: 8, b: 2, c: 4 }), needs, { instances: 3, failures });
  expect(by("hostname")).toEqual({ c: 2, a: 1 });
});

test("a packed instance waits 2 s for a fuller agent of an earlier batch, unless that is full", () => {
  const leftovers = new Leftovers();
  function batch(nowMs: number, cpus: Record<string, number>) {
    const pool = new OfferPool(offers(cpus), { nowMs, random: () => 0, leftovers });
    const wish = { needs: PACKED, instances: 1, spread: new Spread(), sinceMs: 0 };
    const host = pool.placer(wish).next()?.site.hostname;
    const [answer] = pool.answers(60);
    return host ?? answer?.call.decline?.filters?.refuse_seconds;
  }
  expect(batch(0, { a: 2 })).toBe("a");
  expect(batch(0, { b: 4 })).toBe(2);
  expect(batch(100, { a: 1 })).toBe("a");
  expect(batch(200, { b: 4 })).toBe("b");
  expect(batch(1_000, { c: 4 })).toBe(1);
  expect(batch(2_000, { c: 4 })).toBe("c");
});

test("scaling a packed service in empties the hosts with the fewest instances", () => {
  const victims = chooseVictims([..."aaaabbcaddd"], {
    count: 4,
    constraints: [],
    placement: "pack",
    siteOf: (host) => siteOf(offer(host)),
  });
  expect(victims).toEqual([..."cbbd"]);
});

test("instances that do not all fit take nothing, not even ports", () => {
  const spread = new Spread();
  const needs = { ...SMALL, parts: [{ scalars: { cpus: 1 }, ports: [0, 0, 0] }] };
  const placer = poolOf(offers({ a: 3, b: 2 })).placer({ needs, instances: 6, spread });
  expect(placer.all(6)).toBeUndefined();
  expect(spread.counts("hostname").size).toBe(0);
  expect(placer.all(5)).toHaveLength(5);
  expect(placer.all(1)).toBeUndefined();
});

test("perAgent limits the instances on each agent", () => {
  const needs = { ...PACKED, perAgent: 2 };
  const spread = new Spread();
  const placer = poolOf(offers({ a: 8, b: 9 })).placer({ needs, instances: 5, spread });
  expect(placer.all(5)).toBeUndefined();
  expect(placer.all(3)?.map(({ site }) => site.hostname)).toEqual([..."aab"]);
});
