/** The Python package against a scripted master or agent, for what is rare in a cluster. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { endEverything, newFolder, ROOT, succeed, textOf, until } from "../e2e/harness.ts";
import { makeAuthority } from "../support/authority.ts";
import { requirement } from "../support/require.ts";
import { FAR_SITE, startOutwardProxy } from "./python/outward-proxy.ts";
import { GUIDE, PACKAGE, python, startPuppet } from "./python/programs.ts";
import { startScriptedServer } from "./python/scripted-server.ts";

const needs = requirement("python");
const openssl = requirement("openssl");
const id = (value: string) => ({ value });
const scalar = (name: string, value: number) => ({ name, type: "SCALAR", scalar: { value } });
const resources = [scalar("cpus", 1), scalar("mem", 64)];
const offers = (...names: string[]) => ({
  type: "OFFERS",
  offers: { offers: names.map((name) => ({ id: id(name), agent_id: id("a"), resources })) },
});
const update = (state: string, uuid?: string) => ({
  type: "UPDATE",
  update: { status: { task_id: id("t"), agent_id: id("a"), state, uuid } },
});
const FAR = { PYTHONPATH: `${PACKAGE}:${FAR_SITE}` };
const MARK = { type: "FAILURE", failure: {} };
const seen = (server, type: string, count = 1) =>
  until(() => server.callsOf(type)[count - 1], { what: () => `${type} in ${server.types()}` });

async function start(settings = {}) {
  const master = await startScriptedServer();
  const puppet = startPuppet(master.url, settings);
  await puppet.nth("SUBSCRIBED");
  return { master, puppet };
}

afterAll(endEverything);

describe.skipIf(needs.missing)(needs.title("the Python scheduler"), () => {
  test("acknowledges an update after it is handled, and delivers it once", async () => {
    const { master, puppet } = await start();
    await puppet.run("gate.acquire()");
    master.send(update("TASK_RUNNING", "AAAA"));
    master.send(update("TASK_RUNNING", "AAAA"));
    await puppet.nth("UPDATE");
    await puppet.run("scheduler.revive().wait()");
    expect(master.types()).toEqual(["SUBSCRIBE", "REVIVE"]);
    await puppet.run("gate.release()");
    await seen(master, "ACKNOWLEDGE");
    master.send(update("TASK_RUNNING", "AAAA"));
    master.send(MARK);
    await Promise.all([seen(master, "ACKNOWLEDGE", 2), puppet.nth("FAILURE")]);
    expect(puppet.all("UPDATE")).toHaveLength(1);
  });

  test("leaves acknowledgements and duplicates to the program in EXPLICIT mode", async () => {
    const { master, puppet } = await start({ options: { acknowledge: "EXPLICIT" } });
    master.send(update("TASK_RUNNING", "AAAA"));
    master.send(update("TASK_RUNNING", "AAAA"));
    await puppet.nth("UPDATE", 2);
    puppet.start("scheduler.acknowledge(event['status']); scheduler.teardown()");
    await succeed(puppet);
    expect(master.types()).toEqual(["SUBSCRIBE", "ACKNOWLEDGE", "TEARDOWN"]);
  });

  test("never repeats a launch without a response: it declines, then reconciles", async () => {
    const { master, puppet } = await start();
    master.send(offers("o"));
    await puppet.nth("OFFERS");
    master.intercept("ACCEPT", (response) => response.destroy());
    expect(await puppet.run("launch('t').wait()")).toBe("UNAVAILABLE");
    const { reconcile } = await seen(master, "RECONCILE");
    expect(reconcile.tasks).toEqual([{ task_id: id("t"), agent_id: id("a") }]);
    expect(master.types()).toEqual(["SUBSCRIBE", "ACCEPT", "DECLINE", "RECONCILE"]);
  });

  test.each([
    ["waits behind it", 0, ["ACCEPT"]],
    ["shares its request", 300, ["ACCEPT", "RECONCILE"]],
  ])("voids a launch in doubt before a question that %s", async (_, failover_timeout, lost) => {
    const { master, puppet } = await start({ framework: { failover_timeout } });
    master.send(offers("o"));
    await puppet.nth("OFFERS");
    const held = master.hold("ACCEPT");
    const ask = "scheduler.reconcile(['t'])";
    await puppet.run(`with scheduler._lock: launch('t'); ${lost.length > 1 ? ask : ""}`);
    const response = await held;
    if (lost.length === 1) await puppet.run(ask);
    response.destroy();
    await seen(master, "RECONCILE", lost.length + 1);
    const expected = ["SUBSCRIBE", ...lost, "DECLINE", "RECONCILE", "RECONCILE"];
    expect(master.types().slice(0, expected.length)).toEqual(expected);
    // In a batch, the master could reject the DECLINE and still answer the question.
    expect(master.requests[2].size).toBe(1);
  });

  test.each(["before", "after"])(
    "replaces the stream if a SUPPRESS gets no response %s the program revives",
    async (when) => {
      const { master, puppet } = await start();
      const held = master.hold("SUPPRESS");
      await puppet.run("call = scheduler.suppress()");
      const response = await held;
      if (when === "after") await puppet.run("scheduler.revive()");
      response.destroy();
      if (when === "before") await puppet.run("call.wait(); scheduler.revive()");
      expect((await seen(master, "SUBSCRIBE", 2)).subscribe.suppressed_roles).toEqual([]);
    },
  );

  test("replaces the stream if it has to give up on a REVIVE", async () => {
    const { master, puppet } = await start();
    await puppet.run("rimrock._sender.back_off = lambda *_: 0; scheduler.suppress().wait()");
    for (let n = 0; n < 21; n++) master.intercept("REVIVE", (it) => it.writeHead(503).end());
    expect(await puppet.run("scheduler.revive().wait()")).toBe("UNAVAILABLE");
    expect((await seen(master, "SUBSCRIBE", 2)).subscribe.suppressed_roles).toEqual([]);
  });

  test("reconciles groups and operations, but not those that the master does not know", async () => {
    const { master, puppet } = await start();
    master.send(offers("o"));
    await puppet.nth("OFFERS");
    const tasks = ["t", "u"].map((name) => ({ task_id: id(name), agent_id: id("a") }));
    const operations = [
      { type: "LAUNCH_GROUP", launch_group: { task_group: { tasks } } },
      ...["unknown", "pending"].map((name) => ({ type: "RESERVE", id: id(name) })),
    ];
    await puppet.run(`scheduler.accept(offers, ${JSON.stringify(operations)}).wait()`);
    master.send(update("TASK_UNKNOWN"));
    const status = { operation_id: id("unknown"), state: "OPERATION_UNKNOWN" };
    master.send({ type: "UPDATE_OPERATION_STATUS", update_operation_status: { status } });
    await puppet.nth("UPDATE_OPERATION_STATUS");
    master.endStream();
    const { reconcile_operations } = await seen(master, "RECONCILE_OPERATIONS");
    expect(master.callsOf("RECONCILE")[0].reconcile.tasks).toEqual([tasks[1]]);
    expect(reconcile_operations.operations).toEqual([{ operation_id: id("pending") }]);
  });

  test("repeats a rate-limited launch, and resumes with its tasks and settings", async () => {
    const { master, puppet } = await start();
    master.send(offers("o"));
    await puppet.nth("OFFERS");
    master.intercept("ACCEPT", (response) => response.writeHead(429).end());
    const claim = "{'id': 'c', 'role': '*', 'resources': {'cpus': 1}}";
    await puppet.run(`launch('t'); scheduler.suppress(); scheduler.claim([${claim}]).wait()`);
    expect(master.callsOf("ACCEPT")).toHaveLength(2);
    master.intercept("REQUEST", (response) => response.writeHead(400).end("bad claim"));
    expect(await puppet.run("scheduler.claim([]).wait()")).toBe("INVALID_CALL");
    master.calls.length = 0;
    master.endStream();
    expect((await seen(master, "REQUEST")).request.rimrock.claims).toMatchObject([{ id: "c" }]);
    expect(master.calls.slice(0, 2)).toMatchObject([
      { subscribe: { framework_info: { id: id("f") }, suppressed_roles: ["*"] } },
      { reconcile: { tasks: [{ task_id: id("t") }] } },
    ]);
    await puppet.nth("DISCONNECTED");
  });

  test("drops offers that were rescinded or lost before the program saw them", async () => {
    const { master, puppet } = await start();
    await puppet.run("gate.acquire()");
    master.send(MARK);
    await puppet.nth("FAILURE");
    master.send(offers("lost"));
    master.endStream();
    await seen(master, "SUBSCRIBE", 2);
    master.send(offers("rescinded", "kept"));
    master.send({ type: "RESCIND", rescind: { offer_id: id("rescinded") } });
    master.send(MARK);
    await puppet.run("while scheduler._connection.inbox[-1]['type'] != 'FAILURE': pass");
    await puppet.run("gate.release()");
    await puppet.nth("FAILURE", 2);
    expect(puppet.all("OFFERS")).toMatchObject([{ offers: [{ id: id("kept") }] }]);
    expect(puppet.all("RESCIND")).toEqual([]);
  });

  test.each([
    ["accepts", undefined, [1, 1, 100]],
    ["rejects", 415, [1, 1, 100, ...Array(100).fill(1)]],
  ])("sends waiting calls in order to a master that %s batches", async (_, status, sizes) => {
    const { master, puppet } = await start();
    const held = master.hold("REVIVE");
    if (status) master.intercept("KILL", (response) => response.writeHead(status).end());
    await puppet.run("scheduler.revive()");
    const response = await held;
    await puppet.run("calls = [scheduler.kill(str(n)) for n in range(100)]");
    response.writeHead(202).end();
    expect(await puppet.run("for call in calls: call.wait()")).toBeUndefined();
    expect(master.requests.map(({ size }) => size)).toEqual(sizes);
    const killed = master.calls.slice(-100).map(({ kill }) => Number(kill.task_id.value));
    expect(killed).toEqual([...Array(100).keys()]);
  });

  test("keeps the order when only the first call of a batch has to be repeated", async () => {
    const { master, puppet } = await start();
    const held = master.hold("KILL");
    master.intercept("SUPPRESS", (response) => response.end('[{"status":503},{"status":202}]'));
    await puppet.run("scheduler.kill('t')");
    const response = await held;
    await puppet.run("scheduler.suppress(); call = scheduler.revive()");
    response.writeHead(202).end();
    await puppet.run("call.wait()");
    expect(master.types().slice(2)).toEqual(["SUPPRESS", "REVIVE", "SUPPRESS", "REVIVE"]);
  });

  test("does not displace a successor when a call fails first", async () => {
    const { master, puppet } = await start();
    master.intercept("REVIVE", (response) => {
      response.writeHead(403).end("Framework is not subscribed");
      const error = { message: "Framework failed over" };
      setTimeout(() => master.send({ type: "ERROR", error }), 500);
    });
    puppet.start("scheduler.revive()");
    expect(await puppet.failure()).toMatch(/^1 FAILED_OVER/);
    expect(master.types()).toEqual(["SUBSCRIBE", "REVIVE"]);
  });

  test("does not send a teardown that it has rejected as too early", async () => {
    const master = await startScriptedServer();
    const script = `import contextlib, rimrock
scheduler = rimrock.Scheduler("${master.url}", {"name": "n", "user": ""})
with contextlib.suppress(rimrock.RimrockError): scheduler.teardown()
for event in scheduler.subscribe(): scheduler.stop()`;
    await succeed(python(["-c", script]));
    expect(master.types()).toEqual(["SUBSCRIBE"]);
  });

  const program = (url: string, body: string, settings = "}") =>
    succeed(
      python([
        "-c",
        `import rimrock
scheduler = rimrock.Scheduler("${url}", {"name": "n", "user": ""${settings})\n${body}`,
      ]),
    );

  test("does not come back for a kill after stop(), which hands the framework over", async () => {
    const { url, types } = await startScriptedServer();
    await program(url, `for _ in scheduler.subscribe(): scheduler.stop()\nscheduler.kill("t")`);
    expect(types()).toEqual(["SUBSCRIBE"]);
  });

  test("does not come back to tear down its successor", async () => {
    const master = await startScriptedServer();
    const body = `try:\n  for event in scheduler.subscribe(): scheduler.revive()
finally: scheduler.teardown()`;
    const error = { message: "Framework failed over" };
    master.intercept("REVIVE", () => master.send({ type: "ERROR", error }));
    await expect(program(master.url, body)).rejects.toThrow(/TEARDOWN was not sent/);
    expect(master.types()).toEqual(["SUBSCRIBE", "REVIVE"]);
  });

  test.each([
    ["}", "pass", ["KILL", "TEARDOWN"]],
    ["}", "scheduler.stop()", ["KILL"]],
    [', "failover_timeout": 5}', "pass", ["KILL"]],
  ])("in a with block, given %s and %s, sends %j", async (settings, last, types) => {
    const master = await startScriptedServer();
    const body = `with scheduler:
  for event in scheduler.subscribe(timeout=0.05):
    if event["type"] == "TIMEOUT" and scheduler.framework_id: break
  scheduler.kill("t"); ${last}`;
    await program(master.url, body, settings);
    expect(master.types()).toEqual(["SUBSCRIBE", ...types]);
  });

  test("reports RECONCILED once for each stream, after the last answer", async () => {
    const { master, puppet } = await start({ options: { reports_reconciled: true } });
    master.send(update("TASK_RUNNING"));
    await puppet.nth("UPDATE");
    master.endStream();
    await seen(master, "RECONCILE");
    master.send(update("TASK_RUNNING"));
    master.send(MARK);
    await puppet.nth("FAILURE");
    expect(puppet.out.map((line) => JSON.parse(line).type).join(" ")).toBe(
      "SUBSCRIBED RECONCILED UPDATE DISCONNECTED SUBSCRIBED UPDATE RECONCILED FAILURE",
    );
  });

  test("warns once of an unknown field or value, and sends it", async () => {
    const { master, puppet } = await start({ framework: { capabilities: [{ type: "GPUS" }] } });
    master.send(offers("o", "p"));
    await puppet.nth("OFFERS");
    await puppet.run("for name in 'tu': launch(name, command={'environment': {'A': 'b'}}).wait()");
    expect(JSON.stringify(master.callsOf("ACCEPT"))).toContain('{"A":"b"}');
    await expect
      .poll(() => puppet.err.map((line) => line.split(" has no effect")[0]))
      .toEqual([
        "unknown value 'GPUS' of call.subscribe.framework_info.capabilities.type",
        "unknown field call.accept.operations.launch.task_infos.command.environment.A",
      ]);
  });

  test("does not log a proxy's error page", async () => {
    const { master, puppet } = await start();
    master.intercept("SUBSCRIBE", (it) => it.writeHead(502).end("<html>\r\n<h1>Bad Gateway"));
    master.endStream();
    await expect.poll(() => puppet.err.at(-1)).toMatch(/: the server is unavailable \(HTTP 502/);
  });

  test("does not repeat a rate-limited launch that a later call may report as lost", async () => {
    const { master, puppet } = await start();
    master.send(offers("o"));
    await puppet.nth("OFFERS");
    const held = master.hold("REVIVE");
    master.intercept("ACCEPT", (response) => response.end('[{"status":429},{"status":202}]'));
    await puppet.run("scheduler.revive()");
    const response = await held;
    await puppet.run("call = launch('t'); scheduler.reconcile(['t'])");
    response.writeHead(202).end();
    expect(await puppet.run("call.wait()")).toBe("UNAVAILABLE");
    await seen(master, "RECONCILE", 2);
    expect(master.types().slice(2)).toEqual(["ACCEPT", "RECONCILE", "DECLINE", "RECONCILE"]);
  });

  test("reconnects after five missed heartbeats, and through a later sign-in page", async () => {
    const master = await startScriptedServer();
    master.subscribed.heartbeat_interval_seconds = 0.1;
    const puppet = startPuppet(master.url);
    await puppet.nth("SUBSCRIBED");
    master.intercept("SUBSCRIBE", (it) => it.writeHead(302, { Location: "/login" }).end());
    expect((await puppet.nth("DISCONNECTED")).error).toBe("UNAVAILABLE");
    await puppet.nth("SUBSCRIBED", 3);
  });

  test("stops at a first sign-in page, and keeps credentials from another origin", async () => {
    const [first, other] = [await startScriptedServer(), await startScriptedServer()];
    const env = { RIMROCK_TOKEN: "secret", RIMROCK_HEADERS: "X-Pass: open" };
    first.intercept("SUBSCRIBE", (it) => it.writeHead(307, { Location: "/login?secret" }).end());
    expect(await startPuppet(first.url, { env }).failure()).toMatch(/^1 REFUSED.* \/login\. If/);
    first.intercept("SUBSCRIBE", (it) => it.writeHead(307, { Location: other.url }).end());
    await startPuppet(first.url, { env }).run("scheduler.revive()");
    await seen(other, "REVIVE");
    expect(first.requests[0].headers).toMatchObject({ "x-pass": "open" });
    expect(JSON.stringify(other.requests)).not.toMatch(/secret|open/);
  });

  test.skipIf(openssl.missing)(openssl.title("uses a private CA and a token file"), async () => {
    const folder = newFolder();
    const authority = makeAuthority(folder, "localhost");
    const master = await startScriptedServer(authority);
    expect(await startPuppet(master.url).failure()).toMatch(/^1 REFUSED.*RIMROCK_CA/);
    const file = join(folder, "token");
    writeFileSync(file, "one\n");
    const env = { RIMROCK_CA: authority.caFile, RIMROCK_TOKEN_FILE: file };
    const puppet = startPuppet(`${master.url}/c/blue/`, { env });
    await puppet.nth("SUBSCRIBED");
    for (const token of ["two", ""]) {
      writeFileSync(file, token);
      await puppet.run("scheduler.revive().wait()");
    }
    expect(master.requests.map(({ url, headers }) => `${url} ${headers.authorization}`)).toEqual(
      ["one", "two", "two"].map((token) => `/c/blue/api/v1/scheduler Bearer ${token}`),
    );
  });

  test("uses HTTP_PROXY, except for loopback and NO_PROXY", async () => {
    const master = await startScriptedServer();
    const { port } = new URL(master.url);
    const proxy = await startOutwardProxy(Number(port));
    const [url, env] = [
      `http://far.test:${port}`,
      { ...FAR, HTTP_PROXY: `me:%40@${proxy.address}` },
    ];
    await startPuppet(master.url, { env }).nth("SUBSCRIBED");
    await startPuppet(url, { env: { ...env, NO_PROXY: "other,.test" } }).nth("SUBSCRIBED");
    expect([...proxy.seen]).toEqual([]);
    const puppet = startPuppet(url, { env });
    await puppet.nth("SUBSCRIBED");
    expect(await puppet.run("scheduler.revive().wait()")).toBeUndefined();
    expect([...proxy.seen]).toEqual([`POST ${url}/api/v1/scheduler me:@`]);
    for (const HTTP_PROXY of [`socks5://me:secret@${proxy.address}`, "me:secret@127.0.0.1:x"]) {
      const failure = await startPuppet(url, { env: { ...FAR, HTTP_PROXY } }).failure();
      expect(failure).toMatch(/^1 INVALID_CALL: HTTP_PROXY (?!.*secret)/);
    }
  });

  test.skipIf(openssl.missing)(openssl.title("tunnels TLS through HTTPS_PROXY"), async () => {
    const authority = makeAuthority(newFolder(), "far.test");
    const master = await startScriptedServer(authority);
    const { port } = new URL(master.url);
    const proxy = await startOutwardProxy(Number(port));
    const env = { ...FAR, RIMROCK_CA: authority.caFile, HTTPS_PROXY: `me:pw@${proxy.address}` };
    const puppet = startPuppet(`https://far.test:${port}`, { env });
    await puppet.nth("SUBSCRIBED");
    expect(await puppet.run("scheduler.revive().wait()")).toBeUndefined();
    expect([...proxy.seen]).toEqual([`CONNECT far.test:${port} me:pw`]);
    expect(JSON.stringify(master.requests)).not.toContain("proxy-authorization");
  });

  test("takes reserved resources first, in exact amounts, and never from a volume", async () => {
    const ports = (...range: number[][]) => ({
      name: "ports",
      ranges: { range: range.map(([begin, end]) => ({ begin, end })) },
    });
    const reserved = { ...scalar("cpus", 0.1), role: "web" };
    const volume = { ...scalar("disk", 9), disk: { persistence: { id: "v" } } };
    const offered = JSON.stringify([scalar("cpus", 0.3), reserved, ports([1, 1], [5, 7]), volume]);
    const script = `import json, rimrock
for wanted in [{"cpus": 0.1 + 0.2, "ports": 2}, {"cpus": 0.401}, {"disk": 1}, {"ports": 5}]:
    print(json.dumps(rimrock.take_resources(${offered}, wanted)))`;
    const { out } = await succeed(python(["-c", script]));
    const taken = [reserved, scalar("cpus", 0.2), ports([1, 1], [5, 5])];
    const fit = [taken, [scalar("cpus", 0.1), ports([6, 7]), volume], [1, 5]];
    expect(out.map((line) => JSON.parse(line))).toEqual([fit, null, null, null]);
  });

  test("collects a claim's offers over events, and releases them if one is rescinded", async () => {
    const script = `import rimrock
collector = rimrock.ClaimOffers()
def offer(n): return {"type": "OFFERS", "offers": [{"id": n, "rimrock_terms": {"claim_id": "c", "claim_offers": 2}}]}
for event in [offer(1), {"type": "RESCIND", "offer_id": 1}, offer(2), {"type": "DISCONNECTED"}, offer(3), offer(4)]:
    print([[it["id"] for it in offers] for _, offers in collector.collect(event)[0]])`;
    const { out } = await succeed(python(["-c", script]));
    expect(out).toEqual([...Array(5).fill("[]"), "[[3, 4]]"]);
  });
});

describe.skipIf(needs.missing)(needs.title("the Python executor"), () => {
  async function startExecutor(script: string, env = {}) {
    const agent = await startScriptedServer();
    const executor = python(["-c", script], {
      MESOS_AGENT_ENDPOINT: new URL(agent.url).host,
      MESOS_FRAMEWORK_ID: "f",
      MESOS_EXECUTOR_ID: "e",
      ...env,
    });
    await seen(agent, "SUBSCRIBE");
    agent.send({ type: "LAUNCH", launch: { task: { task_id: id("t") } } });
    return { agent, executor };
  }

  test("gives a restarted agent what it has not acknowledged, and waits for it to exit", async () => {
    const { agent, executor } = await startExecutor(GUIDE.executor, { MESOS_CHECKPOINT: "1" });
    agent.send({ type: "KILL", kill: { task_id: id("t") } });
    await seen(agent, "UPDATE", 2);
    const updates = agent.callsOf("UPDATE").map((call) => call.update);
    agent.endStream();
    expect((await seen(agent, "SUBSCRIBE", 2)).subscribe).toEqual({
      unacknowledged_tasks: [{ task_id: id("t") }],
      unacknowledged_updates: updates,
    });
    for (const { status } of updates) agent.send({ type: "ACKNOWLEDGED", acknowledged: status });
    expect(textOf(await succeed(executor))).not.toContain("unacknowledged");
  });

  test("keeps its updates in order, however often the first one fails", async () => {
    const script = `import rimrock\nrimrock._sender.back_off = lambda *_: 0\n${GUIDE.executor}`;
    const { agent } = await startExecutor(script);
    const response = await agent.hold("UPDATE");
    for (let n = 0; n < 30; n++) agent.intercept("UPDATE", (it) => it.writeHead(503).end());
    agent.send({ type: "KILL", kill: { task_id: id("t") } });
    response.writeHead(503).end();
    await seen(agent, "UPDATE", 33);
    const states = agent.callsOf("UPDATE").map((call) => call.update.status.state);
    expect(states).toEqual([...Array(32).fill("TASK_RUNNING"), "TASK_KILLED"]);
  });

  test("gives a restarted agent the tasks of a group, and never uses a proxy", async () => {
    const agent = await startScriptedServer();
    const { port } = new URL(agent.url);
    const proxy = await startOutwardProxy(Number(port));
    const executor = python(["-uc", `${GUIDE.executor}    print(event["type"])`], {
      ...{ ...FAR, HTTP_PROXY: proxy.address, MESOS_AGENT_ENDPOINT: `far.test:${port}` },
      ...{ MESOS_FRAMEWORK_ID: "f", MESOS_EXECUTOR_ID: "e", MESOS_CHECKPOINT: "1" },
    });
    await seen(agent, "SUBSCRIBE");
    const tasks = [{ task_id: id("t") }, { task_id: id("u") }];
    agent.send({ type: "LAUNCH_GROUP", launch_group: { task_group: { tasks } } });
    agent.endStream();
    expect((await seen(agent, "SUBSCRIBE", 2)).subscribe.unacknowledged_tasks).toEqual(tasks);
    await expect.poll(() => executor.out).toContain("LAUNCH_GROUP");
    expect([...proxy.seen]).toEqual([]);
  });

  test("without checkpointing, is shut down with its agent, and killed if it lingers", async () => {
    const script = `${GUIDE.executor}print(event["type"], flush=True)\ninput()`;
    const env = { MESOS_EXECUTOR_SHUTDOWN_GRACE_PERIOD: "2secs" };
    const { agent, executor } = await startExecutor(script, env);
    agent.endStream();
    expect([await executor.ended, executor.out]).toEqual(["SIGKILL", ["SHUTDOWN"]]);
  });
});

test("the Python package has this release's version", () => {
  const { version } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  expect(readFileSync(join(PACKAGE, "pyproject.toml"), "utf8")).toContain(`version = "${version}"`);
});
