import { expect, test } from "vitest";
import { OfferPool } from "../../../worker/sdk/placement/offer-pool.ts";
import { Leftovers } from "../../../worker/sdk/placement/packing.ts";
import { Spread } from "../../../worker/sdk/placement/spread.ts";
import { constraint, offer, place, resources, SMALL } from "../placement/offers.ts";

/** Hosts whose names begin with "f" belong to a fleet. */
function offers(cpus: Record<string, number>, terms = {}) {
  return Object.entries(cpus).map(([host, free]) =>
    offer(host, "", {
      resources: resources(`cpus:${free};mem:1000;disk:1000;gpus:${terms.only_gpus ? 1 : 0}`),
      ...(host.startsWith("f") && { rimrock_terms: { fleet: { name: "cloud", ...terms } } }),
    }),
  );
}

test("instances spread over fixed machines, and then fill the fullest machine of a fleet", () => {
  const cluster = offers({ a: 2, b: 2, f1: 8, f2: 3, f3: 5 });
  const hosts = (instances: number) => place(cluster, {}, { instances }).by("hostname");
  expect(hosts(2)).toEqual({ a: 1, b: 1 });
  expect(hosts(9)).toEqual({ a: 2, b: 2, f2: 3, f3: 2 });
});

test("a service uses a second machine before it fills the first", () => {
  const hosts = (cpus, instances: number) =>
    place(offers(cpus), {}, { instances, wantsTwoHosts: true }).by("hostname");
  expect(hosts({ f1: 8, f2: 4, f3: 6 }, 4)).toEqual({ f2: 3, f3: 1 });
  expect(hosts({ a: 8, f1: 8 }, 4)).toEqual({ a: 3, f1: 1 });
  expect(hosts({ a: 8, b: 8, f1: 8 }, 4)).toEqual({ a: 2, b: 2 });
  expect(hosts({ f1: 8 }, 4)).toEqual({ f1: 4 });
});

test("GROUP_BY on hosts also spreads over the machines of fleets", () => {
  const needs = { constraints: [constraint("hostname GROUP_BY")] };
  const { by } = place(offers({ a: 8, f1: 8, f2: 4 }), needs, { instances: 6 });
  expect(by("hostname")).toEqual({ a: 2, f1: 2, f2: 2 });
});

test.each([
  [{ only_gpus: true }, "takes only work with GPUs"],
  [{ only_every_agent: true }, "closed to the team 'web'"],
])("a machine with %o takes other work only if that runs on every agent", (terms, reason) => {
  const { placements, rejections } = place(offers({ f1: 8 }, terms), {});
  expect(placements).toEqual([]);
  expect(rejections.sentence()).toContain(reason);
  expect(place(offers({ f1: 8 }, terms), {}, { servesAgent: true }).placements).toHaveLength(1);
});

test("a machine for GPUs takes work with GPUs, and work that is pinned to it", () => {
  const machine = offers({ f1: 8 }, { only_gpus: true });
  expect(place(machine, { parts: [{ scalars: { gpus: 1 } }] }).placements).toHaveLength(1);
  expect(place(machine, {}, { claim: { agentId: "f1" } }).placements).toHaveLength(1);
});

test("a temporary machine takes no volume, own or shared", () => {
  const volumes = [{ containerPath: "data", type: "root", sizeMb: 10 }];
  const claim = { reservation: { key: "db", volumes: "NEW" } };
  const placed = (terms, needs) => place(offers({ f1: 8 }, terms), needs, { claim });
  for (const needs of [{ volumes }, { abilities: ["shared_volumes"] }]) {
    expect(placed({}, needs).placements).toHaveLength(1);
    expect(placed({ temporary: true }, needs).rejections.sentence()).toContain("temporary");
  }
});

test("an emptier machine of a fleet waits 2 s for a better agent of a recent batch", () => {
  const leftovers = new Leftovers();
  function batch(nowMs: number, cpus: Record<string, number>, sinceMs = nowMs) {
    const pool = new OfferPool(offers(cpus), { nowMs, random: () => 0, leftovers });
    const wish = { needs: SMALL, instances: 1, spread: new Spread(), sinceMs };
    const host = pool.placer(wish).next()?.site.hostname;
    const [answer] = pool.answers(60);
    return host ?? answer?.call.decline?.filters?.refuse_seconds;
  }
  expect(batch(0, { f1: 4 })).toBe("f1");
  expect(batch(0, { f2: 8 })).toBe(2);
  expect(batch(0, { a: 8 })).toBe("a");
  expect(batch(100, { f1: 3 })).toBe(2);
  expect(batch(2_100, { f1: 3 }, 100)).toBe("f1");
  expect(batch(60_000, { f2: 8 })).toBe("f2");
});
