/** Programs compiled against the Mesos jar run on the Java driver, with authentication. */
import { existsSync, readFileSync, readlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import {
  endEverything,
  freePort,
  killAndAwaitRestart,
  newFolder,
  rimrock,
  startAgent,
  startCluster,
  startProcess,
  succeed,
  type TestCluster,
  type TestProcess,
  textOf,
} from "../e2e/harness.ts";
import { makeAuthority } from "../support/authority.ts";
import { requirement } from "../support/require.ts";
import { startFaultyProxy } from "./java/faulty-proxy.ts";
import { testLog } from "./java/log.ts";
import { BUILD, buildPrograms, type ClassPaths, java, Puppet } from "./java/programs.ts";
import { testRareOrders } from "./java/rare-orders.ts";

const needs = (["java", "proxies", "openssl"] as const).map(requirement);
const unmet = needs.find(({ missing }) => missing);

let jars: ClassPaths;
let cluster: TestCluster;
let admin: string;
let token: string;
let agent: TestProcess;
let restartAgent: () => void;
const puppets: Puppet[] = [];

async function command(line: string, master = cluster.url): Promise<string> {
  const env = { RIMROCK_MASTER: master, RIMROCK_TOKEN: admin };
  return (await succeed(rimrock(line.split(" "), { env }))).out.join("\n");
}

function puppet(classPath = jars.plain, env: Record<string, string> = { RIMROCK_TOKEN: token }) {
  const started = new Puppet(classPath, env);
  puppets.push(started);
  return started;
}

const asAdmin = (path: string, init: RequestInit = {}): Promise<Response> =>
  fetch(cluster.url + path, { ...init, headers: { Authorization: `Bearer ${admin}` } });

/** The frameworks that have not been removed. */
async function frameworks(path = ""): Promise<{ id: string; failover_timeout: number }[]> {
  return JSON.parse(await (await asAdmin(`${path}/frameworks`)).text()).frameworks;
}

/** Launches a task of Worker.java. Returns whether that still runs, and what it has printed. */
async function launchWorker(scheduler: Puppet, task: string) {
  await scheduler.run(`launch ${task} executor`);
  await scheduler.sees(`update ${task} TASK_RUNNING`);
  const folder = `/proc/${await scheduler.sees("message pid ")}`;
  const sandbox = readlinkSync(`${folder}/cwd`);
  return {
    runs: () => existsSync(`${folder}/cwd`),
    output: () => readFileSync(join(sandbox, "stdout"), "utf8").trim().split("\n"),
  };
}

async function killAgent(): Promise<void> {
  agent.child.kill("SIGKILL");
  await agent.ended;
}

/** nginx with TLS, which requires a header like an access proxy, and redirects /moved. */
async function startGateway(): Promise<{ url: string; caFile: string }> {
  const [folder, port] = [newFolder(), await freePort()];
  const { caFile } = makeAuthority(folder, "localhost");
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
  writeFileSync(
    join(folder, "nginx.conf"),
    `daemon off; master_process off; pid nginx.pid; events {}
     http { access_log off; ${temporary.map((name) => `${name}_temp_path ${name};`).join(" ")}
       server { listen 127.0.0.1:${port} ssl;
         ssl_certificate server.pem; ssl_certificate_key server.key;
         if ($http_x_pass != open) { return 302 /login?secret; }
         location ~ ^/moved(.*) { return 307 /c/blue$1; }
         location ~ ^/gate { return 307 /denied?secret; }
         location /denied { return 403 denied; }
         location ~ ^/away(.*) { return 307 ${cluster.url}$1; }
         location / { proxy_pass ${cluster.url}; proxy_http_version 1.1; proxy_buffering off; }
     } }`,
  );
  const env = { PATH: `${process.env.PATH}:/usr/sbin` };
  const nginx = startProcess("nginx", ["-p", folder, "-c", "nginx.conf", "-e", "stderr"], { env });
  onTestFinished(() => void nginx.child.kill());
  return { url: `https://localhost:${port}`, caFile };
}

describe.skipIf(unmet)(unmet?.title("the Java driver") ?? "the Java driver", () => {
  beforeAll(async () => {
    const credentials = join(newFolder(), "credentials");
    writeFileSync(credentials, "old hunter2\n");
    [jars, cluster] = await Promise.all([
      buildPrograms(),
      startCluster({ agents: 0, args: ["--credentials", credentials] }),
    ]);
    admin = readFileSync(join(cluster.dataDir, "admin-token"), "utf8").trim();
    token = await command("token create --kind framework --principal java --role * --role lab");
    const [workDir, joinToken] = [newFolder(), await command("token create --kind join")];
    const args = ["--resources", "cpus:4;mem:2048;disk(lab):100", "--join", joinToken];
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
      await asAdmin("/teardown", {
        method: "POST",
        body: new URLSearchParams({ frameworkId: id }),
      });
    }
    for (const each of ended) expect(textOf(each)).not.toMatch(/another thread|driver failed|eyJ/);
  });

  test("has every constructor, method and field of the classes that it replaces", async () => {
    const members = async (classPath: string): Promise<string[]> =>
      (await succeed(java(classPath, ["Members"]))).out.toSorted();
    const original = await members(jars.libmesos);
    expect(original.length).toBeGreaterThan(50);
    expect(await members(jars.plain)).toEqual(original);
  });

  test.each(["plain", "shaded", "old"] as const)(
    "runs a command and an executor for a single role, with the %s Mesos jar",
    async (jar) => {
      const scheduler = puppet(jars[jar]);
      await scheduler.register(new URL(cluster.url).host, "role=lab");
      expect(await scheduler.sees("offer ")).toMatch(/cpus\(\*\).*disk\(lab\)|disk\(lab\).*cpus/);
      await scheduler.run("launch a exit+0");
      await scheduler.sees("update a TASK_FINISHED");
      const worker = await launchWorker(scheduler, "b");
      await scheduler.run("message hello");
      await scheduler.sees("message echo hello");
      await scheduler.run("suppress", "revive", "kill b");
      await scheduler.sees("executor lost 0");
      await scheduler.sees("update b TASK_KILLED");
      expect(worker.output()).toEqual(["registered puppet"]);
      // The process ends right after stop(), which must have removed the framework by then.
      scheduler.send("exit");
      await succeed(scheduler.process);
      expect(await frameworks()).toEqual([]);
    },
  );

  test("holds back a task's next update until an explicit acknowledgement", async () => {
    const proxy = await startFaultyProxy(cluster.url);
    const scheduler = puppet();
    await scheduler.register(proxy.address, "explicit");
    await launchWorker(scheduler, "a");
    await scheduler.run("kill a");
    await scheduler.sees("executor lost 0");
    const acknowledgements = () =>
      proxy.requests.filter((calls) => calls.some(({ acknowledge }) => acknowledge));
    expect(acknowledgements()).toEqual([]);
    expect(new Set(scheduler.updatesOf("a"))).toEqual(new Set(["TASK_RUNNING"]));
    // While the first request waits, the other calls queue up, and then share one.
    proxy.faults.set("REVIVE", "RATE_LIMIT");
    await scheduler.run("revive", "acknowledge 100");
    await scheduler.sees("update a TASK_KILLED");
    const calls = () => proxy.requests.flat().filter(({ acknowledge }) => acknowledge);
    await expect.poll(calls).toHaveLength(100);
    expect(acknowledgements().length).toBeLessThan(100);
    expect(scheduler.process.out).not.toContain("disconnected");
  });

  test("has the states of libmesos, and stop(true) leaves the tasks to a successor", async () => {
    const first = puppet();
    await first.run(`new ${cluster.url}`);
    for (const call of ["stop", "abort", "join", "revive"]) {
      expect(await first.run(call)).toBe("DRIVER_NOT_STARTED");
    }
    const id = await first.register(cluster.url);
    expect(await first.run("start")).toBe("DRIVER_RUNNING");
    const worker = await launchWorker(first, "a");
    expect(await first.run("acknowledge 1")).toMatch(/implicit acknowledgements are enabled/);
    for (const call of ["stop failover", "join", "abort", "kill a", "start", "stop"]) {
      expect(await first.run(call)).toBe("DRIVER_STOPPED");
    }
    expect(await frameworks()).toMatchObject([{ id, failover_timeout: 120 }]);

    expect(await first.register(cluster.url, `id=${id}`)).toBe(id);
    const second = puppet();
    await second.register(cluster.url, `id=${id}`);
    await first.sees("error Framework failed over");
    expect(await first.run("join")).toBe("DRIVER_ABORTED");
    expect(await first.run("stop")).toBe("DRIVER_ABORTED");
    await second.run("throw", "reconcile");
    await second.sees("update a TASK_RUNNING");
    expect(await second.run("join")).toBe("DRIVER_ABORTED");
    expect(textOf(second.process)).toContain("a bug in the framework");
    expect(worker.runs()).toBe(true);

    expect(await second.run("stop")).toBe("DRIVER_ABORTED");
    expect(await second.run("join")).toBe("DRIVER_STOPPED");
    await expect.poll(worker.runs).toBe(false);
    expect(worker.output()).toEqual(["registered puppet", "shutdown"]);
    await second.run(`new ${cluster.url} id=${id}`, "start");
    await second.sees("error Framework has been removed");
  });

  test("an aborted driver gives back its offers", async () => {
    const [first, second] = [puppet(), puppet()];
    await first.register(cluster.url);
    await first.sees("offer cpus");
    await second.register(cluster.url);
    expect(await first.run("abort")).toBe("DRIVER_ABORTED");
    await second.sees("offer cpus");
  });

  test("reports what became of a launch whose request or response was lost", async () => {
    const proxy = await startFaultyProxy(cluster.url);
    const scheduler = puppet();
    await scheduler.register(proxy.address);
    proxy.faults.set("ACCEPT", "LOSE_RESPONSE");
    await scheduler.run("launch a sleep+600");
    await scheduler.sees("reregistered");
    await scheduler.sees("update a TASK_RUNNING");
    proxy.faults.set("ACCEPT", "LOSE_REQUEST");
    await scheduler.run("launch b sleep+600");
    await scheduler.sees("update b TASK_LOST REASON_RECONCILIATION");
    proxy.faults.set("KILL", "LOSE_REQUEST");
    await scheduler.run("kill a");
    await scheduler.sees("update a TASK_KILLED");
    expect(proxy.requests.flat().filter(({ accept }) => accept)).toHaveLength(1);
    expect(scheduler.updatesOf("a").join()).not.toMatch(/LOST|RUNNING REASON_RECONCILIATION/);
  });

  test("gives back the offer of a launch that the master rejects", async () => {
    const proxy = await startFaultyProxy(cluster.url);
    const scheduler = puppet();
    await scheduler.register(proxy.address);
    proxy.faults.set("ACCEPT", "TOO_LARGE");
    await scheduler.run("launch a true");
    await scheduler.sees("update a TASK_ERROR REASON_TASK_INVALID");
    await scheduler.run("launch b true");
    await scheduler.sees("update b TASK_FINISHED");
  });

  testLog(() => jars.plain);
  testRareOrders(() => jars.plain, puppet);

  test.each([
    ["TASK_LOST", "role=*"],
    ["TASK_DROPPED", "partition-aware"],
  ])("while disconnected, a launch is %s and other calls wait in order", async (state, option) => {
    const proxy = await startFaultyProxy(cluster.url);
    const scheduler = puppet();
    await scheduler.register(proxy.address, option);
    await scheduler.run("launch a sleep+600");
    await scheduler.sees("update a TASK_RUNNING");
    proxy.cut({ isDown: true });
    await scheduler.sees("disconnected");
    proxy.requests.length = 0;
    await scheduler.run("launch-again b true", "revive", "kill a", "revive", "suppress");
    await scheduler.sees(`update b ${state} REASON_MASTER_DISCONNECTED`);
    proxy.resume();
    await scheduler.sees("update a TASK_KILLED");
    const order = () =>
      proxy.requests.flat().flatMap(({ type = "" }) => (/ACK|DECL|RECON/.test(type) ? [] : type));
    await expect.poll(order).toEqual(["SUBSCRIBE", "KILL", "REVIVE", "SUPPRESS"]);
  });

  test("replaces a stalled stream, with the same framework and suppressed role", async () => {
    const proxy = await startFaultyProxy(cluster.url);
    const scheduler = puppet();
    const id = await scheduler.register(proxy.address);
    await scheduler.sees("offer ");
    await scheduler.run("suppress", "kill unknown");
    await scheduler.sees("update unknown TASK_LOST");
    proxy.faults.set("SUBSCRIBE", "STALL");
    proxy.cut();
    await scheduler.sees("rescinded");
    await scheduler.sees("reregistered");
    await scheduler.sees("reregistered");
    expect(textOf(scheduler.process)).toMatch(/no data from \S+ for 0.5 s/);
    expect(proxy.requests.flat().findLast(({ subscribe }) => subscribe)?.subscribe).toMatchObject({
      framework_info: { id: { value: id } },
      suppressed_roles: ["*"],
    });
    await scheduler.run("revive", "launch a true");
    await scheduler.sees("update a TASK_FINISHED");
  });

  test("a scheduler and its executor outlive kill -9 of the agent and the control plane", async () => {
    const scheduler = puppet(jars.old);
    await scheduler.register(cluster.url, "checkpoint");
    const worker = await launchWorker(scheduler, "a");
    await killAgent();
    await expect.poll(worker.output).toContain("disconnected");
    restartAgent();
    // The executor reported this while no agent was running.
    await scheduler.sees("update a TASK_FINISHED");
    await killAndAwaitRestart(cluster, "control-plane");
    await scheduler.sees("reregistered");
    await scheduler.run("launch b executor");
    await scheduler.sees("update b TASK_RUNNING");
    expect(worker.output()).toEqual(["registered puppet", "disconnected", "reregistered"]);
  });

  test("an executor without checkpointing ends with its agent, even if it ignores that", async () => {
    const scheduler = puppet();
    await scheduler.register(cluster.url);
    const worker = await launchWorker(scheduler, "a");
    await scheduler.run("message ignore-shutdown");
    await scheduler.sees("message echo ignore-shutdown");
    await killAgent();
    onTestFinished(restartAgent);
    await expect.poll(worker.runs).toBe(false);
    expect(worker.output()).toEqual(["registered puppet", "shutdown"]);
  });

  test("takes a token or a password as a Credential, and rereads a token file", async () => {
    const file = join(newFolder(), "token");
    writeFileSync(file, "wrong\n");
    const scheduler = puppet(jars.plain, { RIMROCK_TOKEN_FILE: file });
    for (const option of ["role=*", "credential=old=wrong"]) {
      await scheduler.run(`new ${cluster.url} ${option}`, "start");
      expect(await scheduler.sees("error ")).toContain("HTTP 401");
      expect(await scheduler.run("join")).toBe("DRIVER_ABORTED");
    }
    for (const credential of ["old=hunter2", `java=${token}`]) {
      await scheduler.register(cluster.url, `credential=${credential}`);
      await scheduler.run("stop");
    }
    writeFileSync(file, `${token}\n`);
    const proxy = await startFaultyProxy(cluster.url);
    await scheduler.register(proxy.address);
    writeFileSync(file, "wrong\n");
    proxy.cut();
    expect(await scheduler.sees("error ")).toContain("HTTP 401");
  });

  test("reaches a named cluster through TLS, an access proxy and a redirect", async () => {
    await command("cluster create blue --isolation trusted");
    const blue = `${cluster.url}/c/blue`;
    const RIMROCK_TOKEN = await command("token create --kind framework --principal java", blue);
    const { url, caFile: RIMROCK_CA } = await startGateway();
    const scheduler = puppet(jars.shaded, {
      RIMROCK_TOKEN,
      RIMROCK_CA,
      RIMROCK_HEADERS: "# for the proxy\nX-Pass: open",
    });
    for (const master of [`${url}/c/blue/`, `${url}/moved`, blue.replace("http:", "mesos:")]) {
      const id = await scheduler.register(master);
      expect(await frameworks("/c/blue")).toMatchObject([{ id }]);
      await scheduler.run("stop");
      expect(await frameworks("/c/blue")).toEqual([]);
    }
    for (const [refused, path, message] of [
      [scheduler, "/away", /redirected to http:/],
      [scheduler, "/gate", /HTTP 403 from \S+\/denied\)/],
      [puppet(jars.plain, { RIMROCK_TOKEN }), "", /not trusted.*RIMROCK_CA/],
      [puppet(jars.plain, { RIMROCK_TOKEN, RIMROCK_CA }), "", /login\. If .*RIMROCK_HEADERS/],
    ] as const) {
      await refused.run(`new ${url}${path}`, "start");
      expect(await refused.sees("error ")).toMatch(message);
    }
  });

  test("start() reports an invalid address or variable", async () => {
    const scheduler = puppet();
    const { host } = new URL(cluster.url);
    for (const [refused, master, message] of [
      [scheduler, `zk://${host}/mesos`, /does not use ZooKeeper/],
      [scheduler, `ftp://${host}`, /is not a master's address/],
      [scheduler, "my_master:5050", /underscore.*IP address/],
      [scheduler, "local", /is not a master's address/],
      [puppet(jars.plain, { RIMROCK_HEADERS: "Host: a" }), host, /line 1 sets host/],
      [puppet(jars.plain, { RIMROCK_CA: BUILD }), host, /cannot use RIMROCK_CA/],
      [puppet(jars.plain, { RIMROCK_PRINCIPAL: "old" }), host, /with RIMROCK_PASSWORD/],
    ] as const) {
      expect(await refused.run(`new ${master}`, "start")).toBe("DRIVER_ABORTED");
      expect(await refused.sees("error ")).toMatch(message);
    }
    const executor = java(jars.plain, ["Worker"]);
    expect(await executor.ended).toBe(3);
    expect(executor.out.join()).toMatch(/MESOS_AGENT_ENDPOINT is not set/);
  });

  test("starts with suppressed roles, and keeps an update across a reconnection", async () => {
    const proxy = await startFaultyProxy(cluster.url);
    proxy.faults.set("KILL", "LOSE_REQUEST");
    const program = java(jars.shaded, ["Roles", proxy.address], { RIMROCK_TOKEN: token });
    expect((await succeed(program)).out).toEqual(["offer for lab", "DRIVER_STOPPED"]);
    const subscriptions = proxy.requests.flat().flatMap(({ subscribe }) => subscribe ?? []);
    expect(subscriptions.slice(0, 2)).toMatchObject([
      { suppressed_roles: ["*"] },
      {
        framework_info: { roles: ["lab"] },
        suppressed_roles: ["lab"],
        offer_constraints: { role_constraints: { lab: { groups: [{}] } } },
      },
    ]);
  });

  test.each(["V1Mesos", "V0Mesos"])("%s subscribes, reconnects and sends calls", async (name) => {
    const program = java(jars.plain, ["V1", cluster.url, name], { RIMROCK_TOKEN: token });
    const { out } = await succeed(program);
    const [lost, subscribed] = ["disconnected", expect.stringMatching(/^subscribed/)];
    expect(out).toEqual([lost, subscribed, lost, out[1], lost]);
    expect(await frameworks()).toEqual([]);
  });

  test("the build names a program that is missing", async () => {
    const build = startProcess(process.execPath, [BUILD, newFolder()], {
      env: { PATH: newFolder() },
    });
    expect(await build.ended).toBe(1);
    expect(textOf(build)).toMatch(/javac is not on the PATH. Install a JDK/);
  });
});
