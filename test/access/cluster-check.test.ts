/** `rimrock cluster check` on the in-process control plane. The e2e test has what needs workerd. */
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { type Check, ok, waitsFor } from "../../agent/cli/cluster-check/check.ts";
import { alarmCheck, restoreCheck } from "../../agent/cli/cluster-check/long-checks.ts";
import {
  callsCheck,
  cpuCheck,
  ownAddressCheck,
  planCheck,
} from "../../agent/cli/cluster-check/plan-checks.ts";
import * as platform from "../../agent/cli/cluster-check/platform-checks.ts";
import { withoutSecrets } from "../../agent/cli/cluster-check/report.ts";
import { type CheckOptions, runChecks } from "../../agent/cli/cluster-check/run-checks.ts";
import { Bucket } from "../../worker/http/bucket.ts";
import type { ProbeResult } from "../../worker/protocol/cloudflare/probe.ts";
import { inProcessTransport } from "../../worker/sdk/transport.ts";
import { Secret } from "../../worker/std/secret.ts";
import { TestDeployment } from "../control-plane/deployment.ts";
import { Checkout } from "./deploy/checkout.ts";
import { User } from "./user.ts";

const SITE = "http://master.example";
const [databaseCheck, bucketCheck, issuersCheck] = platform.roundTripChecks;
const passing: Check = { name: "passing", remedy: "None.", run: async () => ok("fine") };

interface Given extends Partial<CheckOptions> {
  /** May respond in place of the deployment. */
  intercept?(request: Request, pass: () => Promise<Response>): Response | Promise<Response>;
}

/** Runs the checks one by one. The objects' clock follows the real one. */
async function check(site: TestDeployment, checks: readonly Check[], given: Given = {}) {
  const { intercept = (_, pass) => pass() } = given;
  const transport = inProcessTransport((request) =>
    intercept(request, async () => site.edge.fetch(request)),
  );
  let isDone = false;
  const running = runChecks({
    target: { url: SITE, token: site.admin },
    addresses: [],
    table: { quick: checks.map((one) => ({ once: [one] })), long: [] },
    waits: { ...waitsFor(600_000), alarmMs: 0, lateMs: 0, restoreGapMs: 5 },
    interrupted: new AbortController().signal,
    openTransport: () => transport,
    onLine: () => {},
    ...given,
  }).finally(() => {
    isDone = true;
  });
  while (!isDone) {
    await site.clock.runUntil(Date.now());
    await new Promise((resolve) => setTimeout(resolve));
  }
  return await running;
}

async function clusterNames(site: TestDeployment): Promise<string[]> {
  const { clusters, deleting = [] } = await site.json("/clusters");
  return [...clusters.map(({ name }) => name), ...deleting];
}

test("a check that throws or hangs gets a line, and the scratch cluster is removed", async () => {
  const site = await TestDeployment.start();
  const throwing = { ...passing, remedy: "Fix it.", run: () => Promise.reject(new Error("broke")) };
  expect(await check(site, [throwing, passing])).toEqual([
    { check: "passing", result: "failed", measurement: "broke", remedy: "Fix it." },
    { check: "passing", result: "ok", measurement: "fine" },
    { check: "cleanup", result: "ok", measurement: "removed 1 scratch cluster" },
  ]);
  const hanging = { ...passing, run: () => new Promise<never>(() => {}) };
  const [late, ...rest] = await check(site, [hanging], { waits: waitsFor(20) });
  expect(late).toMatchObject({ result: "failed", measurement: expect.stringContaining("17 ms") });
  expect(rest).toMatchObject([{ check: "cleanup", result: "ok" }]);
  expect(await clusterNames(site)).toEqual(["default"]);
});

test("on Cloudflare, a blocked request of the control plane for itself fails a check", async () => {
  const site = await TestDeployment.start();
  const fetch = vi.spyOn(globalThis, "fetch").mockResolvedValue(new Response("", { status: 302 }));
  onTestFinished(() => fetch.mockRestore());
  const resultOn = async (plan, version) => {
    const intercept = (request, pass) =>
      request.url.includes("step=objects") ? Response.json({ edge: { plan, version } }) : pass();
    const [{ result, measurement }] = await check(site, [ownAddressCheck], { intercept });
    return `${result}: ${measurement}`;
  };
  expect(await resultOn("paid")).toMatch(/^skipped/);
  expect(await resultOn("free")).toMatch(/^failed: .*HTTP 302$/);
  expect(fetch).toHaveBeenCalledExactlyOnceWith(`${SITE}/ping`, { redirect: "manual" });
  expect(await resultOn("paid", "1")).toMatch(/^warning: .*HTTP 302$/);
  fetch.mockResolvedValue(new Response("pong"));
  expect(await resultOn("free")).toMatch(/^ok/);
});

