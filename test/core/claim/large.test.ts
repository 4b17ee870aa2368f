/** A cluster in which a search of all agents takes several turns. Tasks have half of each agent. */
import { expect, test } from "vitest";
import { claimStandings } from "../../../worker/core/claim/standing.ts";
import { checkInvariants } from "../../../worker/core/invariants.ts";
import { nextDueMs, step } from "../../../worker/core/master.ts";
import type { Input } from "../../../worker/core/state/input.ts";
import { assert } from "../../../worker/std/assert.ts";
import { BenchCluster } from "../../bench/allocator-cluster.ts";

test("a search goes on in later turns, and a claim without room looks again within a second", () => {
  const cluster = new BenchCluster({ agents: 500, frameworks: 2, roleEach: true, halfUsed: true });
  const { state } = cluster;
  cluster.wantOffers();
  const turnsOf = (first: Input, nowMs: number): number => {
    let turns = 0;
    do {
      const input: Input = turns === 0 ? first : { type: "TIMER_DUE" };
      step(state, { turn: ++turns, nowMs, seed: turns, principal: {}, input });
    } while ((nextDueMs(state) ?? Number.POSITIVE_INFINITY) <= nowMs && turns < 100);
    return turns;
  };
  const claim = (at: number, counts: readonly number[]): number => {
    const { id, connection } = cluster.frameworks()[at] ?? {};
    assert(id !== undefined && connection?.state === "CONNECTED", "it is subscribed");
    const role = `role-${at}`;
    const gang = { id: "c", role, resources: { cpus: 24 }, together: true };
    const claims = counts.map((count) => ({ ...gang, count }));
    const request = { rimrock: { claims } };
    const call = { type: "REQUEST", framework_id: { value: id }, request } as const;
    return turnsOf({ type: "SCHEDULER_CALL", streamId: connection.streamId, call }, 1_000);
  };
  const holds = () => claimStandings(state, 1_000).map((it) => it.holds.length);
  claim(0, [300]);
  expect(claim(1, [300])).toBeGreaterThan(1);
  expect(holds()).toEqual([300, 0]);
  claim(claimStandings(state, 1_000)[0].claim.role === "role-0" ? 0 : 1, []);
  expect(nextDueMs(state)).toBeLessThanOrEqual(2_000);
  expect(turnsOf({ type: "TIMER_DUE" }, 2_000)).toBeLessThan(100);
  expect(holds()).toEqual([300]);
  expect(checkInvariants(state).filter(({ invariant }) => invariant >= 8)).toEqual([]);
});

test.each([
  ["a gang is offered in one turn", true, [250]],
  ["other instances are offered 100 in a turn", false, [100, 200, 250]],
])("%s", (_, together, expected) => {
  const cluster = new BenchCluster({ agents: 250, frameworks: 1, halfUsed: true });
  const { state } = cluster;
  cluster.wantOffers();
  const { id, connection } = cluster.frameworks()[0] ?? {};
  assert(id !== undefined && connection?.state === "CONNECTED", "it is subscribed");
  const claims = [{ id: "c", role: "web", count: 250, resources: { cpus: 12 }, together }];
  const request = { rimrock: { claims } };
  const call = { type: "REQUEST", framework_id: { value: id }, request } as const;
  cluster.apply({ type: "SCHEDULER_CALL", streamId: connection.streamId, call });
  const totals = new Set<number>();
  for (let turns = 0; state.claims.hasWork && turns < 100; turns++) {
    cluster.apply({ type: "TIMER_DUE" });
    totals.add(state.tables.offer.rows().filter(({ delivery }) => delivery).length);
  }
  expect([...totals].filter((total) => total > 0)).toEqual(expected);
  expect(checkInvariants(state).filter(({ invariant }) => invariant >= 8)).toEqual([]);
});
