/** Calls every route through the SDK, and holds requests and responses to the OpenAPI document. */

import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { Validator } from "@seriousme/openapi-schema-validator";
import { exportJWK, generateKeyPair, SignJWT } from "jose";
import { expect, onTestFinished, test, vi } from "vitest";
import { memoryAssets } from "../../agent/testing/test-assets.ts";
import { Upgrader } from "../../agent/upgrade/upgrader.ts";
import { PUBLIC_HTTPS } from "../../worker/api/hook-reach.ts";
import { encodeLogRecord, LOG_TYPE } from "../../worker/protocol/files/log-stream.ts";
import { historyKinds } from "../../worker/protocol/records/history.ts";
import { Operator } from "../../worker/sdk/operator.ts";
import { pathOf } from "../../worker/sdk/paths.ts";
import { inProcessTransport } from "../../worker/sdk/transport.ts";
import { Lab, TASK } from "../access/walk/lab.ts";
import { TestDeployment } from "../control-plane/deployment.ts";
import { app, WITH_VOLUME } from "../frameworks/api/shell.ts";
import { startCluster } from "../frameworks/support/cluster.ts";
import { digestOf } from "../support/image-registry.ts";
import { MemoryBucket } from "../support/memory-bucket.ts";
import { documentedRoutes, OpenApiChecker, operations, problemsOfJson } from "./openapi-checker.ts";

const master = "http://master.example";
const CONTRACT = fileURLToPath(new URL("../../worker/protocol/http/", import.meta.url));