test("Ctrl-C while the cluster is being created, or a lost response, leaves nothing", async () => {
  const site = await TestDeployment.start();
  const interrupt = new AbortController();
  const interrupted = await check(site, [passing], {
    interrupted: interrupt.signal,
    intercept: (_, pass) => {
      interrupt.abort();
      return pass();
    },
  });
  expect(interrupted).toMatchObject([{ check: "cleanup", result: "ok" }]);
  const lost = await check(site, [passing], {
    intercept: async ({ method }, pass) => {
      const response = await pass();
      return method === "POST" ? new Response("", { status: 502 }) : response;
    },
  });
  expect(lost.map(({ result }) => result)).toEqual(["failed", "ok"]);
  expect(await clusterNames(site)).toEqual(["default"]);
});

test("a check removes expired scratch clusters, and no others", async () => {
  const site = await TestDeployment.start();
  const kept = ["rimrock-check-90s-0123456789ab", "rimrock-check-0s-mine", "rimrock-check"];
  for (const name of [...kept, "rimrock-check-0s-0123456789ab"])
    await site.json("/clusters", { body: { name } });
  await new Promise((resolve) => setTimeout(resolve, 2));
  const [, cleanup] = await check(site, [passing]);
  expect(cleanup?.measurement).toBe("removed 1 scratch cluster, and 1 that an earlier check left");
  expect(await clusterNames(site)).toEqual(["default", ...kept]);
});

test("long checks share a cluster only if they may", async () => {
  const site = await TestDeployment.start();
  const sharing: Check = { ...passing, sharesCluster: true };
  const table = { quick: [], long: [sharing, passing, sharing, passing] };
  expect((await check(site, [], { table })).at(-1)?.measurement).toBe("removed 3 scratch clusters");
});

test("a removal that fails names the command that finishes it", async () => {
  const site = await TestDeployment.start();
  const [, cleanup] = await check(site, [passing], {
    intercept: ({ method }, pass) =>
      method === "DELETE" ? new Response("down", { status: 502 }) : pass(),
  });
  const [, name] = await clusterNames(site);
  expect(cleanup).toMatchObject({
    result: "failed",
    remedy: expect.stringContaining(`rimrock cluster delete ${name} --force`),
  });
});

test("only the administrator can check, or probe, and only a scratch cluster", async () => {
  const user = new User(await TestDeployment.start());
  const { site } = user;
  const env = { RIMROCK_TOKEN: (await site.token({ kind: "operator", principal: "o" })).token };
  const { code, out } = await user.run(`cluster check --json --master ${SITE}`, { env });
  expect([code, JSON.parse(out).checks]).toMatchObject([
    1,
    [{ check: "scratch cluster", remedy: expect.stringContaining("administrator's token") }],
  ]);
  expect((await user.run("cluster check --address example.com")).code).toBe(2);

  const name = "rimrock-check-90s-0123456789ab";
  await site.json("/clusters", { body: { name } });
  const operator = await site.token({ kind: "operator", principal: "o" }, `/c/${name}`);
  const status = (path: string, as = site.admin) => site.status(path, { as, body: {} });
  expect(await status("/probe?step=database")).toBe(409);
  expect(await status(`/c/${name}/probe?step=database`, operator.token)).toBe(403);
  expect(await status(`/c/${name}/probe?step=database`)).toBe(200);
  for (const query of ["", "step=all", "step=evict&alarm_seconds=121"])
    expect(await status(`/c/${name}/probe?${query}`)).toBe(400);
});

test("a control plane without the routes gives skipped lines", async () => {
  const site = await TestDeployment.start();
  const lines = await check(site, [platform.depthCheck, bucketCheck, platform.billCheck], {
    intercept: ({ url }, pass) =>
      /\/(probe|cost)/.test(url) ? site.edge.request("/no-such-route") : pass(),
  });
  const line = { result: "skipped", measurement: expect.stringContaining("too old") };
  expect(lines).toMatchObject([line, line, line, { result: "ok" }]);
});

