/** `rimrock cluster check` in workerd: where each assumption holds, and where it is broken. */
import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import * as address from "../../../agent/cli/cluster-check/address-checks.ts";
import { type Check, type Waits, waitsFor } from "../../../agent/cli/cluster-check/check.ts";
import * as long from "../../../agent/cli/cluster-check/long-checks.ts";
import { callsCheck, planCheck } from "../../../agent/cli/cluster-check/plan-checks.ts";
import * as platform from "../../../agent/cli/cluster-check/platform-checks.ts";
import type { Line } from "../../../agent/cli/cluster-check/report.ts";
import { runChecks, type Table, table } from "../../../agent/cli/cluster-check/run-checks.ts";
import { checkDeployment } from "../../../agent/deploy/check.ts";
import { openTransport } from "../../../agent/http-client/transport.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import { PASSWORD, Postgres } from "../../support/postgres.ts";
import { runsAllCases } from "../../support/repetitions.ts";
import { requirement } from "../../support/require.ts";
import { PASS, says, startDeployment } from "../closed-deployment.ts";
import {
  endEverything,
  newFolder,
  rimrock,
  startCluster,
  succeed,
  type TestCluster,
  textOf,
} from "../harness.ts";
import { type Faults, startFaultyProxy } from "./faulty-proxy.ts";
import { strictControl } from "./strict.ts";

/** What should arrive gets minutes. Only what never arrives gets a short wait. */
const PATIENT = { ...waitsFor(240_000), longMs: 240_000 };
const COMMAND = ["cluster", "check", "--timeout", "4m"];

let plain: TestCluster;
let strict: TestCluster;

beforeAll(async () => {
  plain = await startCluster({ agents: 0 });
  strict = await startCluster({ agents: 0, args: ["--strict"] });
  await strictControl(strict.url, { cutAfterMs: 0 });
}, 240_000);
afterAll(endEverything);

function run(url: string, checks: Partial<Table>, waits: Partial<Waits> = {}) {
  return runChecks({
    target: { url },
    addresses: [],
    table: { quick: [], long: [], ...checks },
    waits: { ...PATIENT, ...waits },
    interrupted: new AbortController().signal,
    openTransport,
    onLine: () => {},
  });
}

const inTurn = (...checks: Check[]) => ({ quick: checks.map((check) => ({ once: [check] })) });

/** The lines that are not ok, by check. */
function othersIn(lines: readonly Line[]): Record<string, string> {
  const others = lines.filter(({ result }) => result !== "ok");
  return Object.fromEntries(others.map((it) => [it.check, `${it.result}: ${it.measurement}`]));
}

async function clusterNames(master: string): Promise<string[]> {
  const { clusters = [], deleting = [] } = await new Operator({ master }).clusters.list();
  return [...clusters.map(({ name }) => name), ...deleting];
}

const like = (pattern: RegExp) => expect.stringMatching(pattern);

test("the clusters run the expected release of workerd", () => {
  const { version } = createRequire(import.meta.url)("workerd");
  const date = version.replace(/^1\.(\d{4})(\d\d)(\d\d)\.\d+$/, "$1-$2-$3");
  for (const cluster of [plain, strict]) {
    const binary = `/proc/${cluster.pidOf("control-plane")}/exe`;
    expect(execFileSync(binary, ["--version"], { encoding: "utf8" })).toContain(`workerd ${date}`);
  }
});

test("a local cluster passes at two addresses, with two checks at once", async () => {
  const other = await startFaultyProxy(plain.url, {});
  const [json, text] = await Promise.all([
    succeed(rimrock([...COMMAND, "--master", plain.url, "--address", other, "--json"])),
    succeed(rimrock([...COMMAND, "--master", plain.url])),
  ]);
  const { checks, summary } = JSON.parse(json.out.join("\n"));
  // A busy machine may be slow.
  const { "call and commit": _, "alarm in an alarm": alarm, ...others } = othersIn(checks);
  expect(alarm ?? "ok").toMatch(/^ok|^warning/);
  expect(others).toEqual({
    location: like(/^skipped: .* not run on Cloudflare/),
    "depth after alarm": "skipped: there is no depth limit to reset",
    "depth after frame": "skipped: there is no depth limit to reset",
    "isolation mode": "warning: your cluster has no mode",
    plan: like(/^skipped: .* not run on Cloudflare/),
    "own address": like(/^skipped/),
    database: like(/^skipped/),
    bucket: like(/^skipped/),
    issuers: like(/^skipped/),
    ...("monthly bill" in others && { "monthly bill": like(/^warning: \$/) }),
  });
  expect(checks.filter((line) => line.address === other)).toHaveLength(11);
  expect(summary.failed).toBe(0);
  expect(textOf(text)).toMatch(/^ok +launch +a task reached the agent/m);
  expect(await clusterNames(plain.url)).toEqual(["default"]);
});

