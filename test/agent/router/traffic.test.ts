/** The router's counts for each service, and what the agent concludes and reports from them. */
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { TrafficReports } from "../../../agent/gateway/traffic-reports.ts";
import { Traffic } from "../../../agent/router/traffic.ts";
import { deferred } from "../../../agent/system/waiting.ts";
import { requestsIn, TALLY } from "../../../worker/protocol/link/traffic.ts";
import { routeTo } from "./scene.ts";

function taken({ table }) {
  const { tally, origin: _, ...rest } = table.takeTraffic()["/web"];
  const [errors, abandoned] = [tally[TALLY.errors], tally[TALLY.abandoned]];
  return { requests: requestsIn(tally), errors, abandoned, ...rest };
}

test("each request counts once for its service, including the router's own errors", async () => {
  const app = ({ url }, response) => response.writeHead(Number(url.slice(1))).end();
  const router = await routeTo([app], { emptyWaitMs: 0 });
  for (const path of ["/200", "/404", "/500"]) await router.ask({ path });
  await router.ask({ headers: { host: "unknown.example.com" } });
  const usual = { abandoned: 0, waiting: 0 };
  expect(taken(router)).toEqual({ ...usual, requests: 3, errors: 1, hasInstances: true });
  expect(router.table.takeTraffic()).toEqual({});
  router.publish({ ports: [] });
  expect(await router.ask()).toMatch(/^503/);
  await expect.poll(() => router.metric("responses_5xx")).toBe(2);
  expect(taken(router)).toEqual({ ...usual, requests: 1, errors: 1, hasInstances: false });
  await router.ask();
  router.publish();
  expect(router.table.takeTraffic()).toEqual({});
});

test("a stream counts at its head, and a request without one waits until its client leaves", async () => {
  const arrived = deferred();
  const app = ({ url }, response) => (url === "/stream" ? response.write("a") : arrived.resolve());
  const router = await routeTo([app]);
  const stream = await router.send({ path: "/stream" });
  const hung = router.open({ path: "/hang" }).end();
  await arrived.promise;
  expect(taken(router)).toMatchObject({ requests: 1, waiting: 1 });
  await sleep(1_050);
  stream.destroy();
  await once(hung.destroy(), "error");
  await expect.poll(() => taken(router)).toMatchObject({ requests: 1, abandoned: 1, waiting: 0 });
});

test("a client that withholds its body is not the service's fault", async () => {
  const arrived = deferred();
  const router = await routeTo([() => arrived.resolve()]);
  const upload = () => router.open({ method: "POST", headers: { "content-length": "2" } });
  const unfinished = upload();
  unfinished.write("a");
  await arrived.promise;
  expect(router.table.takeTraffic()).toEqual({});
  const whole = upload().end("ab");
  await expect.poll(() => router.table.takeTraffic()["/web"]?.waiting).toBe(1);
  await sleep(1_050);
  for (const request of [unfinished, whole]) await once(request.destroy(), "error");
  await expect.poll(() => taken(router)).toMatchObject({ requests: 1, abandoned: 1, waiting: 0 });
});

test("a whole request counts although no instance has taken it", async () => {
  const router = await routeTo([() => {}], { emptyWaitMs: 60_000 });
  router.publish({ ports: [] });
  const request = router.open({ method: "POST", headers: { "content-length": "2" } }).end("ab");
  await sleep(2_000);
  await once(request.destroy(), "error");
  await expect.poll(() => router.table.takeTraffic()["/web"]?.tally[TALLY.abandoned]).toBe(1);
});

/** An agent that has run for a minute. `run` calls `each` every 5 s. */
async function openAgent() {
  const traffic = new Traffic();
  const agent = { nowMs: 6e8, reports: [], hasInstances: true, response: { ok: true } };
  const takeTraffic = async () => {
    const sample = traffic.take();
    return sample ? { "/web": { ...sample, hasInstances: agent.hasInstances } } : {};
  };
  const post = async (_, body) => agent.reports.push(JSON.parse(body)) && agent.response;
  const parts = { hostname: "a", agentId: () => "1", log: () => {} };
  const reports = new TrafficReports({ ...parts, gateway: { takeTraffic }, poster: { post } });
  const run = async (seconds, each = () => {}) => {
    for (let at = 0; at < seconds; at += 5) {
      each(at);
      agent.nowMs += 5_000;
      await reports.round(agent.nowMs);
    }
    return agent.reports.at(-1)?.faults?.["/web"];
  };
  const serve = (count, status, ms = 10, request = {}) => {
    for (let n = 0; n < count; n++) {
      traffic.begin();
      traffic.end(status, ms, { url: "/", client: "10.0.0.1", isSent: true, ...request });
    }
  };
  await run(60);
  const extent = () => agent.reports.at(-1).extents["/web"];
  /** How often the fault has begun or ended. */
  const changes = () =>
    agent.reports.filter((it, at, all) => it.faults["/web"] !== all[at - 1]?.faults["/web"]).length;
  return { agent, traffic, run, serve, extent, changes };
}

