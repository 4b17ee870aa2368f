/** What counts for a client's share: everything that it holds, shared volumes once. */
import { expect, test } from "vitest";
import { drf } from "../../../worker/core/allocator/policies/drf.ts";
import { Sorter } from "../../../worker/core/allocator/sorter/sorter.ts";
import type { AgentId, FrameworkId } from "../../../worker/protocol/ids.ts";
import type { Resources } from "../../../worker/resources/resource.ts";
import { prng } from "../../../worker/std/prng.ts";

const agentId = "S0" as AgentId;
const client = (name: string) => ({ role: "web", frameworkId: name as FrameworkId });

function disk(thousandths: number, shared: boolean): Resources {
  return [
    {
      name: "disk",
      reservations: [{ type: "DYNAMIC", role: "web" }],
      disk: { persistence: { id: "v" }, volume: { mode: "RW", container_path: "data" } },
      ...(shared && { shared: true }),
      kind: "SCALAR",
      thousandths,
    },
  ];
}

function sorter(): Sorter {
  const made = new Sorter(drf);
  made.setTotal({ disk: 1_000_000 });
  for (const name of ["a", "b"]) made.activate(client(name));
  return made;
}

const first = (made: Sorter): string | undefined =>
  [...made.order({ random: prng(1) })].map(({ frameworkId }) => frameworkId)[0];

test("two copies of a shared volume count as one, two volumes as two", () => {
  const sharing = sorter();
  for (let copy = 0; copy < 2; copy++) {
    sharing.count({ ...client("a"), agentId, resources: disk(60_000, true) }, 1);
  }
  sharing.count({ ...client("b"), agentId, resources: disk(100_000, false) }, 1);
  expect(first(sharing)).toBe("a");
  const owning = sorter();
  for (let copy = 0; copy < 2; copy++) {
    owning.count({ ...client("a"), agentId, resources: disk(60_000, false) }, 1);
  }
  owning.count({ ...client("b"), agentId, resources: disk(100_000, false) }, 1);
  expect(first(owning)).toBe("b");
});

test("a shared volume counts until its last copy is given back", () => {
  const made = sorter();
  const held = { ...client("a"), agentId, resources: disk(60_000, true) };
  made.count(held, 1);
  made.count(held, 1);
  made.count({ ...client("b"), agentId, resources: disk(50_000, false) }, 1);
  made.count(held, -1);
  expect(first(made)).toBe("b");
  made.count(held, -1);
  expect(first(made)).toBe("a");
});

test("the same volume at another framework counts there too", () => {
  const made = sorter();
  made.count({ ...client("a"), agentId, resources: disk(60_000, true) }, 1);
  made.count({ ...client("b"), agentId, resources: disk(60_000, true) }, 1);
  made.count({ ...client("b"), agentId, resources: disk(1_000, false) }, 1);
  expect(first(made)).toBe("a");
});

test("between an offer that is accepted and its tasks, a client's turns are not forgotten", () => {
  const made = sorter();
  const held = { ...client("a"), agentId, resources: disk(1_000, false) };
  made.tookTurn(client("a"));
  made.deactivate(client("a"));
  made.count(held, 1);
  made.removeIdle();
  // In one turn of the master: the offer ends, and then what it became is held.
  made.count(held, -1);
  made.count(held, 1);
  made.removeIdle();
  made.count(held, -1);
  made.activate(client("a"));
  expect(first(made)).toBe("b");
});

test("a client that wants nothing and holds nothing at an allocation is forgotten, its turns too", () => {
  const made = sorter();
  made.tookTurn(client("a"));
  made.deactivate(client("a"));
  made.removeIdle();
  made.activate(client("a"));
  expect(first(made)).toBe("a");
});
