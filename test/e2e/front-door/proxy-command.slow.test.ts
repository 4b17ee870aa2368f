/** `rimrock proxy`, before a cluster that requires a token, TLS and a path. */

import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { type IncomingHttpHeaders, request } from "node:http";
import { createServer, type Server } from "node:https";
import { connect } from "node:net";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { RecordChunks } from "../../../agent/dev/front-door/records.ts";
import { decodeProtobuf, encodeProtobuf } from "../../../worker/protocol/wire/protobuf.ts";
import { isTerminal, Operator, Scheduler, takeResources } from "../../../worker/sdk/index.ts";
import { makeAuthority } from "../../support/authority.ts";
import {
  endEverything,
  newFolder,
  rimrock,
  says,
  startAgent,
  startCluster,
  succeed,
  type TestProcess,
  textOf,
} from "../harness.ts";

/** The gateway serves the deployment below this path. */
const MOUNT = "/gate";
const PREFIX = `${MOUNT}/c/default`;
let gateway: Server;
let login: Record<string, string>;
let proxy: TestProcess;
let own: URL;
let clusterUrl: string;
/** The headers of the last request that reached the cluster. */
let seen: IncomingHttpHeaders | undefined;

beforeAll(async () => {
  const credentials = join(newFolder(), "credentials");
  writeFileSync(credentials, "old hunter2\n");
  const cluster = await startCluster({ agents: 0, args: ["--credentials", credentials] });
  clusterUrl = cluster.url;
  const { key, cert, caFile } = makeAuthority(newFolder(), "localhost");
  gateway = createServer({ key, cert }, (asked, response) => {
    const { url, method, headers } = asked;
    seen = headers;
    if (!url.startsWith(PREFIX)) return void response.writeHead(404).end();
    const target = cluster.url + url.slice(MOUNT.length);
    const sent = request(target, { method, headers, agent: false }, (answer) => {
      answer.headers.location &&= answer.headers.location.replace("/c/default", PREFIX);
      response.writeHead(answer.statusCode, answer.headers).flushHeaders();
      answer.pipe(response);
    });
    response.on("close", () => sent.destroy());
    asked.pipe(sent.on("error", () => response.destroy()));
  });
  await once(gateway.listen(0, "127.0.0.1"), "listening");
  login = {
    RIMROCK_MASTER: `https://localhost:${gateway.address().port}${PREFIX}`,
    RIMROCK_CA: caFile,
    RIMROCK_TOKEN: readFileSync(join(cluster.dataDir, "admin-token"), "utf8").trim(),
  };
  const [token] = (await succeed(rimrock(["token", "create", "--kind", "join"], { env: login })))
    .out;
  startAgent(cluster.url, newFolder(), ["--resources", "cpus:2;mem:512", "--join", token]);
  proxy = rimrock(["proxy", "--port", "0"], { env: login });
  own = new URL((await says(proxy, / at (\S+), with the rights of admin/))[1]);
});
afterAll(async () => {
  gateway.close().closeAllConnections();
  await endEverything();
});

/** Without `fetch`, which would not send these paths and headers as they are. */
async function ask(path, headers = {}) {
  const [answer] = await once(request(own, { path, headers }).end(), "response");
  return { status: answer.statusCode, ...answer.headers, text: (await answer.toArray()).join("") };
}

test("a scheduler without a login runs a task, and is told only of the proxy", async () => {
  const framework = { name: "plain", user: "" };
  const scheduler = new Scheduler({ master: own.origin, framework });
  const address = { hostname: "127.0.0.1", ip: "127.0.0.1", port: Number(own.port) };
  const queue = [{ name: "t", task_id: "t", command: { value: "true" } }];
  const ends = [];
  for await (const event of scheduler.subscribe()) {
    if (event.type === "SUBSCRIBED") expect(JSON.stringify(event)).toContain(`master@${own.host}`);
    for (const offer of event.type === "OFFERS" ? event.offers : []) {
      expect(offer.url.address).toEqual(address);
      const health = await fetch(`${own.origin}${offer.url.path}/api/v1`, {
        method: "POST",
        headers: { "Content-Type": "application/json" },
        body: '{"type":"GET_HEALTH"}',
      });
      expect(await health.json()).toMatchObject({ get_health: { healthy: true } });
      const { taken } = takeResources(offer.resources, { cpus: 0.1, mem: 32 });
      const tasks = queue.splice(0).map((task) => ({ ...task, resources: taken }));
      await (tasks.length > 0 ? scheduler.launch(offer, tasks) : scheduler.decline(offer));
    }
    if (event.type === "UPDATE" && isTerminal(event.status.state)) {
      ends.push(event.status.state);
      await scheduler.teardown();
    }
  }
  expect(ends).toEqual(["TASK_FINISHED"]);
});

