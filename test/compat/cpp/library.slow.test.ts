/** The C++ library against a scripted master. The contract suite runs it on a real cluster. */
import { once } from "node:events";
import { appendFileSync, writeFileSync } from "node:fs";
import { createServer, type IncomingHttpHeaders, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import {
  endEverything,
  newFolder,
  says,
  startProcess,
  succeed,
  textOf,
  until,
} from "../../e2e/harness.ts";
import { requirement } from "../../support/require.ts";
import { buildCpp } from "./build.ts";

const cpp = requirement("cpp");
let built: string;

const id = (value: string) => ({ value });
const kill = (task: string) => ({ type: "KILL", kill: { task_id: id(task) } });
const launch = (task: string) => ({
  type: "ACCEPT",
  accept: {
    offer_ids: [id("offer")],
    operations: [{ launch: { task_infos: [{ task_id: id(task), agent_id: id("agent") }] } }],
  },
});
const claim = (rimrock: object) => ({ type: "REQUEST", request: { rimrock } });
const error = (message: string) => ({ type: "ERROR", error: { message } });
const record = (event: object): string =>
  `${JSON.stringify(event).length}\n${JSON.stringify(event)}`;
type Respond = (response: ServerResponse) => unknown;

async function startMaster(heartbeatSeconds = 15) {
  const requests: { url?: string; headers: IncomingHttpHeaders; calls: { type: string }[] }[] = [];
  /** Each replaces the response to the next request that starts with a call of its type. */
  const responses = new Map<string, Respond>();
  let stream: ServerResponse;
  const send = (event: object) => stream.write(record(event));
  const server = createServer(async (request, response) => {
    const body = await text(request);
    const calls = body.split(/\d+\n/).flatMap((each) => (each ? [JSON.parse(each)] : []));
    requests.push({ url: request.url, headers: request.headers, calls });
    const respond = responses.get(calls[0].type);
    if (responses.delete(calls[0].type)) return respond?.(response);
    if (calls.length > 1) return response.end(JSON.stringify(calls.map(() => ({ status: 202 }))));
    if (calls[0].type !== "SUBSCRIBE") return response.writeHead(202).end();
    stream = response.writeHead(200, { "Mesos-Stream-Id": "s", "Rimrock-Batch-Calls": "1000" });
    const subscribed = { framework_id: id("f"), heartbeat_interval_seconds: heartbeatSeconds };
    return send({ type: "SUBSCRIBED", subscribed });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const calls = () => requests.flatMap((request) => request.calls);
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/c/blue/`,
    requests,
    responses,
    send,
    write: (bytes: string) => stream.write(bytes),
    types: () => calls().map(({ type }) => type),
    /** Waits for the `count`th call of a type. */
    gets: (type: string, count = 1) =>
      until(() => calls().filter((call) => call.type === type)[count - 1], {
        what: () => `${type} arrives: ${JSON.stringify(calls())}`,
      }),
  };
}

function start(url: string, env: Record<string, string> = {}, framework = {}) {
  const file = join(newFolder(), "commands");
  writeFileSync(file, "");
  const started = startProcess(join(built, "puppet"), [url, JSON.stringify(framework), file], {
    env,
  });
  onTestFinished(() => void started.child.kill());
  const tell = (line: string | object[]): void =>
    appendFileSync(file, `${typeof line === "string" ? line : JSON.stringify(line)}\n`);
  return { ...started, tell };
}

async function subscribed(env: Record<string, string> = {}, framework = {}) {
  const master = await startMaster();
  const puppet = start(master.url, env, framework);
  await says(puppet, /SUBSCRIBED/);
  return { master, puppet };
}

describe.skipIf(cpp.missing)(cpp.title("the C++ library"), () => {
  beforeAll(async () => {
    built = await buildCpp("puppet", "work-queue");
  }, 300_000);
  afterAll(endEverything);

  test("keeps the URL's path, adds headers, and rereads the token file", async () => {
    const file = join(newFolder(), "token");
    writeFileSync(file, "old\n");
    const env = { RIMROCK_TOKEN_FILE: file, RIMROCK_HEADERS: "# gate\nX-Pass: open\n" };
    const { master, puppet } = await subscribed(env);
    for (const [at, token] of ["new", ""].entries()) {
      writeFileSync(file, token);
      puppet.tell([kill("a")]);
      await master.gets("KILL", at + 1);
    }
    const seen = master.requests.map(({ url, headers }) => [
      url,
      headers["x-pass"],
      headers.authorization,
    ]);
    const expected = (token: string) => ["/c/blue/api/v1/scheduler", "open", `Bearer ${token}`];
    expect(seen).toEqual(["old", "new", "new"].map(expected));
  });

  test("sends a password", async () => {
    const { master } = await subscribed({ RIMROCK_PRINCIPAL: "me", RIMROCK_PASSWORD: "a:b" });
    expect(master.requests[0].headers.authorization).toBe(`Basic ${btoa("me:a:b")}`);
  });

  test.each([
    [{ RIMROCK_TOKEN: "hunter2", RIMROCK_PRINCIPAL: "me" }, "set only one"],
    [{ RIMROCK_TOKEN: "hunter2\nX: y" }, "invalid characters"],
    [{ RIMROCK_TOKEN_FILE: "missing" }, "RIMROCK_TOKEN_FILE is empty or cannot be read"],
    [{ RIMROCK_HEADERS: "hunter2" }, "RIMROCK_HEADERS"],
    [{ RIMROCK_HEADERS: "Authorization: hunter2" }, "RIMROCK_HEADERS"],
    [{ RIMROCK_CA: "package.json" }, "no PEM certificate"],
  ])("rejects %j without quoting a secret", async (env, message) => {
    const master = await startMaster();
    const puppet = start(master.url, env);
    expect(await puppet.ended).toBe(1);
    expect(textOf(puppet)).toContain(message);
    expect(textOf(puppet)).not.toContain("hunter2");
    expect(master.requests).toEqual([]);
  });

  test("rejects an address that is not an HTTP URL", async () => {
    await says(start((await startMaster()).url.replace("http", "zk")), /must be a URL/);
  });

  test("treats a redirect as final before the first subscription, and as an outage later", async () => {
    const { master, puppet } = await subscribed();
    const redirect: Respond = (response) => response.writeHead(302, { Location: "/login" }).end();
    master.responses.set("SUBSCRIBE", redirect);
    master.write("3\nbad");
    await says(puppet, /invalid event.*a redirect.*SUBSCRIBED/s);
    master.responses.set("SUBSCRIBE", redirect);
    expect(await start(master.url).ended).toBe(1);
  });

  test("reports an unknown field, a proxy's error page, and a call that it never sent", async () => {
    const { master, puppet } = await subscribed();
    puppet.tell([{ type: "KILL", kill: { task_id: id("a"), policy: {} } }]);
    await master.gets("KILL");
    master.responses.set("SUBSCRIBE", (response) =>
      response.writeHead(502, { "Content-Type": "text/html" }).end("<html>"),
    );
    master.write("3\nbad");
    await says(puppet, /"the server is unavailable \(HTTP 502.*SUBSCRIBED/s);
    puppet.tell(`${JSON.stringify([kill("b")])}\nquit`);
    await puppet.ended;
    expect(puppet.err.join()).toMatch(/unknown field call.kill.policy .*KILL may not have been/);
  });

  test("reconnects after five missing heartbeats", async () => {
    const master = await startMaster(0.02);
    start(master.url);
    expect(await master.gets("SUBSCRIBE", 2)).toMatchObject({ framework_id: id("f") });
  });

  test("never repeats a launch on a reused connection, but reconciles it and repeats a kill", async () => {
    const { master, puppet } = await subscribed({}, { roles: ["a", "b"] });
    puppet.tell([{ type: "SUPPRESS" }, { type: "REVIVE", revive: { roles: ["a"] } }]);
    await master.gets("REVIVE");
    master.responses.set("ACCEPT", (response) => response.destroy());
    puppet.tell([launch("new"), kill("old")]);
    // Without an answer, it asks again.
    expect(await master.gets("RECONCILE", 2)).toMatchObject({
      reconcile: { tasks: [{ task_id: id("new"), agent_id: id("agent") }] },
    });
    expect(master.types().slice(3).join()).toBe("ACCEPT,KILL,SUBSCRIBE,KILL,RECONCILE,RECONCILE");
    expect(await master.gets("SUBSCRIBE", 2)).toMatchObject({
      subscribe: {
        framework_info: { id: id("f"), failover_timeout: 120 },
        suppressed_roles: ["b"],
      },
    });
  });

  test("asks for all tasks when it takes over a framework", async () => {
    const { master } = await subscribed({}, { id: id("f") });
    expect(await master.gets("RECONCILE")).toEqual({
      type: "RECONCILE",
      framework_id: id("f"),
      reconcile: {},
    });
  });

  test.each([
    ["its tasks", {}, [launch("a")]],
    ["all tasks", { id: id("f") }, []],
  ])("asks about %s once on each stream", async (_, framework, calls) => {
    const { master, puppet } = await subscribed({}, framework);
    puppet.tell([...calls, kill("before")]);
    await master.gets("KILL");
    master.responses.set("RECONCILE", (response) => response.destroy());
    master.write("3\nbad");
    await says(puppet, /a call failed.*SUBSCRIBED/s);
    puppet.tell([kill("after")]);
    await master.gets("KILL", 2);
    const types = master.types();
    expect(types.slice(types.lastIndexOf("SUBSCRIBE") + 1).sort()).toEqual(["KILL", "RECONCILE"]);
  });

  test("repeats the last accepted claims on a new stream, without roles that it has left", async () => {
    const { master, puppet } = await subscribed({}, { roles: ["a", "b"] });
    const claims = ["a", "b"].map((role) => ({ id: role, role }));
    const rest = { budgets: [{ key: "k", keep: 1 }], wants_notice: true };
    const update_framework = { framework_info: { roles: ["a"] } };
    puppet.tell([claim({ claims, backfill_roles: ["b", "a"], ...rest }), { type: "REQUEST" }]);
    await master.gets("REQUEST", 2);
    master.responses.set("REQUEST", (response) => response.writeHead(400).end("invalid"));
    puppet.tell([claim({ claims: [{}] })]);
    await says(puppet, /REQUEST was rejected/);
    master.responses.set("UPDATE_FRAMEWORK", (response) => response.destroy());
    puppet.tell([{ type: "UPDATE_FRAMEWORK", update_framework }]);
    expect(await master.gets("REQUEST", 4)).toMatchObject(
      claim({ claims: [claims[0]], backfill_roles: ["a"], ...rest }),
    );
  });

  test("does not replace newer claims that were on their way with the accepted ones", async () => {
    const { master, puppet } = await subscribed();
    const [old, newer] = ["old", "new"].map((id) => claim({ claims: [{ id, role: "*" }] }));
    puppet.tell([old]);
    await master.gets("REQUEST");
    master.responses.set("REQUEST", (response) => response.destroy());
    puppet.tell([newer]);
    await master.gets("REQUEST", 3);
    puppet.tell("teardown");
    await succeed(puppet);
    expect(master.requests.flatMap(({ calls }) => calls).slice(3)).toMatchObject([
      { type: "SUBSCRIBE" },
      newer,
      { type: "TEARDOWN" },
    ]);
  });

  test.each([
    ["UPDATE", "ACKNOWLEDGE", { task_id: id("a"), agent_id: id("b") }, "dXVpZA=="],
    [
      "UPDATE_OPERATION_STATUS",
      "ACKNOWLEDGE_OPERATION_STATUS",
      { operation_id: id("a") },
      id("dXVpZA=="),
    ],
  ])(
    "delivers a split and repeated %s once, and acknowledges it again",
    async (type, call, ids, uuid) => {
      const { master, puppet } = await subscribed();
      const event = { type, [type.toLowerCase()]: { status: { ...ids, uuid, state: "any" } } };
      for (const byte of record(event)) master.write(byte);
      await master.gets(call);
      master.send(event);
      expect((await master.gets(call, 2))[call.toLowerCase()]).toEqual({
        ...ids,
        uuid: "dXVpZA==",
      });
      expect(puppet.out.filter((line) => line.includes(type))).toHaveLength(1);
    },
  );

  test("reports a rejected launch, declines its offer, and repeats only rate-limited calls", async () => {
    const { master, puppet } = await subscribed();
    const answers = [
      { status: 400, body: "Failed to validate stream" },
      { status: 202 },
      { status: 429 },
    ];
    master.responses.set("ACCEPT", (response) => response.end(JSON.stringify(answers)));
    puppet.tell([launch("a"), { type: "REVIVE" }, kill("b")]);
    await says(puppet, /ACCEPT was rejected: Failed to validate stream \(HTTP 400/);
    await master.gets("RECONCILE");
    expect(master.types().join()).toBe("SUBSCRIBE,ACCEPT,REVIVE,KILL,KILL,DECLINE,RECONCILE");
  });

  test("flushes queued calls in batches of at most 1,000 calls and 1 MiB", async () => {
    const { master, puppet } = await subscribed();
    const large = JSON.stringify([kill("x".repeat(600_000)), kill("y".repeat(600_000))]);
    // One write, so that the puppet reads all of it before it sends anything.
    puppet.child.kill("SIGSTOP");
    puppet.tell(`${JSON.stringify(Array(1_001).fill(kill("a")))}\n${large}\nexit`);
    puppet.child.kill("SIGCONT");
    await succeed(puppet);
    expect(master.requests.map(({ calls }) => calls.length)).toEqual([1, 1_000, 2, 1]);
  });

  test("does not displace a successor when a call fails before the stream says why", async () => {
    const { master, puppet } = await subscribed();
    master.responses.set("KILL", (response) => {
      response.writeHead(403).end("Framework is not subscribed");
      setTimeout(() => master.send(error("Framework failed over")), 300);
    });
    puppet.tell([kill("a")]);
    expect(await puppet.ended).toBe(1);
    expect([puppet.err, master.types()]).toEqual([
      ["Framework failed over"],
      ["SUBSCRIBE", "KILL"],
    ]);
  });

  test("does not displace a successor that took over while the program was busy", async () => {
    const { master, puppet } = await subscribed({ SLOW: "1" });
    const answers = [{ status: 400 }, { status: 403, body: "Framework is not subscribed" }];
    master.responses.set("KILL", (response) => response.end(JSON.stringify(answers)));
    puppet.tell([kill("a"), kill("b")]);
    await says(puppet, /KILL was rejected/);
    master.send(error("Framework failed over"));
    await says(puppet, /failed over|DISCONNECTED/);
    expect(puppet.err).toEqual(["Framework failed over"]);
    expect(master.types()).toEqual(["SUBSCRIBE", "KILL", "KILL"]);
  });

  test("accepts the status 200 for UPDATE_FRAMEWORK", async () => {
    const { master, puppet } = await subscribed();
    const update_framework = { framework_info: { roles: ["new"] } };
    master.responses.set("UPDATE_FRAMEWORK", (response) => response.writeHead(200).end());
    puppet.tell(`${JSON.stringify([{ type: "UPDATE_FRAMEWORK", update_framework }])}\nexit`);
    await succeed(puppet);
    expect(master.types()).toEqual(["SUBSCRIBE", "UPDATE_FRAMEWORK"]);
  });

  test("keeps the failover timeout if UPDATE_FRAMEWORK names none", async () => {
    const { master, puppet } = await subscribed();
    const update_framework = { framework_info: { roles: ["new"] } };
    puppet.tell([{ type: "UPDATE_FRAMEWORK", update_framework }]);
    expect(await master.gets("UPDATE_FRAMEWORK")).toMatchObject({
      update_framework: { framework_info: { roles: ["new"], failover_timeout: 120 } },
    });
    const longer = { framework_info: { failover_timeout: 3600 } };
    puppet.tell([
      { type: "UPDATE_FRAMEWORK", update_framework: longer },
      { type: "UPDATE_FRAMEWORK", update_framework },
    ]);
    expect(await master.gets("UPDATE_FRAMEWORK", 3)).toMatchObject({ update_framework: longer });
    master.responses.set("UPDATE_FRAMEWORK", (response) => response.writeHead(400).end("invalid"));
    const none = { framework_info: { failover_timeout: 0 } };
    puppet.tell([{ type: "UPDATE_FRAMEWORK", update_framework: none }]);
    await says(puppet, /UPDATE_FRAMEWORK was rejected/);
    puppet.tell([{ type: "UPDATE_FRAMEWORK", update_framework }]);
    expect(await master.gets("UPDATE_FRAMEWORK", 5)).toMatchObject({ update_framework: longer });
  });

  test("ends normally when the response to TEARDOWN is lost", async () => {
    const { master, puppet } = await subscribed();
    master.responses.set("TEARDOWN", (response) => response.destroy());
    master.responses.set("SUBSCRIBE", (response) =>
      response
        .writeHead(200, { "Mesos-Stream-Id": "s" })
        .end(record(error("Framework has been removed"))),
    );
    puppet.tell("teardown");
    await succeed(puppet);
    expect(master.types()).toEqual(["SUBSCRIBE", "TEARDOWN", "SUBSCRIBE"]);
  });
});
