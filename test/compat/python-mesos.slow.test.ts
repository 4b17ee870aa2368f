/** Programs written for libmesos' Python drivers run on ours, with authentication. */
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import {
  endEverything,
  killAndAwaitRestart,
  newFolder,
  rimrock,
  startAgent,
  startCluster,
  succeed,
  type TestCluster,
  type TestProcess,
  textOf,
} from "../e2e/harness.ts";
import { makeAuthority } from "../support/authority.ts";
import { python2Program, requirement } from "../support/require.ts";
import { startFaultyProxy } from "./java/faulty-proxy.ts";
import { startScriptedServer } from "./java/scripted-server.ts";
import { FAR_SITE, startOutwardProxy } from "./python/outward-proxy.ts";
import { install, PROGRAMS, Puppet, type Python } from "./python-mesos/programs.ts";

const needs = (["python", "python2", "openssl"] as const).map(requirement);
const unmet = needs.find(({ missing }) => missing);
const SESSION = `sys.modules["mesos._rimrock.scheduler_session"]`;
const POLL = { timeout: 45_000 };

let cluster: TestCluster;
let admin: string;
let token: string;
let agent: TestProcess;
let restartAgent: () => void;
let python: Python;
const puppets: Puppet[] = [];

async function command(line: string): Promise<string> {
  const env = { RIMROCK_MASTER: cluster.url, RIMROCK_TOKEN: admin };
  return (await succeed(rimrock(line.split(" "), { env }))).out.join("\n");
}

function puppet(env: Record<string, string> = { RIMROCK_TOKEN: token }): Puppet {
  const started = new Puppet(python, env);
  puppets.push(started);
  return started;
}

const asAdmin = (path: string, init: RequestInit = {}): Promise<Response> =>
  fetch(cluster.url + path, { ...init, headers: { Authorization: `Bearer ${admin}` } });

/** The frameworks that have not been removed. */
async function frameworks(): Promise<{ id: string }[]> {
  return JSON.parse(await (await asAdmin("/frameworks")).text()).frameworks;
}

/** Launches a task of worker.py. Returns whether that still runs. */
async function launchWorker(scheduler: Puppet, task: string): Promise<() => boolean> {
  await scheduler.run(`launch("${task}")`);
  await scheduler.sees(`update ${task} TASK_RUNNING`);
  const pid = await scheduler.sees("message pid ");
  return () => existsSync(`/proc/${pid}/cwd`);
}

/** Starts a driver that must abort, and returns the message of its error callback. */
async function refusal(scheduler: Puppet, master: string, more = ""): Promise<string> {
  expect(await scheduler.run(`start("${master}", ${more})`, "driver.join()")).toBe(
    "DRIVER_ABORTED",
  );
  return scheduler.sees("error ");
}