test("the generated files are current: run `npm run generate` after a change of the contract", () => {
  const folder = mkdtempSync(join(tmpdir(), "rimrock-openapi-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  execFileSync(process.execPath, [join(CONTRACT, "generate.mjs"), folder]);
  for (const name of ["openapi.json", "messages.ts"]) {
    const [made, committed] = [folder, CONTRACT].map((at) => readFileSync(join(at, name), "utf8"));
    expect(made.split("\n")).toEqual(committed.split("\n"));
  }
});

test("/openapi.json is valid OpenAPI 3.1, needs no credentials and names its cluster", async () => {
  const site = await TestDeployment.start();
  const served = await (await site.request("/openapi.json")).json();
  const validator = new Validator();
  expect(await validator.validate(served)).toEqual({ valid: true });
  expect([validator.version, served.servers]).toEqual(["3.1", [{ url: "/" }]]);
  expect((await site.json("/c/blue/openapi.json")).servers).toEqual([{ url: "/c/blue" }]);
  const ids = [...operations.values()].map(({ operationId }) => operationId);
  expect(new Set(ids).size).toBe(ids.length);
  expect(documentedRoutes.filter((route) => !operations.get(route).summary)).toEqual([]);
});

test("the schemas reject a missing, a mistyped and an unknown field", () => {
  const { schema } = operations.get("GET /hooks").responses[200].content["application/json"];
  expect(problemsOfJson(schema, { hooks: [] })).toEqual([]);
  for (const wrong of [{}, { hooks: [{ name: 1 }] }, { hooks: [], more: true }])
    expect(problemsOfJson(schema, wrong)).not.toEqual([]);
});

test("the server knows the query parameters of the document, and no others", async () => {
  const cluster = await startCluster();
  const lenient = [];
  for (const [route, { parameters }] of operations) {
    const names = parameters.filter((each) => each.in === "query").map(({ name }) => name);
    if (names.length === 0) continue;
    const [method, path] = route.split(" ");
    const { text } = await cluster.request(method, `${path}?zzzzzzzzzzzz=1`);
    const known = /Valid parameters: (.*)\.$/.exec(text)?.[1].split(", ");
    if (known) expect(known.sort(), route).toEqual(names.sort());
    else lenient.push(route);
  }
  expect(lenient).toEqual(["DELETE /clusters/:name", "GET /session/begin"]);
});

test("every route has an SDK method, and responds as the document says", async () => {
  const checker = new OpenApiChecker();
  for (const tour of [services, volumes, blobs, jobsAndRuns, administration, agentRoutes, signIn])
    await tour(checker);
  expect(checker.problems).toEqual([]);
  expect(documentedRoutes.filter((route) => !checker.seen.has(route))).toEqual([]);
});

function operatorOf(checker: OpenApiChecker, send, token?: string): Operator {
  const transport = inProcessTransport(checker.around(send));
  return new Operator({ master, transport, ...(token && { credentials: { token } }) });
}

async function clusterOf(checker: OpenApiChecker, options = {}) {
  const cluster = await startCluster({ agents: 2, secure: true, ...options });
  const operator = operatorOf(checker, cluster.fetch);
  const first = async (stream) => {
    const { value } = await cluster.until(stream.next());
    await stream.return();
    return value;
  };
  /** Reads what the tour has left behind, through every list. */
  async function readRecords() {
    const { records } = operator;
    for (const kind of ["tasks", "agents", "frameworks"]) {
      expect((await records.search(kind)).count).toBeGreaterThan(0);
      await records.search(kind, { fields: ["id"], limit: 1, sort: "-id" });
    }
    for (const kind of historyKinds) await records.history(kind, { limit: 1_000 });
    expect((await records.searchEvents({ limit: 1_000 })).events).not.toEqual([]);
    await first(records.events({ after: 0 }));
    await records.usage({ by: ["role", "framework", "agent"] });
    await records.resourceSeries({ step: "minute" });
    await records.resourceSeries({ by: "role" });
    await records.summedSeries();
    await records.audit({ limit: 5 });
    await records.metrics({ shard: "master" });
    await records.metricsTargets();
  }
  return { cluster, operator, first, readRecords };
}

async function services(checker: OpenApiChecker) {
  const { cluster, operator, first, readRecords } = await clusterOf(checker);
  const { services } = operator;
  const web = app("/shop/web", {
    instances: 2,
    labels: { tier: "front" },
    portDefinitions: [{ port: 0, name: "http" }],
    healthChecks: [{ protocol: "MESOS_HTTP", path: "/" }],
  });
  const container = {
    name: "c",
    resources: { cpus: 1, mem: 32 },
    exec: { command: { shell: "x" } },
  };
  const all = [web, app("/db", WITH_VOLUME), { id: "/pod", containers: [container] }];
  await services.deploy([...all, app("/huge", { cpus: 99 })], { plan: true });
  const watch = services.watchEndpoints();
  await cluster.until(watch.next());
  const { deployment } = await services.deploy(all);
  await first(services.follow(deployment.id));
  await first(watch);
  await services.deploy(app("/huge", { cpus: 99 }), { anyway: true });
  await cluster.advance(30_000);
  cluster.tasks()[0].end("TASK_FAILED", "crashed");
  await cluster.advance(30_000);
  const canary = { ...web, cmd: "next", rimrock: { ...web.rimrock, canaries: 1 } };
  const update = (await services.deploy(canary)).deployment.id;
  await cluster.advance(30_000);
  expect((await services.deployment(update)).state).toBe("paused");
  await services.promote(update);
  await cluster.advance(30_000);
  for (const { id } of (await services.list({ state: ["running", "waiting"] })).services) {
    await services.get(id);
    await services.instances(id, { limit: 1 });
    await services.versions(id);
    await services.definition(id);
    await services.file(id);
    await services.history(id);
  }
  expect(await services.endpoints({ id: ["/shop"] })).toHaveLength(1);
  await services.run("/shop/web", { command: ["true"] });
  const [instance] = (await services.instances("/db")).instances;
  await services.kill("/db", [instance.id], { mode: "wipe" });
  await services.cancel((await services.restart("/pod")).deployment.id, { keep: true });
  await services.scale("/pod", 2);
  await services.transfer("/shop", "ci");
  await services.deploy(app("/pool", { cpus: 0.1, rimrock: { pool: { max: 1 } } }));
  await services.demand("/pool", 1);
  await services.rollback("/shop/web");
  await services.import({ services: [app("/old"), { id: "/bad" }], groups: [] });
  await services.delete("/huge", { force: true });
  await services.deployments();
  await services.strays();
  await services.metrics();
  await expect(services.get("/none")).rejects.toMatchObject({ status: 404 });
  const [task] = (await operator.records.search("tasks", { state: ["live"] })).tasks;
  const ids = { framework: task.framework.id, task: task.id };
  await operator.records.taskSeries(ids);
  await operator.taskCommand(ids);
  await operator.allocation.why({ framework: ids.framework, named: 5 });
  await operator.call("POST /why", {}, { agent: task.agent.id });
  await operator.allocation.whatIf({ tasks: [{ resources: "cpus:4", count: 9 }] });
  await operator.killTask({ framework_id: ids.framework, task_id: ids.task });
  await services.traffic("/shop/web");
  await services.drainPlan([task.agent.id]);
  await operator.drainAgent({ agent_id: task.agent.id, deadline_seconds: 3_600 });
  cluster.agents[0].disconnect();
  await cluster.advance(600_000);
  expect((await operator.unavailableAgents()).agents).toHaveLength(1);
  await readRecords();
}

async function jobsAndRuns(checker: OpenApiChecker) {
  const { cluster, operator, readRecords } = await clusterOf(checker);
  const { jobs, runs } = operator;
  await jobs.preview("*/5 * * * *");
  const parent = { name: "parent", cmd: "x", schedule: "* * * * *" };
  await jobs.save([parent, { name: "child", cmd: "x", parents: ["parent"] }]);
  await jobs.save({ ...parent, cpus: 99 }, { plan: true });
  const { due } = await jobs.run("parent", { arguments: ["a"] });
  await runs.plan({ command: "x" });
  const started = await runs.create({ tasks: [{ command: ["x"], env: { A: "b" } }] });
  const waiting = await runs.create({ command: "x", cpus: 99, timeoutSeconds: 9_000 });
  await cluster.advance(5_000);
  for (const task of cluster.tasks()) task.end("TASK_FAILED", "crashed");
  await cluster.advance(200_000);
  await jobs.getRun("parent", due);
  await jobs.kill("parent");
  await cluster.advance(1_000);
  await jobs.retry("parent", { due });
  await jobs.pause("parent");
  await jobs.resume("parent");
  await jobs.list();
  await jobs.metrics();
  await jobs.get("parent");
  await jobs.file("parent");
  await jobs.history("parent", { limit: 1 });
  await jobs.graph("child", { due });
  await jobs.delete("child");
  for (const { id } of [started, waiting]) await runs.get(id);
  await runs.queue();
  await runs.people();
  await runs.instances(started.id);
  await runs.killInstance(waiting.id, 1);
  await runs.retry(waiting.id);
  await runs.kill(waiting.id);
  const { id: running } = await runs.create({ command: "x" });
  await cluster.advance(5_000);
  const position = { after: "", offset: 0 };
  const data = encodeLogRecord({ position, state: "CURRENT", hasGap: false, data: Buffer.of() });
  for (const agent of cluster.agents)
    agent.onCall = () => ({ status: 200, content_type: LOG_TYPE, data });
  await (await runs.log(running, { instance: 1, signal: new AbortController().signal })).text();
  await runs.signal(running, "USR1");
  await runs.requeue(running, { instance: 1 });
  await runs.update(running, { hold: true, parallel: null, labels: { a: "b" } });
  await runs.list({ limit: 1 });
  await readRecords();
}

async function administration(checker: OpenApiChecker) {
  const { cluster, operator, readRecords } = await clusterOf(checker);
  const scratch = "rimrock-check-60s-0123456789ab";
  await operator.clusters.create({ name: scratch });
  const transport = inProcessTransport(checker.around(cluster.fetch));
  const probed = new Operator({ master: `${master}/c/${scratch}`, transport });
  await probed.clusters.probe({ step: "database" });
  await operator.clusters.delete(scratch);
  const { site } = cluster;
  const fetch = async () => new Response("");
  const assets = {
    fetch: async (request: Request) =>
      request.url.endsWith(".json") ? memoryAssets.fetch(request) : new Response("0".repeat(64)),
  };
  site.options = { hookNetwork: { reach: PUBLIC_HTTPS, fetch }, assets };
  site.newEdge();
  const { tokens, secrets, acls, hooks, clusters, backups, allocation } = operator;
  await operator.runs.create({ command: "x" });
  await Promise.all([operator.openApi(), operator.whoami()]);
  await Promise.all([operator.agentFile(), operator.agentInstallScript()]);
  const { id } = await tokens.create({ kind: "framework", principal: "p", lifetime_seconds: 60 });
  await tokens.importPasswords({ credentials: [{ principal: "q", secret: "s" }] });
  await tokens.list();
  await tokens.revoke(id);
  await secrets.set("db/password", { value: Uint8Array.of(0, 255), allow: { roles: ["web"] } });
  expect((await secrets.list()).secrets).toMatchObject([{ name: "db/password" }]);
  const compared = await secrets.compare({ name: "db/password", value: Uint8Array.of(0, 255) });
  expect(compared.same).toBe(true);
  await secrets.reseal();
  await secrets.remove("db/password");
  await acls.set({ view_flags: [{ principals: { values: ["p"] }, flags: { type: "NONE" } }] });
  await acls.get();
  await operator.isolation.set({ mode: "trusted", allow: { host_paths: ["/srv:ro"] } });
  await operator.isolation.get();
  await acls.check({ principal: "q", action: "view_flags" });
  await allocation.setPolicy("priority");
  await allocation.setPriorities([{ role: "web", priority: 2 }]);
  await Promise.all([allocation.policy(), allocation.priorities(), allocation.claims()]);
  await allocation.budgets();
  await operator.records.cost();
  await allocation.setPreemptible([{ role: "web", notice_seconds: 30 }]);
  await allocation.setPersonLimit("web", { cpus: 4 });
  await allocation.preemptible();
  await hooks.add({ name: "h", url: "https://receiver.example", types: ["task"] });
  await hooks.test("h");
  await hooks.disable("h");
  await Promise.all([hooks.list(), hooks.get("h")]);
  await hooks.enable("h", { skip: true });
  await hooks.remove("h");
  await operator.fleets.sync([
    { name: "f", resources: "cpus:1;mem:64", max: 1, min: 1, discardOutput: true, listed: [] },
  ]);
  await operator.fleets.pause("f");
  await operator.fleets.list();
  await operator.fleets.resume("f");
  await operator.fleets.remove("f");
  await clusters.create({ name: "blue" });
  await clusters.setHosts("blue", ["blue.example"]);
  await clusters.list();
  await readRecords();
  const file = await backups.export({}, { signal: new AbortController().signal });
  const lines = (await cluster.until(file.text())).trim().split("\n");
  const blue = new Operator({ master: `${master}/c/blue`, transport });
  const counts = [];
  for (const [at, line] of lines.entries())
    counts.push(
      await blue.backups.importLine({ line, previous: JSON.parse(lines[at - 1] ?? "{}").sha256 }),
    );
  expect([counts[0], counts.at(-1)]).toMatchObject([undefined, { agents: 2 }]);
  await clusters.delete("blue", { force: true });
  const marked = cluster.plane.recovery.mark(new Date(Date.now() - 60_000).toISOString());
  await backups.restore({ to: Date.parse(marked) / 1_000 });
}

async function volumes(checker: OpenApiChecker) {
  const { cluster, operator } = await clusterOf(checker);
  const { services, volumes } = operator;
  for (const agent of cluster.agents) agent.archive = Buffer.from("old");
  await operator.secrets.set("key", { value: Buffer.from("x") });
  const backup = { schedule: "@yearly", repository: "/srv", secrets: { RESTIC_PASSWORD: "key" } };
  await services.deploy(app("/db", { ...WITH_VOLUME, rimrock: { backup } }));
  await cluster.advance(3_000);
  await services.stop("/db");
  const [old] = (await volumes.list()).volumes;
  const [{ id }] = (await volumes.create("/db", { agent: old.agent_id })).volumes;
  await cluster.advance(3_000);
  await volumes.upload(id, [Buffer.from("new")]);
  expect(await new Response(await volumes.download(id)).text()).toBe("new");
  await volumes.usage(id);
  expect(await volumes.link(id, { from: old.id, probe: true })).toEqual({ has_rest: false });
  await volumes.pause(id);
  await volumes.attach(id);
  await volumes.delete([old.id]);
  await volumes.startRename({ id, name: "rows", group: "/shop", plan: true });
  await services.start("/db");
  const task = await volumes.startBackupTask({ service: "/db", action: "list" });
  await volumes.getBackupTask(task.id);
}

async function agentRoutes(checker: OpenApiChecker) {
  const lab = await Lab.start();
  const { site, session, framework } = lab;
  const operator = operatorOf(
    checker,
    (request) => site.settle(site.edge.fetch(request)),
    site.admin,
  );
  const agent = session.agent_id.value;
  await operator.taskOutput({ agent, framework: framework.frameworkId, task: TASK });
  await operator.records.history("operations");
  const installation = { sha256: "0".repeat(64), read() {}, clear() {} };
  lab.upgrader = new Upgrader({ installation });
  void lab.serveCalls();
  const { sha256 } = await operator.upgradeStatus(agent);
  await operator.upgradeAgent(agent, { sha256 });
  const forward = await operator.forwardPorts(agent, { framework_id: TASK, task_id: TASK });
  await forward.close();
}

async function blobs(checker: OpenApiChecker) {
  const site = await TestDeployment.start();
  site.options = { blobs: new MemoryBucket() };
  const edge = site.newEdge();
  const operator = operatorOf(checker, (request) => site.settle(edge.fetch(request)), site.admin);
  const [data, digest, { signal }] = [gzipSync("a"), digestOf("a"), new AbortController()];
  await operator.blobs.putPart(data, { digest, part: digestOf(data), signal });
  const [{ parts }] = await operator.blobs.check([digest]);
  await operator.blobs.commit({ parts, layers: [] }, { digest, signal });
  expect(await (await operator.blobs.read({ digest, signal })).text()).toContain(digestOf(data));
  const part = await operator.blobs.read({ digest, part: digestOf(data), signal });
  expect(Buffer.from(await part.arrayBuffer())).toEqual(data);
  await operator.blobs.prune({ signal });
  const transfer = { id: "0".repeat(32), part: "a", signal };
  await operator.blobs.putTransfer(data, transfer);
  const read = await operator.blobs.readTransfer(transfer);
  expect(Buffer.from(await read.arrayBuffer())).toEqual(data);
  await operator.blobs.deleteTransfer(transfer);
}

/** The two redirects are for browsers, so they have paths in the SDK and no methods. */
async function signIn(checker: OpenApiChecker) {
  const site = await TestDeployment.start();
  const send = (request) => site.settle(site.edge.fetch(request));
  const { issuers, sessions } = operatorOf(checker, send, site.admin);
  const issuer = "https://issuer.example";
  const rules = [{ claims: { sub: "s" }, kind: "viewer", principal: "v" }];
  await issuers.set({ name: "sso", issuer, audience: "ui", rules, browser: true });
  await issuers.list();
  expect(await sessions.issuers()).toEqual({ issuers: ["sso"] });
  await sessions.createCode();
  await sessions.signIn();
  await sessions.signOut();
  const { privateKey, publicKey } = await generateKeyPair("RS256");
  const endpoints = { authorization_endpoint: `${issuer}/auth`, token_endpoint: `${issuer}/token` };
  const documents = {
    "/.well-known/openid-configuration": { issuer, jwks_uri: `${issuer}/keys`, ...endpoints },
    "/keys": { keys: [await exportJWK(publicKey)] },
  };
  vi.stubGlobal("fetch", async (url) => Response.json(documents[new URL(url).pathname]));
  onTestFinished(() => void vi.unstubAllGlobals());
  const browse = (path, headers = {}) =>
    checker.around(send)(new Request(master + path, { headers }));
  const begun = await browse(pathOf("GET /session/begin", { issuer: "sso", to: "tasks" }));
  const { state, nonce } = Object.fromEntries(new URL(begun.headers.get("Location")).searchParams);
  const claims = new SignJWT({ iss: issuer, aud: "ui", sub: "s", nonce }).setProtectedHeader({
    alg: "RS256",
  });
  const id_token = await claims.setIssuedAt().setExpirationTime("1h").sign(privateKey);
  documents["/token"] = { access_token: "a", token_type: "bearer", id_token };
  const Cookie = begun.headers.get("Set-Cookie").split(";")[0];
  const finished = await browse(`/session/callback?code=c&state=${state}`, { Cookie });
  const [, token] = finished.headers.get("Set-Cookie").split(/[=;]/);
  await operatorOf(checker, send, token).sessions.token();
  const withCookie = (request) => {
    request.headers.set("Cookie", finished.headers.get("Set-Cookie").split(";")[0]);
    return send(request);
  };
  await operatorOf(checker, withCookie, token).sessions.refresh();
  await issuers.remove("sso");
}
