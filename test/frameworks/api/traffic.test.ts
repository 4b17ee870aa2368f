/** Routers' reports become a service's figures, metrics and faults. */
import { expect, test } from "vitest";
import { requestFaults } from "../../../worker/frameworks/services/core/facts/signals.ts";
import { TRAFFIC_PATH } from "../../../worker/protocol/link/traffic.ts";
import { openProject } from "./project.ts";
import { app } from "./shell.ts";

/** 90 requests took 5 to 10 ms, and 10 took 50 to 100 ms. 3 were errors, and 1 was abandoned. */
const TALLY = [3, 1, 1_500, 0, 90, 0, 0, 10, 0, 0, 0, 0, 0, 0, 0];

async function open() {
  const project = await openProject();
  const { cluster } = project;
  await project.apply(app("web"));
  const report = async (n, body) => {
    const { id: agentId, hostname } = cluster.agents[n];
    const whole = { agentId, hostname, ...body };
    return (await cluster.request("POST", TRAFFIC_PATH, whole, { token: "" })).status;
  };
  const count = (n, id, { ageMs = 0, tally = TALLY } = {}) =>
    report(n, { batch: { id, ageMs, tallies: { "/shop/web": tally, "/none": tally } } });
  const total = async (step) => (await project.services.traffic("/shop/web", { step })).total;
  const faults = () => requestFaults(project.state(), "/shop/web").map(({ text }) => text);
  return { ...project, report, count, total, faults };
}

test("the routers' counts are summed once, and last for an hour by minute and two days by hour", async () => {
  const { cluster, count, total, services } = await open();
  expect(await total()).toEqual({ requests: 0, errors: 0, abandoned: 0 });
  expect([await count(0, "a"), await count(1, "b", { ageMs: 300_000 })]).toEqual([200, 200]);
  await count(0, "a");
  const figures = { requests: 200, errors: 6, abandoned: 2, p50_ms: 7.8, p95_ms: 75, p99_ms: 95 };
  expect(await total()).toEqual(figures);
  const { steps } = await services.traffic("/shop/web");
  expect(steps.flatMap(({ requests }, at) => (requests ? at : []))).toEqual([54, 59]);
  await cluster.advance(3_600_000);
  await count(0, "c");
  // This one belongs to the row that the last one has just taken over.
  await count(1, "d", { ageMs: 3_600_000 });
  expect([(await total()).requests, (await total("hour")).requests]).toEqual([100, 400]);
  const metrics = await services.metrics();
  const labels = 'service="/shop/web",role="*"';
  expect(metrics).toContain(`rimrock_service_requests_total{${labels}} 400\n`);
  expect(metrics).toContain(`_duration_seconds_bucket{${labels},le="0.05"} 360\n`);
  expect(metrics).toContain(`_duration_seconds_sum{${labels}} 6\n`);
  expect(metrics).not.toContain("/none");
  await cluster.advance(48 * 3_600_000);
  expect((await total("hour")).requests).toBe(0);
});

test("unknown services do not displace the counts of known ones", async () => {
  const { count, report, total } = await open();
  await count(0, "a");
  const many = Array.from({ length: 500 }, (_, at) => [`/none${at}`, TALLY.with(3, 1e6)]);
  await report(1, { batch: { id: "b", ageMs: 0, tallies: Object.fromEntries(many) } });
  expect((await total()).requests).toBe(100);
});

test("invalid counts and unknown services are rejected", async () => {
  const { count, services } = await open();
  expect(await count(0, "a", { tally: [1] })).toBe(400);
  expect(await count(0, "a", { tally: TALLY.with(0, -1) })).toBe(400);
  await expect(services.traffic("/none")).rejects.toMatchObject({ status: 404 });
});

test("a fault lasts until its router withdraws it, or stops repeating it", async () => {
  const { cluster, report, faults } = await open();
  for (const n of [0, 1]) await report(n, { faults: { "/shop/web": "REQUESTS_HANG" } });
  expect(faults()).toEqual(["Requests get no response at the routers on a, b."]);
  await report(0, { faults: {} });
  await cluster.advance(100_000);
  // As from an agent that has just restarted.
  await report(1, {});
  await cluster.advance(100_000);
  expect(faults()).toEqual(["Requests get no response at the router on b."]);
  await cluster.advance(60_000);
  expect(faults()).toEqual([]);
});