test("the platform's measurements are judged", async () => {
  const site = await TestDeployment.start();
  const object = { kind: "master", knowsName: true, isolate: "b", instance: "", refusedCalls: 0 };
  const objects = (edge: object, changed = {}) => ({
    edge: { isolate: "a", ...edge },
    objects: [{ ...object, ...changed }],
  });
  const counted = (plan: string, calls: object) => ({
    ...objects({ plan, version: "1" }),
    calls: { arrived: 1_050, needed: 500, ...calls },
  });
  const refused = { arrived: 1_000, error: "Too many", isRecognized: true };
  const reworded = { ...refused, error: "New words", isRecognized: false };
  const eu = { jurisdiction: "eu" };
  const cases: readonly (readonly [Check, ProbeResult, string, string])[] = [
    [platform.placeCheck, objects(eu, eu), "ok", "in the jurisdiction eu"],
    [platform.placeCheck, objects(eu), "failed", "outside the jurisdiction eu: master"],
    [platform.placeCheck, objects({ location: "weur" }), "ok", "near weur"],
    [platform.namesCheck, objects({}, { knowsName: false }), "failed", "names: master"],
    [platform.namesCheck, objects({ version: "2" }, { version: "1" }), "warning", "master"],
    [platform.isolatesCheck, objects({}), "ok", "its own memory"],
    [platform.timesCheck, { times: { callMs: 250, commitMs: 500 } }, "ok", "250 ms"],
    [platform.timesCheck, { times: { callMs: 251, commitMs: 260 } }, "warning", "251 ms"],
    [platform.timesCheck, { times: { callMs: 1, commitMs: 252 } }, "warning", "252 ms"],
    [platform.depthCheck, { chain: { calls: 7, error: "deep" } }, "ok", "after 7 calls"],
    [platform.depthCheck, { chain: { calls: 6, error: "deep" } }, "failed", "deep"],
    [platform.secondAlarmCheck, { secondAlarmMs: 2_000 }, "ok", "after 2 s"],
    [platform.secondAlarmCheck, { secondAlarmMs: 2_100 }, "warning", "after 2.1 s"],
    [platform.secondAlarmCheck, {}, "failed", "did not fire"],
    [planCheck, objects({}), "skipped", "not run on Cloudflare"],
    [planCheck, counted("paid", {}), "ok", "more than the Free plan's"],
    [planCheck, counted("paid", refused), "failed", "RIMROCK_PLAN is paid, but"],
    [planCheck, counted("free", refused), "ok", "1000 calls, and Rimrock needs 500"],
    [planCheck, counted("free", {}), "warning", "RIMROCK_PLAN is free, but"],
    [planCheck, counted("free", reworded), "failed", "New words"],
    [callsCheck, {}, "skipped", "'plan'"],
    [callsCheck, counted("paid", { ...refused, needed: 1_000 }), "ok", "needs 1000"],
    [callsCheck, counted("paid", { ...refused, needed: 1_001 }), "failed", "needs 1001"],
    [callsCheck, counted("paid", reworded), "failed", "New words"],
    [alarmCheck, {}, "failed", "late"],
    [alarmCheck, { wakeUp: { lateMs: 1, startedByAlarm: false } }, "skipped", "a request"],
  ];
  let result: ProbeResult = {};
  site.options = { probeObjects: async () => result };
  site.newEdge();
  const checks = cases.map(([one, measured]) => ({
    ...one,
    run: (scene) => {
      result = measured;
      return one.run(scene);
    },
  }));
  expect((await check(site, checks)).slice(0, -1)).toMatchObject(
    cases.map(([, , result, text]) => ({ result, measurement: expect.stringContaining(text) })),
  );
});

test("a control plane without a step of the probe gives a skipped line", async () => {
  const site = await TestDeployment.start();
  const [line] = await check(site, [platform.secondAlarmCheck], {
    intercept: (request) =>
      site.edge.fetch(new Request(request.url.replace("second-alarm", "newer"), request)),
  });
  expect(line).toMatchObject({ result: "skipped", measurement: expect.stringContaining("old") });
});

