import { expect, test } from "vitest";
import { decodeCopy } from "../../../worker/frameworks/services/core/facts/copies.ts";
import { brokenInvariant } from "../../../worker/frameworks/services/core/invariants.ts";
import { loadState } from "../../../worker/frameworks/services/core/state.ts";

const common = { seq: 1, id: "a", agentId: "n1", role: "web", sinceMs: 0 };
const own = { ...common, kind: "VOLUME", serviceId: "/db", volumes: [] };
const shared = { ...common, kind: "SHARED", groupId: "/shop", name: "data", sizeMb: 1 };
const reservation = { role: "web", volumeIds: ["data"], isConfirmed: false };
const instance = { id: "a", serviceId: "/db", goal: "STOPPED", incarnation: 0, reservation };

function stateOf(rows = {}, cold = {}) {
  return loadState({
    rows: (table) => rows[table] ?? [],
    cold: (table) => new Map(Object.entries(cold[table] ?? {})),
  });
}

test.each([
  ["CREATING", instance],
  ["CREATING", { ...own, pending: {}, isTemporary: true }],
  ["FILLING", { ...shared, isDetached: true, isTemporary: true }],
  ["KEPT", { ...instance, incarnation: 1 }],
  ["KEPT", { ...own, isKept: true, owned: {} }],
  ["KEPT", shared],
  ["DETACHED", { ...own, owned: {} }],
  ["DETACHED", { ...own, id: "replaced" }],
  ["ORPHANED", own],
  ["ORPHANED", { ...shared, isDetached: true }],
  ["DELETING", { ...instance, goal: "DECOMMISSIONED" }],
])("a copy without a service is %s (case %#)", (name, row) => {
  expect(decodeCopy(stateOf({}, { abandoned: { replaced: 1 } }), row).state).toBe(name);
});

test("the copy of an instance is attached while its service exists", () => {
  const state = { ...stateOf(), services: new Set(["/db"]) };
  expect(decodeCopy(state, { ...instance, incarnation: 1 }).state).toBe("ATTACHED");
});

test("the invariants allow one attached copy for each slot, and no row for a destroyed one", () => {
  const broken = (rows, cold?) => brokenInvariant(stateOf(rows, cold))?.slice(0, 2);
  const other = { ...shared, seq: 2, id: "b" };
  const records = ["0", "1"].map((slot, seq) => ({ seq, record: { slot, key: "a" } }));
  expect(broken({ shared_volume: [shared, { ...other, isDetached: true }] })).toBeUndefined();
  expect(broken({ stray: [own] }, { wiped: { a: {} } })).toBe("13");
  expect(broken({ shared_volume: [shared, other] })).toBe("14");
  expect(broken({ shared_volume: [{ ...shared, isTemporary: true }] })).toBe("14");
  expect(broken({ volume_record: records })).toBe("15");
});