if (runsAllCases)
  test("each fault of a proxy shows in its own line", async () => {
    const behind = async (faults: Faults, checks: Partial<Table>, waits?: Partial<Waits>) =>
      othersIn(await run(await startFaultyProxy(plain.url, faults), checks, waits));
    const zone = { bans: /^Python/, hasFirewall: true, refusesSockets: true } as const;
    const atEachAddress = table.quick
      .flatMap((stage) => stage.atEachAddress ?? [])
      .filter(({ name }) => name !== "own address");
    const quick = [{ atEachAddress }, { once: [platform.frameResetCheck] }];
    expect(await behind({ ...zone, changes: /\/ui\/$/ }, { quick })).toEqual({
      "Python client": like(/^warning: .*HTTP 403: .*error 1010/),
      firewall: like(/^failed: .*firewall blocked/),
      assets: "warning: changed on the way: /ui/",
      WebSocket: like(/^warning: it did not open: .*400/),
      "depth after frame": "skipped: no WebSocket could be opened",
    });
    const broken = { bans: /^Java/, changes: /\.mjs$/, echoes: /\/version$|\/runs\?/ };
    expect(await behind(broken, { quick: [{ atEachAddress }] })).toEqual({
      version: "failed: HTTP 502 from something in front of Rimrock",
      "Java client": like(/^warning: .*error 1010/),
      assets: "failed: changed on the way: /agent/rimrock-agent.mjs",
      launch: like(/^failed: .*HTTP 502/),
    });
    expect(await behind({ bans: /^rimrock/ }, { quick })).toEqual({
      "scratch cluster": like(/^failed: .*error 1010/),
    });
    const streams = { quick: [{ once: [address.firstEventCheck, address.streamedBodyCheck] }] };
    const buffering = { buffersBodies: true, buffersResponses: true } as const;
    expect(await behind(buffering, streams, { heldMs: 500 })).toEqual({
      "event stream": "failed: no event arrived within 500 ms",
      "streamed body": like(/^warning: the first byte did not reach the agent/),
    });
    expect(await clusterNames(plain.url)).toEqual(["default"]);
  });

if (runsAllCases)
  test("the depth limit is measured, and so is whether events reset it", async () => {
    const depths = inTurn(platform.depthCheck, platform.alarmResetCheck, platform.frameResetCheck);
    onTestFinished(async () => {
      await strictControl(strict.url, { depthLimit: 16, eventsResetDepth: true });
    });
    expect((await run(strict.url, depths)).map(({ measurement }) => measurement)).toEqual([
      "a chain ends after 15 calls, and Rimrock needs 7",
      "15 calls can follow an alarm, and 15 a request",
      "15 calls can follow a WebSocket frame, and 15 a request",
      "removed 1 scratch cluster",
    ]);
    await strictControl(strict.url, { eventsResetDepth: false });
    expect(othersIn(await run(strict.url, depths))).toEqual({
      "depth after alarm": like(/^failed: only \d+ calls/),
      "depth after frame": like(/^failed: only \d+ calls/),
    });
    await strictControl(strict.url, { depthLimit: 7, eventsResetDepth: true });
    expect(othersIn(await run(strict.url, inTurn(platform.depthCheck)))).toEqual({
      "call depth": like(/^failed: a chain ends after 6 calls/),
    });
  });

if (runsAllCases)
  test("an event that may make too few calls fails the check", async () => {
    onTestFinished(async () => void (await strictControl(strict.url, { subrequestLimit: 10_000 })));
    await strictControl(strict.url, { subrequestLimit: 120 });
    expect(othersIn(await run(strict.url, inTurn(planCheck, callsCheck)))).toEqual({
      plan: like(/^failed: RIMROCK_PLAN is paid, but/),
      "calls per event": like(/^failed: an event may make 1\d\d calls, and Rimrock needs 5000$/),
    });
  });

if (runsAllCases)
  test("the quick checks pass on the Free plan with strict isolation", async () => {
    const env = { RIMROCK_PLAN: "free", RIMROCK_ISOLATION: "strict" };
    const { url } = await startCluster({ agents: 0, args: ["--strict"], env });
    await strictControl(url, { heldBodyBytes: 0 });
    const today = async () => (await strictControl(url)).meter.today;
    await fetch(`${url}/state`);
    const before = await today();
    const lines = await run(url, { quick: table.quick });
    expect(lines.filter(({ result }) => result === "failed")).toEqual([]);
    for (const check of ["plan", "isolation mode", "launch", "assets", "CPU time", "own address"])
      expect(lines.find((line) => line.check === check)).toMatchObject({ result: "ok" });
    const after = await today();
    // The plan allows 100,000 of each.
    for (const limit of ["object_requests", "rows_written"] as const)
      expect(after[limit] - before[limit]).toBeLessThan(3_000);
  });