test("an idle router sends nothing, and a busy one each request once, in a report a minute", async () => {
  const { agent, run, serve } = await openAgent();
  await run(3_600);
  expect(agent.reports).toEqual([]);
  await run(600, () => serve(10, 200));
  await run(3_600);
  expect(agent.reports.length).toBeLessThanOrEqual(11);
  const counts = agent.reports.map(({ batch }) => requestsIn(batch.tallies["/web"]));
  expect(counts.reduce((a, b) => a + b)).toBe(1_200);
});

test("a batch keeps its ID until it arrives, and an earlier control plane is not retried", async () => {
  const { agent, run, serve } = await openAgent();
  agent.response = { ok: false, error: { code: "STATUS", status: 503, body: "" } };
  await run(120, () => serve(1, 200));
  expect(new Set(agent.reports.map(({ batch }) => batch.id)).size).toBe(1);
  agent.response = { ok: false, error: { code: "STATUS", status: 404, body: "" } };
  agent.reports = [];
  await run(600);
  expect(agent.reports.map(({ batch }) => requestsIn(batch.tallies["/web"]))).toEqual([1, 23]);
});

test("errors are a fault after 30 s, until responses are good or requests stop", async () => {
  const { run, serve } = await openAgent();
  const third = () => [serve(2, 200), serve(1, 500)];
  expect(await run(30, third)).toBeUndefined();
  expect(await run(5, third)).toBe("REQUESTS_FAIL");
  expect(await run(10, () => serve(3, 200))).toBe("REQUESTS_FAIL");
  expect(await run(5, () => serve(3, 200))).toBeUndefined();
  expect(await run(60, (at) => at % 10 || serve(1, 502))).toBe("REQUESTS_FAIL");
  expect(await run(120)).toBeUndefined();
});

test("a quiet site whose pages fail beside a monitor's requests has one partial fault", async () => {
  const { run, serve, extent, changes } = await openAgent();
  const monitor = () => serve(1, 200, 10, { url: "/health" });
  const broken = (at) => [monitor(), at % 15 || serve(1, 500)];
  await run(600, monitor);
  expect(await run(75, broken)).toBe("REQUESTS_FAIL");
  expect(await run(3_600, broken)).toBe("REQUESTS_FAIL");
  expect([extent(), changes()]).toEqual([{ type: "PART" }, 1]);
  expect(await run(60, monitor)).toBeUndefined();
});

test("a site with one request a minute is judged by its last requests", async () => {
  const { run, serve, changes } = await openAgent();
  await run(3_600, (at) => at % 60 || serve(1, 200));
  const fifth = (at) => at % 60 || serve(1, at % 300 ? 200 : 500);
  expect(await run(1_500, fifth)).toBe("REQUESTS_FAIL");
  await run(36_000, fifth);
  expect(changes()).toBe(1);
  expect(await run(600, (at) => at % 60 || serve(1, 200))).toBeUndefined();
});

test("bursts that fail a third of the requests are one fault", async () => {
  const { run, serve, changes } = await openAgent();
  expect(await run(3_600, (at) => serve(100, at % 60 < 20 ? 503 : 200))).toBe("REQUESTS_FAIL");
  expect(changes()).toBe(1);
});

test("a busy site's fault begins after 30 s, however long it was well", async () => {
  const { run, serve } = await openAgent();
  await run(600, () => serve(100, 200));
  const quarter = () => [serve(75, 200), serve(25, 500)];
  expect([await run(35, quarter), await run(10, quarter)]).toEqual([
    "REQUESTS_FAIL",
    "REQUESTS_FAIL",
  ]);
});

test("an outage stays one while a few requests pass, and becomes partial when many do", async () => {
  const { run, serve, extent } = await openAgent();
  await run(600, () => serve(10, 200));
  expect([await run(35, () => serve(10, 500)), extent()]).toEqual(["REQUESTS_FAIL", undefined]);
  await run(120, () => [serve(8, 500), serve(2, 200)]);
  expect(extent()).toBeUndefined();
  await run(60, () => [serve(5, 500), serve(5, 200)]);
  expect(extent()).toEqual({ type: "PART" });
});

test.each([
  ["one client on one URL", (at) => ({ url: `/old?t=${at}` }), { type: "URL", path: "/old" }],
  ["a path with control characters", () => ({ url: "/\x9b2J" }), { type: "URL", path: "/?2J" }],
  ["two clients", (at) => ({ url: "/old", client: `10.0.0.${at % 2}` }), undefined],
  ["two URLs", (at) => ({ url: `/old/${at % 2}` }), undefined],
  ["the home page", () => ({ url: "/?a" }), undefined],
  ["the URL that worked last", () => ({ url: "/orders" }), undefined],
])("the extent of failures: %s", async (_, requestAt, expected) => {
  const { run, serve, extent } = await openAgent();
  await run(5, () => serve(1, 200, 10, { url: "/orders?page=1" }));
  expect(await run(60, (at) => serve(3, 500, 10, requestAt(at)))).toBe("REQUESTS_FAIL");
  expect(extent()).toEqual(expected);
});