test("each event is one chunk, and a client that leaves is disconnected from the master", async () => {
  const subscribe = { framework_info: { name: "raw", user: "nobody", failover_timeout: 600 } };
  const body = JSON.stringify({ type: "SUBSCRIBE", subscribe });
  const socket = connect(Number(own.port), own.hostname);
  socket.write(
    `POST /api/v1/scheduler HTTP/1.1\r\nHost: ${own.host}\r\nContent-Type: application/json\r\n` +
      `Content-Length: ${body.length}\r\n\r\n${body}`,
  );
  let text = "";
  socket.on("data", (piece) => {
    text += piece;
  });
  await expect.poll(() => text).toMatch(/"OFFERS".*\r\n$/s);
  const [head, chunks] = text.split("\r\n\r\n");
  expect(head).toContain("\r\nMesos-Stream-Id: ");
  for (const chunk of chunks.split("\r\n").filter((_, at) => at % 2 === 1)) {
    const [length, record] = chunk.split("\n");
    expect([record.length, typeof JSON.parse(record).type]).toEqual([Number(length), "string"]);
  }
  socket.destroy();
  const frameworks = async () => JSON.parse((await ask("/frameworks")).text).frameworks;
  await expect.poll(frameworks).toMatchObject([{ name: "raw", connected: false }]);
});

test("a stream in protobuf names the proxy too", async () => {
  const subscribe = { framework_info: { name: "binary", user: "nobody" } };
  const type = "application/x-protobuf";
  const { body } = await fetch(`${own.origin}/api/v1/scheduler`, {
    method: "POST",
    headers: { "Content-Type": type, Accept: type },
    body: encodeProtobuf("mesos.v1.scheduler.Call", { type: "SUBSCRIBE", subscribe }),
  });
  const [records, reader] = [new RecordChunks(1e6), body.getReader()];
  const [record] = records.push(Buffer.from((await reader.read()).value));
  await reader.cancel();
  const event = decodeProtobuf(
    "mesos.v1.scheduler.Event",
    record.subarray(record.indexOf("\n") + 1),
  );
  expect(event.value.subscribed.master_info.pid).toBe(`master@${own.host}`);
});

test("the state, its old path, redirects and GET_MASTER name the proxy", async () => {
  for (const path of ["/state", "/master/state.json"]) {
    const { leader, pid, leader_info, slaves } = JSON.parse((await ask(path)).text);
    expect([leader, pid]).toEqual(Array(2).fill(`master@${own.host}`));
    expect(leader_info).toMatchObject({ hostname: "127.0.0.1", port: Number(own.port) });
    expect(slaves[0].port).not.toBe(Number(own.port));
  }
  expect(await ask("/master/redirect")).toMatchObject({ status: 307, location: `//${own.host}` });
  const { get_master } = await new Operator({ master: own.origin }).ask({ type: "GET_MASTER" });
  expect(get_master.master_info).toMatchObject({ ip: 0x01_00_00_7f, port: Number(own.port) });
});

test("a listed agent keeps its address, and its ID leads to its API", async () => {
  const { get_agents } = await new Operator({ master: own.origin }).ask({ type: "GET_AGENTS" });
  const [{ pid, agent_info }] = get_agents.agents;
  expect(pid).toMatch(new RegExp(`^slave\\(1\\)@.*:${agent_info.port}$`));
  expect(agent_info.port).not.toBe(Number(own.port));
  const answer = await fetch(`${own.origin}/agent/${agent_info.id.value}/api/v1`, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: '{"type":"GET_AGENT"}',
  });
  expect((await answer.json()).get_agent.agent_info.id).toEqual(agent_info.id);
});