test.each([
  ["strict", "strict", "ok"],
  [undefined, "trusted", "ok"],
  ["strict", undefined, "failed"],
  ["strict", "trusted", "warning"],
  [undefined, undefined, "warning"],
])("with the chosen mode %s, the stored mode %s is %s", async (chosen, stored, result) => {
  const site = await TestDeployment.start();
  if (stored) await site.json("/isolation", { method: "PUT", body: { mode: stored } });
  const inChosenMode: Check = {
    ...platform.isolationCheck,
    async run(scene) {
      if (chosen) await scene.operator.isolation.set({ mode: chosen });
      return await platform.isolationCheck.run(scene);
    },
  };
  expect((await check(site, [inChosenMode]))[0]).toMatchObject({ result });
});

test.each([
  ["/nothing", "ok", "and a login with a password responded"],
  ["/agent/install", "failed", "the install script got HTTP 503: the Worker exceeded its CPU"],
  ["/openapi.json", "failed", "OpenAPI got HTTP 503: the Worker exceeded its CPU"],
  ["/credentials", "failed", "setting a password got HTTP 503: the Worker exceeded its CPU"],
  ["/whoami", "failed", "a login with a password got HTTP 503: the Worker exceeded its CPU"],
])("error 1102 at %s is %s", async (path, result, text) => {
  const site = await TestDeployment.start();
  const [line] = await check(site, [cpuCheck], {
    intercept: ({ url, headers }, pass) => {
      if (url.endsWith("/whoami")) expect(headers.get("Authorization")).toMatch(/^Basic /);
      if (url.endsWith(path)) return new Response("error code: 1102", { status: 503 });
      return /install$|json$/.test(url) ? new Response("a static file") : pass();
    },
  });
  expect(line).toMatchObject({ result, measurement: expect.stringContaining(text) });
});

test("a high bill names its largest cause and the remedy", async () => {
  const site = await TestDeployment.start();
  const report = {
    since: "2030-01-01T00:00:00Z",
    until: "2030-01-01T01:00:00Z",
    counted: { worker_requests: 60_000, object_requests: 120_000 },
    bill: { dollars: 51 },
    causes: [{ description: "declines of spark", remedy: "Suppress offers." }],
    warnings: [],
  };
  const [line] = await check(site, [platform.billCheck], {
    intercept: ({ url }, pass) => (url === `${SITE}/cost` ? Response.json(report) : pass()),
  });
  expect(line).toMatchObject({ result: "warning", remedy: "Suppress offers." });
  expect(line?.measurement).toMatch(/^\$51.00 .* 1,?000 Worker .* declines of spark$/);
  const free = { ...report, free_plan_today: report.counted };
  const [onFreePlan] = await check(site, [platform.billCheck], {
    intercept: ({ url }, pass) => (url === `${SITE}/cost` ? Response.json(free) : pass()),
  });
  expect(onFreePlan).toMatchObject({ result: "skipped" });
});

test.each([
  ["", "ok", "1 round trip"],
  ["PUT", "failed", "at an upload, it answers 403 AccessDenied"],
  ["GET", "failed", "at a download, it answers 403 AccessDenied"],
  ["DELETE", "failed", "at a deletion, it answers 403 AccessDenied"],
])("a bucket that denies '%s' is %s", async (denied, result, text) => {
  const site = await TestDeployment.start();
  const stored = new Map<string, string>();
  const settings = { url: "https://b.example/b", keyId: "KEY-ID", tailBytes: 1 };
  const bucket = new Bucket({ ...settings, secret: new Secret("KEY-SECRET") }, async (request) => {
    const { pathname } = new URL(request.url);
    const quoted = `${request.url} ${request.headers.get("Authorization")}`;
    if (request.method === denied)
      return new Response(`<Code>AccessDenied</Code>${quoted}`, { status: 403 });
    if (request.method === "PUT") stored.set(pathname, await request.text());
    if (request.method === "DELETE") stored.delete(pathname);
    return new Response(stored.get(pathname));
  });
  site.options = { bucket };
  site.newEdge();
  const [line] = await check(site, [bucketCheck]);
  expect(line).toMatchObject({ result, measurement: expect.stringContaining(text) });
  expect(JSON.stringify(line)).not.toMatch(/KEY-|Signature/);
  expect(stored.size).toBe(denied === "DELETE" ? 1 : 0);
});

