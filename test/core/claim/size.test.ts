/** A reclaiming claim's size after its last victim has ended, when no rival is above its due. */
import { expect, test } from "vitest";
import { askedOf } from "../../../worker/core/facts/claim.ts";
import { sized, stillNarrowed } from "../../../worker/core/request/size.ts";

const cpus = (count: number) => [
  { name: "cpus", kind: "SCALAR", reservations: [], thousandths: count * 1_000 },
];
const ports = (count: number) =>
  count > 0
    ? [{ name: "ports", kind: "RANGES", reservations: [], ranges: [[31_000, 30_999 + count]] }]
    : [];

test.each([
  ["that has grown keeps its size", { asked: 1, served: 0, held: 4 }, 8],
  ["that was shrunk keeps its size", { asked: 20, served: 0, held: 4 }, 8],
  ["does not claim launched instances again", { asked: 1, served: 4, held: 4 }, 4],
  [
    "without room for an instance gets the size that was sent",
    { asked: 1, served: 0, held: 0.5 },
    1,
  ],
  ["with one instance's ports keeps its size", { asked: 1, served: 0, held: 1, heldPorts: 2 }, 8],
  [
    "with too few ports for an instance gets the size that was sent",
    { asked: 1, served: 0, held: 4, heldPorts: 1 },
    1,
  ],
])("a claim %s", (_, { asked, served, held, heldPorts = 0 }, expected) => {
  const claim = { frameworkId: "f", id: "c", role: "b", resources: { cpus: 1_000 } };
  const sent = {
    ...claim,
    ...(heldPorts > 0 && { ports: [0, 0] }),
    count: asked,
    asked: { count: asked, most: 20 },
  };
  const hold = {
    wanted: [...cpus(4), ...ports(heldPorts && 8)],
    resources: [...cpus(held), ...ports(heldPorts)],
  };
  const only = (row: object) => ({ get: () => row });
  const state = {
    tables: {
      plan: only({ served }),
      role: only({}),
      belowDue: { size: 0 },
    },
    index: { victims: () => [], holdsOfClaim: () => [hold] },
  };
  expect(sized(state, sent, { ...sent, count: 8 }).count).toBe(expected);
});

test.each([
  ["stays narrowed while it holds resources", undefined, 2],
  ["gets its full count if it becomes a gang", true, 4],
])("a narrowed claim %s", (_, together, expected) => {
  const claim = { frameworkId: "f", id: "c", role: "b", resources: { cpus: 1_000 } };
  const known = { ...claim, count: 2, asked: { count: 4, most: 2, isNarrowed: true } };
  const state = { tables: { plan: new Map() }, index: { holdsOfClaim: () => [{}] } };
  const sent = stillNarrowed(state, { ...claim, count: 4, together }, known);
  expect(askedOf(sent).count).toBe(expected);
});