test("Marathon's info names the proxy, but an app called leader keeps its ports", async () => {
  const { marathon_config } = JSON.parse((await ask("/v2/info")).text);
  expect(marathon_config).toMatchObject({ master: own.host, mesos_leader_ui_url: own.href });
  const app = { id: "/leader", cmd: "true", instances: 0, portDefinitions: [{ port: 12_345 }] };
  const headers = { "Content-Type": "application/json" };
  await fetch(`${own.origin}/v2/apps`, { method: "POST", headers, body: JSON.stringify(app) });
  expect((await ask("/v2/apps/leader")).text).toContain('"port":12345');
});

test("an older libmesos, which sends an empty Host, is reported through both doors", async () => {
  for (const { port } of [own, new URL(clusterUrl)]) {
    const socket = connect(Number(port), "127.0.0.1");
    socket.write(
      "POST /master/mesos.scheduler.Call HTTP/1.1\r\nHost: \r\nLibprocess-From: s@127.0.0.1:1\r\n" +
        "Connection: close\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n",
    );
    expect((await socket.toArray()).join("")).toContain("v0 protocol");
  }
  expect(await succeed(rimrock(["status"], { env: login })).then(textOf, String)).toContain(
    "v0 protocol",
  );
});

test("it passes on what HTTP allows", async () => {
  const Accept = ["application/json", "text/plain"];
  await ask("/version", { Accept });
  expect(seen.accept).toBe(Accept.join(", "));
  expect((await ask(`${own.origin}/version`)).status).toBe(200);
  const powerShell = { "User-Agent": "Mozilla/5.0 (Windows NT; en-US) WindowsPowerShell/5.1" };
  expect((await ask("/version", powerShell)).status).toBe(200);
  const halfClosed = connect(Number(own.port), own.hostname);
  halfClosed.end(`GET /version HTTP/1.1\r\nHost: ${own.host}\r\n\r\n`);
  expect((await halfClosed.toArray()).join("")).toMatch(/^HTTP\/1.1 200 .*"version"/s);
});

test("a client's own credentials are replaced", async () => {
  const given = { Authorization: "Basic eDp5", Cookie: "a=b", Origin: own.origin };
  expect(JSON.parse((await ask("/whoami", given)).text).principal).toBe("admin");
  expect([seen.cookie, seen.origin]).toEqual([undefined, undefined]);
});

test.each([
  ["/state", { Host: "rebound.example" }, 403],
  ["/state", { Host: "192.0.2.1" }, 403],
  ["/state", { Origin: "https://page.example" }, 403],
  ["/state", { Origin: "http://127.0.0.1:1" }, 403],
  ["/state", { Origin: "null" }, 403],
  ["/state", { "Sec-Fetch-Site": "cross-site" }, 403],
  ["/state?%6Asonp=f", { "User-Agent": "Mozilla/5.0" }, 403],
  ["/logging/toggle?level=1", { "User-Agent": "Mozilla/5.0" }, 403],
  ["/../other/state", {}, 400],
  ["/%2e%2e/other/state", {}, 400],
  ["http://page.example/state", {}, 400],
])("%s with %j gets %d, and does not reach the cluster", async (path, headers, status) => {
  seen = undefined;
  expect([(await ask(path, headers)).status, seen]).toEqual([status, undefined]);
});

test("it starts only with a valid login, a free port, and consent to other addresses", async () => {
  const failure = async (args, more = {}) =>
    await succeed(rimrock(["proxy", ...args], { env: { ...login, ...more } })).catch(String);
  expect(await failure(["--ip", "0.0.0.0"])).toContain("--allow-remote");
  expect(await failure(["--ip", "::1"])).toContain("IPv4");
  expect(await failure(["--port", own.port])).toContain("is in use");
  expect(await failure(["--port", "0"], { RIMROCK_TOKEN: "wrong" })).toMatch(/token|credentials/i);
});

test("it says once that the cluster is unreachable, and recovers", async () => {
  const { port } = gateway.address();
  gateway.close().closeAllConnections();
  await expect.poll(async () => (await ask("/version")).text).toContain("ECONNREFUSED");
  expect((await ask("/version")).status).toBe(502);
  const upload = request(own, { method: "PUT", path: "/upload" }).end(Buffer.alloc(32e6));
  const [[refusal]] = await Promise.all([once(upload, "response"), once(upload, "finish")]);
  expect(refusal.resume().statusCode).toBe(502);
  await once(gateway.listen(port, "127.0.0.1"), "listening");
  expect((await ask("/version")).status).toBe(200);
  expect(textOf(proxy).match(/ECONNREFUSED/g)).toHaveLength(1);
});
