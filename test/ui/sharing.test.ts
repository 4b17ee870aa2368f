/** What the sharing and queue pages compute. */
import { expect, test } from "vitest";
import { describeHolds, heldOn } from "../../worker/ui/text/heat.ts";
import { claimState, expectedStart } from "../../worker/ui/text/queue.ts";
import { blankRole, quotaFractions, roleTree } from "../../worker/ui/text/roles.ts";
import { groupPreemptions, sharesOf } from "../../worker/ui/text/sharing.ts";

function role(name: string, cpus: number, guarantee = 0, settings = {}) {
  const blank = blankRole(name);
  return {
    ...blank,
    allocated: { cpus },
    quota: { guarantee: guarantee ? { cpus: guarantee } : {}, limit: {}, consumed: { cpus } },
    rimrock: { ...blank.rimrock, ...settings },
  };
}
const [LENDS, PREEMPTIBLE] = [{ lends: true }, { notice_seconds: 0 }];

test("a listed parent already includes its subroles, and an added one sums them once", () => {
  const tree = roleTree([role("a", 3), role("a/x", 2), role("b/x", 2), role("b/x/y", 1)]);
  expect(tree.map(({ name, held }) => `${name} ${held.cpus}`)).toEqual([
    "a 3",
    "a/x 2",
    "b 2",
    "b/x 2",
    "b/x/y 1",
  ]);
});

test.each([
  ["nothing while the guarantee is free", [role("b", 4, 0, PREEMPTIBLE)], []],
  ["what the guarantee lacks", [role("b", 7, 0, PREEMPTIBLE)], ["b 3 0", "prod 0 3"]],
  ["nothing by a role that cannot be preempted", [role("b", 7)], []],
  [
    "in proportion to the use above each role's own guarantee",
    [role("b", 5, 2, PREEMPTIBLE), role("c/x", 3, 0, PREEMPTIBLE)],
    ["b 2 0", "c 2 0", "prod 0 4"],
  ],
])("borrowed is %s", (_, others, expected) => {
  const roles = [role("prod", 2, 6, LENDS), ...others];
  const free = roles.reduce((left, { allocated }) => left - allocated.cpus, 10);
  const shares = sharesOf(roleTree(roles), "cpus", { total: 10, free });
  const lines = shares.map((it) => `${it.role} ${it.borrowed} ${it.lent}`);
  expect(lines.filter((line) => !line.endsWith(" 0 0"))).toEqual(expected);
});

test("preemptions are grouped by workload and claim", () => {
  const event = (name: string, claim?: string) => ({
    time: "2026-01-01T00:00:00.000Z",
    task: { id: "t", role: "batch", framework: { id: name, name } },
    preemption: { ground: "PRIORITY", claim: claim && { id: claim, framework: { id: "f" } } },
  });
  const events = [event("a", "x"), event("b", "x"), event("a", "x"), event("a", "y"), event("a")];
  expect(groupPreemptions(events).map((it) => [it.count, it.work, it.claim?.id])).toEqual([
    [2, "framework a", "x"],
    [1, "framework b", "x"],
    [1, "framework a", "y"],
    [1, "framework a", undefined],
  ]);
});

test("an expected start is an upper bound, and is never in the past", () => {
  const claim = { status: "HOLDING", expected_start: new Date(600_000).toISOString() } as const;
  expect([0, 700_000].map((nowMs) => expectedStart(claim, nowMs))).toEqual([
    "within 10 min",
    "any moment",
  ]);
  expect(expectedStart({ status: "HOLDING" }, 0)).toBe("unknown");
  expect(expectedStart({ status: "IMPOSSIBLE" }, 0)).toBe("never");
  expect(claimState({ status: "HOLDING", victim_count: 1 }).word).toBe("preempting");
});

test("an agent's holds are summed, and a hidden claim has no name", () => {
  const holds = [
    { claim: { name: "run a" }, wanted: { cpus: 4 }, held: { cpus: 1 } },
    { wanted: { cpus: 2 }, held: {} },
  ];
  expect([heldOn({ holds }, "cpus"), heldOn({ holds }, "constructor")]).toEqual([1, 0]);
  expect(describeHolds({ holds }, "cpus")).toEqual([
    "Holding 1 of 4 cpus for run a",
    "Holding 0 of 2 cpus for other work",
  ]);
});

test("a role's largest share is compared with its quota of the same resource", () => {
  const quota = { guarantee: { cpus: 1, mem: 200 }, limit: { cpus: 2 }, consumed: {} };
  const shareOf = (held: Record<string, number>, total: Record<string, number>) => {
    const rimrock = { priority: 0, share: 0, dominant: Object.keys(held).at(-1) };
    const node = { ...blankRole("web"), quota, rimrock, depth: 0, isListed: true, held };
    return quotaFractions(node, total);
  };
  const total = { cpus: 10, mem: 1_000 };
  expect(shareOf({ cpus: 1, mem: 500 }, total)).toEqual({ allocated: 0.5, guarantee: 0.2 });
  expect(shareOf({ cpus: 2 }, total)).toEqual({ allocated: 0.2, guarantee: 0.1, limit: 0.2 });
  expect(shareOf({ cpus_revocable: 3, cpus: 2 }, total).allocated).toBe(0.5);
  expect(shareOf({}, total)).toEqual({ allocated: 0, guarantee: 0.1, limit: 0.2 });
  expect(shareOf({}, {})).toEqual({ allocated: 0 });
});
