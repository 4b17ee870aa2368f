/** What the teams' pages compute. */
import { expect, test } from "vitest";
import { movedLink } from "../../worker/ui/client/links.ts";
import { describeHolds, heldOn } from "../../worker/ui/text/heat.ts";
import { claimState, expectedStart } from "../../worker/ui/text/queue.ts";
import { groupPreemptions } from "../../worker/ui/text/sharing.ts";
import { changesTo, parseTeamDraft, teamDraft } from "../../worker/ui/text/team-draft.ts";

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
    "Keeping 1 of 4 cpus for run a",
    "Keeping 0 of 2 cpus for other work",
  ]);
});

const SETTINGS = {
  weight: 2,
  guarantee: { cpus: 1, disk: 2048, mem: 0 },
  lends: true,
  limit: { cpus: 4, mem: 512 },
  personLimit: { gpus: 1 },
  priority: -1,
  noticeSeconds: 0,
};

test("a team's form returns the settings that it was filled with", () => {
  expect(parseTeamDraft(teamDraft(SETTINGS), SETTINGS)).toEqual({ ok: true, value: SETTINGS });
});

test("an emptied field restores the default, and a deleted resource is removed", () => {
  const empty = { weight: " ", guarantee: "", personLimit: "", priority: "", notice: "" };
  const { value } = parseTeamDraft({ ...empty, limit: "mem=1GB" }, SETTINGS);
  expect(changesTo(value, SETTINGS)).toEqual({
    weight: 1,
    guarantee: { cpus: null, disk: null, mem: null },
    lends: false,
    limit: { cpus: null, mem: 1024 },
    personLimit: { gpus: null },
    priority: 0,
    noticeSeconds: null,
  });
});

test.each(Object.keys(teamDraft(SETTINGS)))("a word is not a valid %s", (field) => {
  expect(parseTeamDraft({ ...teamDraft(SETTINGS), [field]: "much" }, SETTINGS).ok).toBe(false);
});

test.each([
  ["sharing?resource=mem&range=1d", "/ui/teams?resource=mem&range=1d"],
  ["roles/", "/ui/teams"],
  ["roles?role=eng/web", "/ui/teams/eng%2Fweb?tab=settings"],
  ["queue", "/ui/teams?tab=waiting"],
  ["queue?claim=a", "/ui/teams?tab=waiting&claim=a"],
  ["queue?role=ml&claim=a", "/ui/teams/ml?claim=a"],
  ["tasks?role=ml", undefined],
])("the released address %s leads to %s", (path, expected) => {
  expect(movedLink(new URL(`http://cluster.test/ui/${path}`))).toBe(expected);
});

test("an unchanged preemption notice is not sent, because a parent team may decide it", () => {
  const blank = { ...SETTINGS, noticeSeconds: null };
  expect(changesTo({ ...blank, weight: 9 }, blank).noticeSeconds).toBeUndefined();
});