/** Serves the cluster with TLS below /in, redirects /moved there, and requires a header. */
async function startGateway(): Promise<{ url: string; caFile: string }> {
  const { caFile, key, cert } = makeAuthority(newFolder(), "localhost");
  const server = createServer({ key, cert }, (asked, answer) => {
    const { url = "", headers } = asked;
    const redirect = (status: number, Location: string) =>
      answer.writeHead(status, { Location }).end();
    if (headers["x-pass"] !== "open") return redirect(302, "/login?secret");
    if (url.startsWith("/moved")) return redirect(307, url.replace("/moved", "/in"));
    const sent = request(cluster.url + url.slice("/in".length), { method: "POST", headers });
    sent.on("response", (got) => got.pipe(answer.writeHead(got.statusCode ?? 502, got.headers)));
    sent.on("error", () => answer.destroy());
    answer.on("close", () => sent.destroy());
    return asked.pipe(sent);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return { url: `https://localhost:${(server.address() as AddressInfo).port}`, caFile };
}

describe.skipIf(unmet)(unmet?.title("the Python drivers") ?? "the Python drivers", () => {
  beforeAll(async () => {
    const credentials = join(newFolder(), "credentials");
    writeFileSync(credentials, "old hunter2\n");
    cluster = await startCluster({ agents: 0, args: ["--credentials", credentials] });
    admin = readFileSync(join(cluster.dataDir, "admin-token"), "utf8").trim();
    token = await command("token create --kind framework --principal python --role *");
    const [workDir, joinToken] = [newFolder(), await command("token create --kind join")];
    const args = ["--resources", "cpus:4;mem:2048", "--join", joinToken];
    restartAgent = () => {
      agent = startAgent(cluster.url, workDir, args);
    };
    restartAgent();
  }, 300_000);
  afterAll(endEverything);

  afterEach(async () => {
    const ended = puppets.splice(0).map(({ process }) => process);
    for (const { child } of ended) child.kill("SIGKILL");
    for (const { id } of await frameworks()) {
      const body = new URLSearchParams({ frameworkId: id });
      await asAdmin("/teardown", { method: "POST", body });
    }
    for (const each of ended) expect(textOf(each)).not.toMatch(/in thread|driver failed|eyJ/);
  });

  describe.each([
    ["2.7", () => install(python2Program() ?? "", "user")],
    ["3", () => install("python3", "venv")],
  ])("on Python %s", (_version, installDrivers) => {
    beforeAll(async () => {
      python = await installDrivers();
    }, 300_000);

    test("run a command and an executor, pass messages, and tear down", async () => {
      const scheduler = puppet();
      await scheduler.register(new URL(cluster.url).host);
      expect(await frameworks()).toMatchObject([{ failover_timeout: 120 }]);
      await scheduler.run(`launch("a", "exit 0")`);
      await scheduler.sees("update a TASK_FINISHED");
      await launchWorker(scheduler, "b");
      await scheduler.run(String.raw`tell(b"\0\xff" + b"x" * 70000)`);
      expect(await scheduler.sees("message echo ")).toBe(`\\x00\\xff${"x".repeat(70_000)}`);
      await scheduler.run("driver.reconcileTasks([])");
      await scheduler.sees("update b TASK_RUNNING");
      await scheduler.run(`kill("b")`);
      await scheduler.sees("update b TASK_KILLED");
      expect(await scheduler.sees("executor lost ")).toBe("0");
      // The process ends right after stop(), which must have removed the framework by then.
      scheduler.send("(driver.stop(), sys.exit(0))");
      expect((await succeed(scheduler.process)).err).toEqual([]);
      expect(await frameworks()).toEqual([]);
    });

    test("hold back a task's next update until an explicit acknowledgement", async () => {
      const proxy = await startFaultyProxy(cluster.url);
      const scheduler = puppet();
      await scheduler.register(proxy.address, "0");
      await launchWorker(scheduler, "a");
      await scheduler.run(`kill("a")`);
      await scheduler.sees("executor lost ");
      const acknowledgements = () =>
        proxy.requests.filter((calls) => calls.some(({ acknowledge }) => acknowledge));
      expect(acknowledgements()).toEqual([]);
      expect(scheduler.statesOf("a")).toEqual(["TASK_RUNNING"]);
      // While the first request waits, the other calls queue up, and then share one.
      proxy.faults.set("REVIVE", "RATE_LIMIT");
      await scheduler.run(
        "driver.reviveOffers()",
        "[driver.acknowledgeStatusUpdate(updates[0]) for _ in range(100)]",
      );
      await scheduler.sees("update a TASK_KILLED");
      await expect.poll(() => acknowledgements().flat(), POLL).toHaveLength(100);
      expect(acknowledgements().length).toBeLessThan(100);
    });

    test("keep their tasks while the control plane and the agent restart", async () => {
      const scheduler = puppet();
      const id = await scheduler.register(cluster.url, "checkpoint=True");
      await launchWorker(scheduler, "a");
      await scheduler.run("take_offer().id.value");
      await killAndAwaitRestart(cluster, "control-plane");
      await scheduler.sees("disconnected");
      await scheduler.sees("reregistered");
      await scheduler.sees("rescinded");
      await scheduler.run(`launch("b", "exit 0")`);
      await scheduler.sees("update b TASK_FINISHED");
      agent.child.kill("SIGKILL");
      await agent.ended;
      restartAgent();
      await scheduler.run(`kill("a")`);
      await scheduler.sees("update a TASK_KILLED");
      expect(scheduler.statesOf("a")).toEqual(["TASK_RUNNING", "TASK_KILLED"]);
      expect(await frameworks()).toMatchObject([{ id }]);
    });

    test.each([
      ["LOSE_REQUEST", "TASK_LOST", ""],
      ["LOSE_RESPONSE", "TASK_FINISHED", "ran\n"],
      ["TOO_LARGE", "TASK_ERROR", ""],
    ] as const)("end a launch that meets %s with %s", async (fault, state, output) => {
      const [proxy, file] = [await startFaultyProxy(cluster.url), join(newFolder(), "output")];
      writeFileSync(file, "");
      const scheduler = puppet();
      await scheduler.register(proxy.address);
      proxy.faults.set("ACCEPT", fault);
      await scheduler.run(`launch("a", "echo ran >> ${file}")`);
      await scheduler.sees(`update a ${state}`);
      await scheduler.run(`launch("b", "exit 0")`);
      await scheduler.sees("update b TASK_FINISHED");
      expect(readFileSync(file, "utf8")).toBe(output);
    });

    test("report a rejection that is not in UTF-8", async () => {
      const proxy = await startFaultyProxy(cluster.url);
      const scheduler = puppet();
      await scheduler.register(proxy.address);
      proxy.faults.set("ACCEPT", "TOO_LARGE");
      await scheduler.run(`launch("a", "exit 0")`);
      await scheduler.sees("update a TASK_ERROR");
      expect(await scheduler.run(String.raw`updates[0].message.split(u"\ufffd")[0]`)).toBe(
        "zu gro",
      );
    });

    test.each([
      ["is lost with its stream", "LOSE_REQUEST", 60],
      ["is repeated before the answer", "RATE_LIMIT", 0.3],
    ] as const)("report a lost task once if the question %s", async (_, fault, seconds) => {
      const proxy = await startFaultyProxy(cluster.url);
      const scheduler = puppet();
      await scheduler.register(proxy.address);
      proxy.faults.set("ACCEPT", "LOSE_REQUEST").set("RECONCILE", fault);
      await scheduler.run(`setattr(${SESSION}, "back_off", lambda *_: ${seconds})`);
      await scheduler.run(`launch("a", "exit 0")`);
      await scheduler.sees("update a TASK_LOST");
      await scheduler.run(`launch("b", "exit 0")`);
      await scheduler.sees("update b TASK_FINISHED");
      expect(scheduler.process.out.filter((line) => line.startsWith("update a"))).toHaveLength(1);
      const questions = proxy.requests.flat().filter(({ reconcile }) => reconcile);
      if (fault === "LOSE_REQUEST") expect(questions).toHaveLength(1);
      await scheduler.run("driver.reconcileTasks(updates[:1])");
      await scheduler.sees("update a TASK_LOST");
    });

    test("report the kill and the return of a task that they have reported as lost", async () => {
      const subscribed = { framework_id: { value: "f" } };
      const master = await startScriptedServer("scheduler", { type: "SUBSCRIBED", subscribed });
      const respond = (value: string, state) => {
        const status = { task_id: { value }, state, reason: "REASON_RECONCILIATION" };
        master.send({ type: "UPDATE", update: { status } });
      };
      const scheduler = puppet();
      await scheduler.register(master.address);
      for (const id of "ab") respond(id, "TASK_RUNNING");
      await scheduler.sees("update b TASK_RUNNING");
      master.endStream();
      await expect.poll(() => master.calls.map(({ type }) => type)).toContain("RECONCILE");
      for (const id of "aab") respond(id, "TASK_LOST");
      await scheduler.sees("update b TASK_LOST");
      await scheduler.run("driver.killTask(updates[0].task_id)");
      respond("a", "TASK_LOST");
      respond("b", "TASK_RUNNING");
      respond("c", "TASK_RUNNING");
      await scheduler.sees("update c");
      const updates = scheduler.process.out.filter((line) => /^update [ab]/.test(line));
      expect(updates.slice(2).map((line) => line.replace(/update | TASK/g, ""))).toEqual([
        ...["a_LOST", "b_LOST", "a_LOST", "b_RUNNING"],
      ]);
    });

    test("accept a proxy's login without a port, and name a proxy that is down", async () => {
      const scheduler = puppet({ HTTP_PROXY: "http://me:secret@proxy.invalid" });
      await scheduler.run(`start("http://far.invalid")`);
      await expect.poll(() => textOf(scheduler.process), POLL).toContain("proxy proxy.invalid:80");
      expect(textOf(scheduler.process)).not.toContain("secret");
    });

    test("replace the stream when they give up on a SUPPRESS that may still arrive", async () => {
      const proxy = await startFaultyProxy(cluster.url);
      const scheduler = puppet();
      await scheduler.register(proxy.address);
      proxy.faults.set("SUPPRESS", "LOSE_RESPONSE");
      await scheduler.run(`setattr(${SESSION}, "ATTEMPTS_MAX", 1)`, "driver.suppressOffers()");
      await scheduler.run("driver.reviveOffers()");
      const types = () => proxy.requests.flat().map(({ type }) => type);
      await expect.poll(types, POLL).toContain("REVIVE");
      expect(types()).toEqual(["SUBSCRIBE", "SUPPRESS", "SUBSCRIBE", "REVIVE"]);
    });

    test.each(["http", "https"])("reach an %s master through a proxy", async (scheme) => {
      const authority = makeAuthority(newFolder(), "far.test");
      const front = await startFaultyProxy(cluster.url, scheme === "https" ? authority : undefined);
      const host = front.address.replace("127.0.0.1", "far.test");
      const proxy = await startOutwardProxy(Number(host.split(":")[1]));
      const [url, name] = [`${scheme}://${host}`, `${scheme.toUpperCase()}_PROXY`];
      const env = { RIMROCK_TOKEN: token, RIMROCK_CA: authority.caFile, PYTHONPATH: FAR_SITE };
      const proxied = { ...env, [name]: `http://me:%40@${proxy.address}` };
      await puppet(proxied).run(`start("${cluster.url}")`, "take_offer()", "driver.stop()");
      await puppet({ ...proxied, NO_PROXY: ".test" }).run(
        ...[`start("${url}")`, "take_offer()", "driver.stop()"],
      );
      expect([...proxy.seen]).toEqual([]);
      const scheduler = puppet(proxied);
      await scheduler.register(url);
      await scheduler.run(`launch("a", "exit 0")`);
      await scheduler.sees("update a TASK_FINISHED");
      const target = scheme === "https" ? `CONNECT ${host}` : `POST ${url}/api/v1/scheduler`;
      expect([...proxy.seen]).toEqual([`${target} me:@`]);
      const socks = puppet({ ...env, [name]: `socks5://me:secret@${proxy.address}` });
      expect(await refusal(socks, url)).toMatch(new RegExp(`^${name} (?!.*secret)`));
    });

    test("connect an executor to its agent without a proxy", async () => {
      const front = await startFaultyProxy(cluster.url);
      const host = front.address.replace("127.0.0.1", "far.test");
      const proxy = await startOutwardProxy(Number(host.split(":")[1]));
      front.cut({ isDown: true });
      const executor = python.run([join(PROGRAMS, "worker.py")], {
        ...{ PYTHONPATH: FAR_SITE, HTTP_PROXY: proxy.address, MESOS_AGENT_ENDPOINT: host },
        ...{ MESOS_FRAMEWORK_ID: "f", MESOS_EXECUTOR_ID: "e" },
      });
      await executor.ended;
      expect(textOf(executor)).toContain("HTTP 503");
      expect([...proxy.seen]).toEqual([]);
    });

    test("lose a launch but keep a kill and suppressed roles while disconnected", async () => {
      const proxy = await startFaultyProxy(cluster.url);
      const scheduler = puppet();
      await scheduler.register(proxy.address, `True, None, ["*"]`);
      await scheduler.run("driver.updateFramework(info(), [])");
      await launchWorker(scheduler, "a");
      await scheduler.run("globals().update(old=take_offer())", "driver.suppressOffers()");
      await scheduler.run("driver.reconcileTasks(updates[:1])");
      await scheduler.sees("update a TASK_RUNNING");
      proxy.cut({ isDown: true });
      await scheduler.sees("disconnected");
      await scheduler.run(`launch("b", "exit 0", old)`, `kill("a")`);
      await scheduler.sees("update b TASK_LOST");
      proxy.resume();
      await scheduler.sees("update a TASK_KILLED");
      const subscriptions = proxy.requests.flat().flatMap(({ subscribe }) => subscribe ?? []);
      expect(subscriptions.map((it) => it.suppressed_roles)).toEqual([["*"], ["*"]]);
    });

    test("reconnect when heartbeats are missing", async () => {
      const proxy = await startFaultyProxy(cluster.url);
      proxy.faults.set("SUBSCRIBE", "STALL");
      const scheduler = puppet();
      await scheduler.register(proxy.address);
      await scheduler.sees("reregistered");
    });

    test("abort a scheduler that another has replaced", async () => {
      const [first, second] = [puppet(), puppet()];
      const id = await first.register(cluster.url);
      await second.register(cluster.url, `id=pb.FrameworkID(value="${id}")`);
      expect(await first.sees("error ")).toMatch(/failed over/);
      expect(await first.run("driver.stop()")).toBe("DRIVER_ABORTED");
      expect(await second.run("driver.stop(True)")).toBe("DRIVER_STOPPED");
      expect(await frameworks()).toMatchObject([{ id }]);
    });

    test("take a password or a token as a Credential, also as the fourth argument", async () => {
      const credential = (secret: string) => `pb.Credential(principal="old", secret="${secret}")`;
      await puppet({}).register(cluster.url, `True, ${credential(token)}`);
      const scheduler = puppet({});
      await scheduler.register(cluster.url, credential("hunter2"));
      expect(await scheduler.run("driver.acknowledgeStatusUpdate(None)")).toMatch(/implicit/);
      expect(await refusal(puppet(), cluster.url, credential("wrong"))).toMatch(/HTTP 401/);
      expect(await refusal(puppet({}), cluster.url)).toMatch(/HTTP 401/);
    });

    test("use TLS, a path, a redirect, extra headers and a token file", async () => {
      const { url, caFile } = await startGateway();
      const file = join(newFolder(), "token");
      writeFileSync(file, `${token}\n`);
      const env = { RIMROCK_TOKEN_FILE: file, RIMROCK_CA: caFile, RIMROCK_HEADERS: "X-Pass: open" };
      const scheduler = puppet(env);
      await scheduler.register(`${url}/moved/`);
      await scheduler.run(`launch("a", "exit 0")`);
      await scheduler.sees("update a TASK_FINISHED");
      writeFileSync(file, "revoked");
      await scheduler.run("driver.reviveOffers()");
      expect(await scheduler.sees("error ")).toMatch(/HTTP 401/);
      expect(await refusal(puppet(), `${url}/in`)).toMatch(/not trusted.*RIMROCK_CA/);
      const misnamed = url.replace("localhost", "127.0.0.1");
      expect(await refusal(puppet(env), `${misnamed}/in`)).toMatch(/not trusted/);
      const blocked = await refusal(puppet({ RIMROCK_CA: caFile }), `${url}/in`);
      expect(blocked).toMatch(/\/login\. .*RIMROCK_HEADERS/);
    });

    test("reject invalid addresses and settings by name", async () => {
      const scheduler = puppet();
      expect(await refusal(scheduler, "zk://localhost:2181/mesos")).toMatch(/ZooKeeper/);
      for (const master of ["localhost", "file:///master", "localhost:99999", ""]) {
        expect(await refusal(scheduler, master)).toMatch(/not a master's address/);
      }
      for (const name of ["RIMROCK_CA", "RIMROCK_TOKEN_FILE", "RIMROCK_HEADERS"]) {
        expect(await refusal(puppet({ [name]: "/missing" }), cluster.url)).toContain(name);
      }
      const executor = python.run([join(PROGRAMS, "worker.py")]);
      expect(await executor.ended).toBe(3);
      expect(textOf(executor)).toMatch(/only an agent can start an executor/);
    });

    test("abort after an exception in a callback, and acknowledge nothing more", async () => {
      const proxy = await startFaultyProxy(cluster.url);
      const scheduler = puppet();
      await scheduler.register(proxy.address);
      await scheduler.run("on_update.append(lambda: 1 / 0)", `launch("a", "exit 0")`);
      expect(await scheduler.run("driver.join()")).toBe("DRIVER_ABORTED");
      expect(await scheduler.run("driver.stop()")).toBe("DRIVER_ABORTED");
      expect(textOf(scheduler.process)).toMatch(/Traceback.*ZeroDivisionError/s);
      expect(proxy.requests.flat().filter(({ acknowledge }) => acknowledge)).toEqual([]);
      expect(await frameworks()).toEqual([]);
    });

    test("end an executor whose callback raises, and a scheduler whose callback exits", async () => {
      const scheduler = puppet();
      await scheduler.register(cluster.url);
      await launchWorker(scheduler, "a");
      await scheduler.run(`tell("raise")`);
      expect(await scheduler.sees("executor lost ")).toBe(String(3 << 8));
      await scheduler.sees("update a TASK_FAILED");
      await scheduler.run("on_update.append(lambda: sys.exit(7))");
      scheduler.send(`launch("b", "exit 0")`);
      expect(await scheduler.process.ended).toBe(7);
    });

    test("end an executor without checkpointing when its agent dies", async () => {
      const scheduler = puppet();
      await scheduler.register(cluster.url);
      const runs = await launchWorker(scheduler, "a");
      agent.child.kill("SIGKILL");
      await expect.poll(runs, POLL).toBe(false);
      restartAgent();
    });

    test("build under the name of one of Mesos' distributions", async () => {
      const folder = newFolder();
      const args = ["-m", "pip", "wheel", "--no-deps", "-w", folder, python.source];
      await succeed(python.run(args, { RIMROCK_DISTRIBUTION: "mesos.executor==1.6.1" }));
      expect(readdirSync(folder).join()).toMatch(/^mesos[._]executor-1\.6\.1-.*\.whl$/);
    });
  });
});
