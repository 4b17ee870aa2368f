import { describe, expect, test } from "vitest";
import { fitTasks } from "../../../agent/cli/commands/run/offer-fit.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { anOffer } from "../scripted-master.ts";

const attributes: mesos.Attribute[] = [
  { name: "rack", type: "TEXT", text: { value: "r1" } },
  { name: "generation", type: "SCALAR", scalar: { value: 3 } },
  { name: "vlans", type: "RANGES", ranges: { range: [{ begin: 10n, end: 20n }] } },
];
const offer = anOffer("O1", { attributes });
const demand = (wanted: { cpus: number; mem: number }, needs: Record<string, string> = {}) => ({
  wanted,
  attributes: new Map(Object.entries(needs)),
});

test("an offer takes as many tasks as it has room for, and no more than are wanted", () => {
  const many = fitTasks(offer, demand({ cpus: 1.5, mem: 64 }), { count: 10, nowMs: 0 });
  expect(many.ok && many.value.length).toBe(2);
  const one = fitTasks(offer, demand({ cpus: 1.5, mem: 64 }), { count: 1, nowMs: 0 });
  expect(one.ok && one.value.length).toBe(1);
});

test("an offer that is too small says what it lacks, and may grow", () => {
  expect(fitTasks(offer, demand({ cpus: 5, mem: 2_048 }), { count: 1, nowMs: 0 })).toEqual({
    ok: false,
    error: {
      isPermanent: false,
      sentence:
        "agent a1.test (A1) has insufficient cpus (needs 5, 4 available) and mem (needs 2048 MB, 1024 MB available)",
    },
  });
});

describe("attributes", () => {
  const small = { cpus: 1, mem: 1 };
  test.each<[Record<string, string>]>([
    [{ rack: "r1" }],
    [{ generation: "3" }],
    [{ generation: "3.0" }],
    [{ vlans: "15" }],
    [{ rack: "r1", vlans: "20" }],
  ])("%o match", (needs) => {
    expect(fitTasks(offer, demand(small, needs), { count: 1, nowMs: 0 }).ok).toBe(true);
  });

  test.each<[Record<string, string>, string]>([
    [{ rack: "r2" }, "agent a1.test (A1) has rack=r1, not r2"],
    [{ generation: "4" }, "agent a1.test (A1) has generation=3, not 4"],
    [{ generation: "" }, "agent a1.test (A1) has generation=3, not "],
    [{ vlans: "21" }, "agent a1.test (A1) has vlans=10-20, not 21"],
    [{ zone: "z" }, "agent a1.test (A1) has no attribute zone"],
    [{ rack: "r1", zone: "z" }, "agent a1.test (A1) has no attribute zone"],
  ])("%o do not, and never will", (needs, sentence) => {
    expect(fitTasks(offer, demand(small, needs), { count: 1, nowMs: 0 })).toEqual({
      ok: false,
      error: { isPermanent: true, sentence },
    });
  });
});

test("a zone, region or hostname selects agents, as it does for a detached run", () => {
  const domain = { fault_domain: { region: { name: "eu" }, zone: { name: "eu-1" } } };
  const on = (needs) =>
    fitTasks({ ...offer, domain }, demand({ cpus: 1, mem: 1 }, needs), { count: 1, nowMs: 0 });
  expect(on({ "@zone": "eu-1", "@region": "eu", hostname: "a1.test" }).ok).toBe(true);
  expect(on({ "@zone": "eu-2" }).error.sentence).toContain("has @zone=eu-1, not eu-2");
  expect(on({ hostname: "a2.test" }).error.sentence).toBe("agent a1.test (A1) is not a2.test");
});

test("a task avoids an agent whose maintenance begins before its timeout", () => {
  const [start, duration] = [1_200n, 600n].map((it) => ({ nanoseconds: it * 1_000_000_000n }));
  const fitAt = (nowSeconds, deadlineMs) =>
    fitTasks(
      { ...offer, unavailability: { start, duration } },
      { ...demand({ cpus: 1, mem: 1 }), deadlineMs },
      { count: 1, nowMs: nowSeconds * 1_000 },
    );
  expect(fitAt(0, 1_300_000).error).toEqual({
    isPermanent: false,
    sentence: expect.stringMatching(/maintenance at 1970-01-01T00:20:00.000Z, before the time/),
  });
  expect(fitAt(1_000).error.sentence).toMatch(/in maintenance or scheduled for it soon/);
  const allowed = [fitAt(0), fitAt(1_000, 1_100_000), fitAt(1_800, 9_000_000)];
  expect(allowed.map(({ ok }) => ok)).toEqual([true, true, true]);
});
