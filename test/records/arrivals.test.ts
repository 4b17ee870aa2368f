/** Calls that reach the master together share a commit, but not their fate. */

import { expect, test, vi } from "vitest";
import { ControlPlane, type ControlPlaneOptions } from "../../agent/testing/hosts/control-plane.ts";
import { faultyStore } from "../control-plane/checked-store.ts";
import { openApp } from "../control-plane/deployment.ts";

async function start(options: ControlPlaneOptions = {}) {
  const plane = new ControlPlane({ expectsError: () => true, ...options });
  await plane.wake();
  const weigh = async (role: string) => {
    const update_weights = { weight_infos: [{ role, weight: 2 }] };
    const call = { type: "UPDATE_WEIGHTS", update_weights } as const;
    return (await plane.cluster.master.apply({}, { type: "OPERATOR_CALL", call })).type;
  };
  const stored = async (roles: readonly string[]) => {
    plane.master.evict();
    await plane.wake();
    return roles.filter((role) => plane.state.tables.role.has(role));
  };
  return { plane, weigh, stored };
}

const ROLES = ["first", "before", "poison", "after"];
const isPoison = (value: unknown): boolean => JSON.stringify(value).includes("poison");

test("the first call waits for nothing, and all that arrive behind it share one commit", async () => {
  const { plane, weigh, stored } = await start();
  const shared = vi.spyOn(plane.store, "together");
  const roles = Array.from({ length: 50 }, (_, at) => `role-${at}`);
  await Promise.all(roles.map(weigh));
  expect(shared).toHaveBeenCalledOnce();
  expect(await stored(roles)).toEqual(roles);
});

test.each([
  [2, 0],
  [3, 6],
  [50, 20],
])("after a commit of %i requests, the next call waits %i ms", async (requests, waitMs) => {
  const waits: number[] = [];
  let resume = () => {};
  const pause = (durationMs: number) => {
    waits.push(durationMs);
    return new Promise<void>((resolve) => {
      resume = resolve;
    });
  };
  const { plane, weigh } = await start({ ports: { pause } });
  await Promise.all(Array.from({ length: 1 + requests }, (_, at) => weigh(`role-${at}`)));
  const late = weigh("late");
  await plane.clock.runUntil(plane.clock.nowMs);
  expect(plane.state.tables.role.has("late")).toBe(waitMs === 0);
  resume();
  expect([await late, waits]).toEqual(["REPLIED", waitMs === 0 ? [] : [waitMs]]);
});

test("the calls of one request never keep the next one waiting", async () => {
  const pause = vi.fn(async () => {});
  const { plane } = await start({ ports: { pause } });
  const call = { type: "REVIVE", framework_id: { value: "unknown" } } as const;
  const calls = Array.from({ length: 50 }, () => ({ call, bytes: 1 }));
  expect(await plane.cluster.master.applyCalls({}, undefined, calls)).toHaveLength(50);
  expect(pause).not.toHaveBeenCalled();
});

test("a call whose turn throws fails alone", async () => {
  const { weigh, stored } = await start({
    observeMaster: (_, { input }) => {
      if (isPoison(input)) throw new Error("a bug");
      return () => {};
    },
  });
  expect(await Promise.all(ROLES.map(weigh))).toEqual(["REPLIED", "REPLIED", "FAILED", "REPLIED"]);
  expect(await stored(ROLES)).toEqual(["first", "before", "after"]);
});

test("the calls of a commit that cannot be written are tried alone, and count once", async () => {
  const fails: boolean[] = [];
  const failsWrite = () => fails.shift() ?? false;
  const storeFaults = { failsWrite, syncMs: () => 5, survivors: () => 0, onDurable: () => {} };
  const { plane, weigh, stored } = await start({ openStore: faultyStore(storeFaults) });
  // The first call, three saves and their commit, the new life, "before", "poison".
  fails.push(false, false, false, false, true, false, false, true);
  const answers = Promise.all(ROLES.map(weigh));
  await plane.clock.runUntil(plane.clock.nowMs + 100);
  expect(await answers).toEqual(["REPLIED", "REPLIED", "FAILED", "REPLIED"]);
  expect(await stored(ROLES)).toEqual(["first", "before", "after"]);
  expect(plane.state.tables.audit.size).toBe(3);
});

test("the metrics count waiting requests while the clock stands still", async () => {
  const { plane, weigh } = await start();
  const { master } = plane.cluster;
  const metrics = async () => {
    const read = async () => (await openApp(plane.cluster).request("/metrics/snapshot")).text();
    let text = "";
    void read().then((whole) => {
      text = whole;
    });
    await vi.waitUntil(() => plane.clock.runUntil(plane.clock.nowMs + 10).then(() => text), 60_000);
    const json = JSON.parse(text);
    const names = ["rimrock/arrivals/commits", "rimrock/arrivals/waiting", "system/load_1min"];
    return names.map((name) => json[name]);
  };
  await Promise.all(Array.from({ length: 301 }, (_, at) => weigh(`role-${at}`)));
  // A commit takes 250 calls, so 50 wait twice.
  expect(await metrics()).toEqual([3, 1 + 300 + 50, 0]);
  const call = { call: { type: "REVIVE", framework_id: { value: "f" } }, bytes: 1 } as const;
  await master.applyCalls({}, undefined, []);
  await master.applyCalls({}, undefined, new Array(300).fill(call));
  await weigh("last");
  expect(await metrics()).toEqual([6, 351 + 3, 0]);
});
