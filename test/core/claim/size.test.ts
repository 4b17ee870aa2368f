/** A reclaiming claim's size after its last victim has ended, when no rival is above its due. */
import { expect, test } from "vitest";
import { sized } from "../../../worker/core/request/size.ts";

const cpus = (count: number) => [
  { name: "cpus", kind: "SCALAR", reservations: [], thousandths: count * 1_000 },
];

test.each([
  ["that has grown keeps its size", { asked: 1, served: 0, held: 4 }, 8],
  ["that was shrunk keeps its size", { asked: 20, served: 0, held: 4 }, 8],
  ["does not claim launched instances again", { asked: 1, served: 4, held: 4 }, 4],
  [
    "without room for an instance gets the size that was sent",
    { asked: 1, served: 0, held: 0.5 },
    1,
  ],
])("a claim %s", (_, { asked, served, held }, expected) => {
  const claim = { frameworkId: "f", id: "c", role: "b", resources: { cpus: 1_000 } };
  const sent = { ...claim, count: asked, asked: { count: asked, most: 20 } };
  const only = (row: object) => ({ get: () => row });
  const state = {
    tables: {
      plan: only({ served }),
      role: only({}),
      belowDue: { size: 0 },
    },
    index: { victims: () => [], holdsOfClaim: () => [{ wanted: cpus(4), resources: cpus(held) }] },
  };
  expect(sized(state, sent, { ...sent, count: 8 }).count).toBe(expected);
});
