import { expect, test } from "vitest";
import { costReport } from "../../worker/http/cost-report.ts";
import { chargesIn, EdgeMeter, ForwardedCharges } from "../../worker/objects/charges.ts";
import type { Charge } from "../../worker/objects/meter.ts";
import type { Stubs } from "../../worker/objects/stubs.ts";
import type { Cause } from "../../worker/ports/meter.ts";
import {
  type BilledUsage,
  billedUsage,
  monthlyBill,
} from "../../worker/protocol/cloudflare/billing.ts";
import { MERGED_HEADER } from "../../worker/protocol/front-door.ts";

const HOUR_MS = 3_600_000;
const usage = (given: Partial<BilledUsage>) => billedUsage((item) => given[item] ?? 0);

test.each([
  // The four examples on the pricing page of Durable Objects.
  [{ object_requests: 1.5e6, awake_seconds: 1e6 }, 5.15],
  [{ object_requests: 3.75e6, awake_seconds: 86.4e6 }, 142.95],
  [{ object_requests: 12_960_100, awake_seconds: 259.2e6 }, 419.3],
  [{ object_requests: 21.61e6, awake_seconds: 4.32e6 }, 20.65],
  [{ worker_requests: 10e6, object_requests: 1e6, rows_written: 50e6, awake_seconds: 3.125e6 }, 5],
  [{ worker_requests: 10e6 + 1, rows_written: 50e6 + 1, awake_seconds: 3.125e6 + 1 }, 18.8],
])("%o costs $%d", (given, dollars) => {
  expect(monthlyBill(usage(given)).dollars).toBe(dollars);
});

function counted(name: string, causes: [Cause, Partial<BilledUsage>][], sinceMs = 0) {
  return { name, counts: { sinceMs, causes: causes.map(([it, of]) => [it, usage(of)] as const) } };
}

test("a report projects its period to a month, and puts the largest cause first", () => {
  const declines = { worker_requests: 144_000, object_requests: 144_000 };
  const objects = [
    counted("master", [
      ["awake", { awake_seconds: 7_200 }],
      ["framework|f1|DECLINE", declines],
      ["framework|secret-id|ACCEPT", { worker_requests: 1 }],
    ]),
    counted("relay-1", [["awake", { awake_seconds: 3_600 }]]),
    counted("relay-2", [["awake", { awake_seconds: 3_600 }]], 9 * HOUR_MS),
  ];
  const period = { fromMs: 8 * HOUR_MS, nowMs: 10 * HOUR_MS };
  const report = costReport(objects, { ...period, frameworks: new Map([["f1", "spark"]]) });
  expect(report.since).toBe("1970-01-01T08:00:00.000Z");
  expect(report.bill.lines.map(({ dollars }) => dollars)).toEqual([12.6, 7.65, 0, 12.5]);
  expect(report.causes.map((it) => [it.description, it.billed_dollars, it.dollars])).toEqual([
    ["DECLINE calls of framework 'spark'", 20.25, 23.33],
    ["relays (which hold the agents' connections) staying awake", 12.5, 4.15],
    ["the master staying awake", 0, 4.15],
    ["ACCEPT calls of removed or hidden frameworks", 0, 0],
  ]);
  expect(report.warnings).toEqual([]);
  expect(JSON.stringify(report)).not.toContain("secret-id");
});

test("a report warns of a short period and of each object that it omits", () => {
  const objects = [counted("master", [], 60_000), { name: "relay-1", failure: "did not respond" }];
  const report = costReport(objects, { fromMs: 0, nowMs: 60_000, frameworks: new Map() });
  expect(report.bill.dollars).toBe(5);
  expect(report.warnings).toEqual([
    "the projection omits relay-1, which did not respond",
    expect.stringContaining("the counts cover only 1 s"),
  ]);
});

/** Makes a request whose route calls the master's methods, and returns what the calls carry. */
function visit(meter: EdgeMeter, request: Request, ...calls: [string, ...unknown[]][]) {
  const carried: (readonly Charge[])[] = [];
  const see = (...args: unknown[]) => carried.push(chargesIn(args, "other"));
  const fetch = (url: string, init: RequestInit) =>
    carried.push(chargesIn(new Request(url, init), "other"));
  const stub = { admit: see, applyCalls: see, merge: see, fetch };
  const { charged, end } = meter.begin(request);
  const master = charged({ master: () => stub } as unknown as Stubs).master();
  for (const [method, ...args] of calls) Reflect.get(master, method)(...args);
  end();
  return carried;
}

test("a request counts once, and one without a call travels with the next call", () => {
  const meter = new EdgeMeter({ isLocal: false });
  const headers = { "User-Agent": "curl/8.5" };
  visit(meter, new Request("https://h/agent-link/v1/relay/relay-7/poll"));
  visit(meter, new Request("https://h/é|x"));
  const request = new Request("https://h/c/blue/services/shop/web", { headers });
  expect(visit(meter, request, ["fetch", "https://o/", {}], ["admit"])).toEqual([
    [
      ["client|curl|GET /services", 1, 1],
      ["agents|poll", 1, 0],
      ["client||GET (unknown path)", 1, 0],
    ],
    [["client|curl|GET /services", 0, 1]],
  ]);
});

const decline = { call: { type: "DECLINE", framework_id: { value: "f|1" } } };

test.each<[string, ...unknown[]]>([
  ["applyCalls", {}, "s", [decline, decline, decline]],
  ["merge", {}, { type: "SCHEDULER_CALL", ...decline }],
])("a request with scheduler calls counts once for its framework: %s", (...call) => {
  const request = new Request("https://h/api/v1/scheduler");
  expect(visit(new EdgeMeter({ isLocal: false }), request, call)).toEqual([
    [["framework|f1|DECLINE", 1, 1]],
  ]);
});

test("a merger forwards each charge once, and adds one for each batch", () => {
  const forwarded = new ForwardedCharges();
  forwarded.add([["framework|f|KILL", 1, 1]]);
  forwarded.add([
    ["framework|f|KILL", 1, 1],
    ["agents|poll", 2, 0],
  ]);
  expect([forwarded.take(), forwarded.take()]).toEqual([
    [
      ["framework|f|KILL", 0, 1],
      ["framework|f|KILL", 2, 2],
      ["agents|poll", 2, 0],
    ],
    [["framework|f|KILL", 0, 1]],
  ]);
});

test.each([
  { isLocal: true, isMerged: true, requests: 3 },
  { isLocal: true, isMerged: false, requests: 1 },
  { isLocal: false, isMerged: true, requests: 1 },
])("a batch of three calls, %o", ({ isLocal, isMerged, requests }) => {
  const headers = new Headers(isMerged ? { [MERGED_HEADER]: "yes" } : {});
  const request = new Request("https://h/api/v1/scheduler", { headers });
  const call = { call: { type: "DECLINE", framework_id: { value: "f|1" } } };
  expect(
    visit(new EdgeMeter({ isLocal }), request, ["applyCalls", {}, "s", [call, call, call]]),
  ).toEqual([[["framework|f1|DECLINE", requests, requests]]]);
});