if (runsAllCases)
  test("the long checks pass, and fail where their assumption is broken", async () => {
    const cutting = await startFaultyProxy(plain.url, { cutsAfterMs: 1_000 });
    const hiding = await startFaultyProxy(plain.url, { hidesHangUps: true });
    // Creating a run takes a chain of four. Removing the cluster needs the real limit again.
    const shallowBurst: typeof long.burstCheck = {
      ...long.burstCheck,
      async run(scene) {
        await strictControl(strict.url, { depthLimit: 3 });
        return await long.burstCheck
          .run(scene)
          .finally(() => strictControl(strict.url, { depthLimit: 16 }));
      },
    };
    const short = { sleepMs: 20_000, alarmMs: 3_000, idleMs: 1_000, restoreGapMs: 10 };
    const results = await Promise.all([
      run(plain.url, { long: table.long }, short),
      run(cutting, { long: [long.hibernationCheck, long.idleStreamCheck] }, { sleepMs: 6_000 }),
      run(hiding, { long: [long.hangUpCheck] }, { lateMs: 1_000 }),
      run(plain.url, { long: [long.hibernationCheck] }, { sleepMs: 0 }),
      run(strict.url, { long: [shallowBurst] }),
    ]);
    expect(results.map(othersIn)).toEqual([
      { restore: "skipped: point-in-time restore exists only on Cloudflare" },
      {
        hibernation: like(/^failed: the agent's idle socket closed/),
        "idle stream": like(/^failed: a framework's stream ended/),
      },
      { "hang-up": like(/^failed: a framework still counts as connected/) },
      { hibernation: like(/^warning: the relay was still in memory/) },
      { "200 tasks": like(/^failed: 200 finished .* the platform refused \d+ call/) },
    ]);
    expect(await clusterNames(plain.url)).toEqual(["default"]);
  });

if (runsAllCases)
  test("checks at the same time start and delete their objects in strict mode", async () => {
    const checks = { long: [long.hangUpCheck] };
    const results = await Promise.all(
      [1, 2, 3, 4].map(() => run(strict.url, checks, { lateMs: 0 })),
    );
    for (const lines of results)
      expect(lines.at(-1)).toMatchObject({ check: "cleanup", result: "ok" });
    expect(results.flatMap((lines) => othersIn(lines)["scratch cluster"] ?? [])).toEqual([]);
    expect(await clusterNames(strict.url)).toEqual(["default"]);
  });

if (runsAllCases)
  test("Ctrl-C removes the scratch cluster", async () => {
    const master = await startFaultyProxy(plain.url, { buffersResponses: true });
    const check = rimrock([...COMMAND, "--master", master]);
    await says(check, /isolates/);
    expect(await clusterNames(plain.url)).toHaveLength(2);
    process.kill(check.pid, "SIGINT");
    await says(check, /removing the scratch cluster/);
    // As under npx, which forwards the terminal's signal.
    check.child.kill("SIGINT");
    expect(await check.ended).toBe(130);
    expect(textOf(check)).toMatch(/removed 1 scratch cluster\n\nInterrupted: /);
    expect(await clusterNames(plain.url)).toEqual(["default"]);
  });

test("with authentication, the agent joins, and a failure's report has no secret", async () => {
  const { origin, admin } = await startDeployment();
  const master = await startFaultyProxy(origin, { echoes: /\/probe/ });
  const env = { RIMROCK_TOKEN: admin, RIMROCK_HEADERS: `x-pass: ${PASS}` };
  const check = rimrock([...COMMAND, "--master", master, "--json"], { env });
  expect(await check.ended).toBe(1);
  const others = othersIn(JSON.parse(check.out.join("\n")).checks);
  expect(others.objects).toContain('"x-pass":"[hidden]"');
  for (const name of ["WebSocket", "launch", "event stream"]) expect(others[name]).toBeUndefined();
  for (const secret of [PASS, ...admin.split(".")]) expect(textOf(check)).not.toContain(secret);

  const deployment = { target: { url: origin }, addresses: [], isTokenNew: false };
  await expect(checkDeployment(deployment)).rejects.toMatchObject({ status: 401 });
  const lines = await checkDeployment({ ...deployment, target: { url: origin, token: admin } });
  expect(lines.at(-1)).toMatchObject({ check: "cleanup", result: "ok" });
});

const installed = requirement("postgres");
const title = installed.title("the database is reached, and its failure quotes no password");

test.skipIf(installed.missing)(title, async () => {
  const postgres = await Postgres.start(newFolder());
  const env = { DATABASE_URL: postgres.url().reveal() };
  await succeed(rimrock(["database", "migrate"], { env }));
  const { url } = await startCluster({ agents: 0, env });
  const database = inTurn(...platform.roundTripChecks.slice(0, 1));
  expect(othersIn(await run(url, database))).toEqual({});
  await postgres.stop();
  const lines = await run(url, database);
  expect(othersIn(lines)).toEqual({ database: like(/^failed: /) });
  expect(JSON.stringify(lines)).not.toContain(PASSWORD);
});