test("an issuer is asked for its signing keys", async () => {
  const site = await TestDeployment.start();
  const published = { issuer: "", jwks_uri: "", keys: [{ kty: "OKP" }] };
  const server = createServer((_, response) => response.end(JSON.stringify(published)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close().closeAllConnections());
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  Object.assign(published, { issuer, jwks_uri: `${issuer}/keys` });
  const results = async (...checks: Check[]) =>
    (await check(site, checks)).slice(0, -1).map((line) => `${line.result}: ${line.measurement}`);
  expect(await results(issuersCheck, databaseCheck)).toEqual([
    "skipped: no identity provider is configured",
    "skipped: no history database is configured",
  ]);
  const rules = [{ claims: { sub: "a" }, kind: "viewer", principal: "a" }];
  const body = { name: "corp", issuer, audience: "rimrock", rules };
  await site.json("/issuers", { method: "PUT", body });
  expect(await results(issuersCheck)).toEqual([expect.stringMatching(/^ok: 1 round trip: corp: /)]);
  published.keys = [];
  expect(await results(issuersCheck)).toEqual(["failed: corp: it publishes no signing keys"]);
});

test.each([
  ["works", "ok", "restored in"],
  ["stays in the present", "failed", "a restore did not bring back"],
  ["cannot be undone", "failed", "undoing a restore did not"],
])("a restore that %s is %s", async (behavior, result, text) => {
  const site = await TestDeployment.start();
  let mark = (): void => {};
  const [line] = await check(site, [restoreCheck], {
    intercept: async (request, pass) => {
      if (request.url.endsWith("/restore")) {
        const { undo } = await request.clone().json();
        if (undo && behavior === "cannot be undone")
          return Response.json({ agents: 0, frameworks: 0, tasks: 0, credentials: 0 });
        if (behavior === "stays in the present") mark();
      }
      const response = await pass();
      if (!request.url.includes("/audit")) return response;
      const { time } = (await response.clone().json()).entries[0];
      const [, plane] = [...site.planes].find(([id]) => id.startsWith("rimrock-check"));
      mark = () => plane.recovery.mark(new Date(Math.round(time * 1_000)).toISOString());
      mark();
      return response;
    },
  });
  expect(line).toMatchObject({ result, measurement: expect.stringContaining(text) });
  expect(await clusterNames(site)).toEqual(["default"]);
});

test("a line quotes no credential, whatever an error says", () => {
  const target = { url: SITE, token: "opaque-token", headers: { "x-pass": "header-value" } };
  const shown = (measurement: string): string =>
    withoutSecrets({ check: "c", result: "ok", measurement }, target).measurement;
  expect(shown("opaque-token, header-value, eyJhbGci.x.y, Basic dXNlcjpwYXNz")).toBe(
    "[hidden], [hidden], [hidden], Basic [hidden]",
  );
  expect(shown("postgresql://me:p@ss@db.example/x?password=p failed")).toBe(
    "postgresql://db.example/x failed",
  );
  expect(shown("(at https://b.example/o?X-Amz-Signature=1)\n\x1b.")).toBe(
    "(at https://b.example/o) .",
  );
  expect(shown("<html>\nsecret</html> (HTTP 502 from x)")).toBe("a web page (HTTP 502 from x)");
});

test("a deployment ends with the check, and succeeds whatever that finds", async () => {
  const checkout = new Checkout();
  const asked: Parameters<Checkout["check"]>[0][] = [];
  checkout.check = async (deployment) => {
    asked.push(deployment);
    return [
      { check: "version", result: "ok", measurement: "recent" },
      { check: "firewall", result: "failed", measurement: "blocked", remedy: "Skip the rule." },
    ];
  };
  const output = await checkout.run("--location weur");
  expect(output).toMatch(/FAILED +firewall +blocked\n +Skip the rule.\nThe deployment succeeded/);
  expect(output).not.toContain("recent");
  expect(output).toContain(checkout.deployment.admin);
  await checkout.run("--no-check");
  await checkout.run("--dry-run");
  await checkout.run();
  const target = { token: checkout.deployment.admin };
  expect(asked).toMatchObject([
    { target, isTokenNew: true },
    { target, isTokenNew: false },
  ]);
  checkout.check = () => Promise.reject(new Error("no response"));
  expect(await checkout.run()).toContain("succeeded, but was not checked: no response");
});