test("an outage lasts while only a monitor is left, and until requests succeed", async () => {
  const { run, serve, extent } = await openAgent();
  await run(5, () => serve(1, 200, 10, { url: "/style.css" }));
  await run(60, () => serve(3, 500));
  const monitor = () => serve(1, 500, 10, { url: "/health" });
  const scanner = (at) => [monitor(), at === 300 && serve(1, 404)];
  expect([await run(600, scanner), extent()]).toEqual(["REQUESTS_FAIL", undefined]);
  await run(200, () => [monitor(), serve(1, 200)]);
  expect(extent()).toEqual({ type: "URL", path: "/health" });
});

test.each([
  ["nothing has worked yet", 0, true],
  ["the router cannot reach it", 1, false],
])("one caller's failures are an outage if %s", async (_, successes, isSent) => {
  const { run, serve, extent } = await openAgent();
  serve(successes, 200);
  const call = () => serve(3, 502, 10, { url: "/graphql", isSent });
  expect([await run(200, call), extent()]).toEqual(["REQUESTS_FAIL", undefined]);
});

test("requests hang although a monitor's get responses", async () => {
  const { run, serve, traffic } = await openAgent();
  expect(await run(90, (at) => [traffic.begin(), at % 20 || serve(1, 200)])).toBe("REQUESTS_HANG");
});

test("a fault ends although a few requests still fail regularly", async () => {
  const { run, serve } = await openAgent();
  expect(await run(60, (at) => at % 10 || serve(10, 500))).toBe("REQUESTS_FAIL");
  expect(await run(180, (at) => [serve(9, 200), at % 10 || serve(1, 500)])).toBeUndefined();
});

test("a site that stays down with a visitor every 11 minutes has one fault", async () => {
  const { run, serve, agent } = await openAgent();
  await run(36_000, (at) => at % 660 || serve(1, 500));
  const faults = agent.reports.map((it) => it.faults["/web"] ?? "-");
  expect(faults.join("")).toMatch(/^-+(REQUESTS_FAIL)+$/);
});

test("the router knows which client, path and instance its failures have in common", async () => {
  const answer = (status) => (_, response) => response.writeHead(status).end();
  const router = await routeTo([answer(200), answer(500)]);
  const origin = async (...requests) => {
    for (const request of requests) for (const _ of [1, 2]) await router.ask(request);
    return router.table.takeTraffic()["/web"].origin;
  };
  const { client, instanceId } = await origin({ path: "/a" });
  expect([client, instanceId]).toEqual([expect.stringContaining("127.0.0.1"), expect.any(String)]);
  const behindProxy = (ip) => ({ headers: { "x-forwarded-for": ip } });
  expect(await origin(behindProxy("10.0.0.1"), behindProxy("10.0.0.2"))).toEqual({ instanceId });
});

test("requests hang if their clients give up, or if they pile up", async () => {
  const { run, serve, traffic } = await openAgent();
  expect(await run(35, () => serve(1, undefined, 3_000))).toBe("REQUESTS_HANG");
  expect(await run(20, () => serve(1, 200))).toBeUndefined();
  expect(await run(35, () => traffic.begin())).toBe("REQUESTS_HANG");
});

test.each([
  ["a few errors", ({ serve }) => [serve(90, 200), serve(10, 500)]],
  ["a burst of errors", ({ serve }, at) => serve(100, at % 300 < 20 ? 503 : 200)],
  ["a quiet site's rare errors", ({ serve }, at) => at % 15 || serve(1, at % 120 ? 200 : 500)],
  ["slow responses", ({ serve }) => serve(10, 200, 20_000)],
  [
    "a quiet site's slow responses",
    ({ traffic }, at) => {
      if (at % 60 === 0) traffic.begin();
      if (at % 60 === 5) traffic.end(200, 6_000, { url: "/" });
    },
  ],
  ["canceled requests", ({ serve }) => [serve(1, 200), serve(9, undefined, 200)]],
  [
    "long polls",
    ({ traffic }, at) => {
      for (let n = 0; at % 60 === 0 && n < 10; n++) {
        if (at > 0) traffic.end(200, 60_000, { url: "/" });
        traffic.begin();
      }
    },
  ],
  [
    "long polls whose clients join one by one",
    ({ traffic }, at) => {
      for (const sinceS of [0, 10, 20, 35, 45].map((joinS) => at - joinS)) {
        if (sinceS < 0 || sinceS % 30 !== 0) continue;
        if (sinceS > 0) traffic.end(200, 30_000, { url: "/" });
        traffic.begin();
      }
    },
  ],
  ["a scanner's odd methods", ({ serve }) => serve(5, 501)],
  [
    "long polls that begin at two times",
    ({ traffic }, at) => {
      for (let n = 0; n < ({ 0: 5, 35: 1 }[at] ?? 0); n++) traffic.begin();
    },
  ],
  [
    "requests to a stopped service",
    ({ serve, agent }) => {
      agent.hasInstances = false;
      serve(10, 503);
    },
  ],
])("no fault: %s", async (_, each) => {
  const scene = await openAgent();
  await scene.run(600, (at) => each(scene, at));
  expect(scene.agent.reports.flatMap(({ faults }) => Object.keys(faults))).toEqual([]);
});
