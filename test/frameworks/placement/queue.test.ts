import { expect, test } from "vitest";
import { launchQueue } from "../../../worker/frameworks/core/queue.ts";
import { REQUEST_BYTES } from "../../../worker/protocol/limits.ts";
import { Spread } from "../../../worker/sdk/placement/spread.ts";
import { offer, poolOf, resources } from "./offers.ts";

const FOUR_CPUS = { resources: resources("cpus:4") };

function serve(items, offers = [offer("a", "", FOUR_CPUS)]) {
  const seen = { requested: [], launched: [], reasons: [], revived: new Set() };
  const session = {
    frameworkId: "F",
    revive: (role) => seen.revived.add(role),
    batch: { nowMs: 0, offers, deliveries: new Map(), unused: new Map() },
    claims: { launched() {}, demand: { countLaunch() {} } },
  };
  launchQueue(session, poolOf(offers), {
    items,
    pendingOf: ({ id, cpus }) => ({ id, needs: { role: "web", parts: [{ scalars: { cpus } }] } }),
    request({ id, count = 1, bytes = 0, isWithdrawn, peers }) {
      seen.requested.push(id);
      const launch = ({ site }) => {
        seen.launched.push(`${id}@${site.hostname}`);
        return { operation: { type: "LAUNCH" }, author: {}, tasks: 1, bytes };
      };
      return isWithdrawn ? undefined : { count, peers, launch };
    },
    recordReason: ({ id }, reason) => seen.reasons.push(`${id}: ${reason}`),
  });
  return { ...seen, revived: [...seen.revived] };
}

test("work that does not fit holds up no other, and its size is tried once", () => {
  const items = [
    { id: "withdrawn", cpus: 3, isWithdrawn: true },
    { id: "half", cpus: 3, count: 2 },
    { id: "same", cpus: 3 },
    { id: "small", cpus: 1 },
  ];
  expect(serve(items)).toEqual({
    requested: ["withdrawn", "half", "small"],
    launched: ["half@a", "small@a"],
    reasons: [],
    revived: [],
  });
});

test("a step stops at its budget of bytes, and asks for offers again only if work is left", () => {
  const large = { id: "large", cpus: 0.1, bytes: REQUEST_BYTES / 4 };
  const launched = ["large@a", "large@a"];
  expect(serve([{ ...large, count: 2 }])).toMatchObject({ launched, revived: [] });
  expect(serve([{ ...large, count: 3 }])).toMatchObject({ launched, revived: ["web"] });
  expect(serve([large, large, { id: "next", cpus: 1 }])).toMatchObject({
    requested: ["large", "large"],
    revived: ["web"],
  });
});

test("a reason that only offers show is recorded for all pending work of that size", () => {
  const closed = offer("closed", "", { unavailability: { start: { nanoseconds: 0n } } });
  const items = ["first", "second", "third"].map((id) => ({ id, cpus: 3 }));
  expect(serve(items, [offer("a", "", FOUR_CPUS), closed])).toMatchObject({
    launched: ["first@a"],
    reasons: ["second", "third"].map(
      (id) =>
        `${id}: No suitable agent yet: the last agent checked is in maintenance or scheduled for it soon.`,
    ),
  });
});

test("an item with peers spreads over its own instances, not those of equal size", () => {
  const onA = () => new Spread([{ agentId: "a", hostname: "a", attributes: {} }]);
  const items = ["x", "y"].map((id) => ({ id, cpus: 1, peers: { instances: 2, spread: onA() } }));
  expect(serve(items, [offer("a"), offer("b")]).launched).toEqual(["x@b", "y@b"]);
});
