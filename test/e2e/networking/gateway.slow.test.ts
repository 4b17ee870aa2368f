/** URLs and DNS of an agent that is installed as one file, while that agent comes and goes. */
import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { Agent } from "node:http";
import { join } from "node:path";
import { afterEach, expect, onTestFinished, test } from "vitest";
import { WebSocket } from "ws";
import { bundleIntoCache } from "../../../agent/dev/bundle.mjs";
import { digestOf, Installation } from "../../../agent/upgrade/installation.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import { stored } from "../../compat/release-files.ts";
import { finished, ownResources } from "../../frameworks/reach/balanced.ts";
import { ask } from "../../frameworks/reach/clients.ts";
import { runsAllCases } from "../../support/repetitions.ts";
import { unusedPort } from "../../support/unused-port.ts";
import {
  endEverything,
  newFolder,
  ROOT,
  runningProcesses,
  says,
  startProcess,
  succeed,
  type TestProcess,
} from "../harness.ts";
import { createCluster } from "../shared-cluster.ts";

afterEach(endEverything);

const ECHO = `const server = require("http").createServer((request, response) => request.pipe(response));
new (require("${ROOT}/node_modules/ws").Server)({ server }).on("connection", (it) => it.on("message", (data) => it.send(data)));
server.listen(process.env.PORT0);`;
const SERVES = /gateway process (\d+) now serves/;
const headers = { host: "web.localhost" };
const current = readFileSync(join(await bundleIntoCache(), "rimrock-agent.mjs"), "utf8");
const released = stored("ab29c742-agent.mjs").toString();

async function install(program: string) {
  const { url } = await createCluster();
  const operator = new Operator({ master: url });
  const file = join(newFolder(), "rimrock-agent.mjs");
  // Too long for the address of a Unix socket.
  const workDirectory = join(newFolder(), "long".repeat(25));
  const [port, dnsPort] = [await unusedPort(), await unusedPort()];
  writeFileSync(file, program);
  const argv = [file, "--master", url, "--work-dir", workDirectory, "--containerizer", "process"];
  argv.push("--resources", await ownResources(), "--supervised", "--router-local-names");
  argv.push("--router", `127.0.0.1:${port}`, "--dns", `127.0.0.1:${dnsPort}`);
  const run = (...more: string[]) => startProcess(process.execPath, [...argv, ...more]);
  const start = async () => {
    const agent = run();
    await says(agent, /registered as/);
    return agent;
  };
  const post = (agent: Agent | false = false) =>
    ask(port, { method: "POST", headers, body: "hi", agent });
  return {
    ...{ file, workDirectory, port, dnsPort, argv, run, start, post },
    gateways: () =>
      runningProcesses().filter(({ command }) => command.includes("rimrock-gateway.mjs")),
    async deploy() {
      const web = { id: "/web", args: [process.execPath, "-e", ECHO], cpus: 0.1, mem: 64 };
      await finished(
        operator.services,
        await operator.services.deploy({ ...web, portDefinitions: [{}] }),
      );
      await expect.poll(() => post()).toBe("200 hi");
    },
    /** Starts the installed agent as the guard of a candidate, which passes or crashes. */
    async tryOut(candidate: string, outcome: "passes" | "crashes") {
      const installation = new Installation({ file, workDirectory });
      installation.stage(candidate);
      installation.write({
        state: "STAGED",
        sha256: digestOf(candidate),
        timeoutMs: 120_000,
        trialMs: 1,
      });
      const guard = run();
      const [, id = ""] = await says(guard, /registered as (?:agent )?([\w-]+)/);
      await expect.poll(() => post()).toBe("200 hi");
      if (outcome === "passes") {
        await operator.upgradeStatus(id);
        expect(await guard.ended).toBe(75);
        return await start();
      }
      process.kill(Number(readFileSync(join(workDirectory, "meta/pid"), "utf8")), "SIGKILL");
      await says(guard, /the last upgrade failed.*registered as/s);
      return guard;
    },
  };
}

async function stop({ child, ended }: TestProcess, signal: NodeJS.Signals = "SIGTERM") {
  child.kill(signal);
  await ended;
}

async function openSocket(port: number): Promise<WebSocket> {
  const socket = new WebSocket(`ws://127.0.0.1:${port}`, { headers });
  await once(socket, "open");
  return socket;
}

async function echo(socket: WebSocket): Promise<string> {
  socket.send("hi");
  return String((await once(socket, "message", { signal: AbortSignal.timeout(30_000) }))[0]);
}

/** Never retries. */
function lookups(server: string): () => Promise<string> {
  const resolver = new Resolver({ tries: 1, timeout: 30_000 });
  resolver.setServers([server]);
  return async () => String(await resolver.resolve4("web.marathon.mesos"));
}

test("none of 10,000 requests and lookups is lost in a restart, kill -9, rollback and upgrade", async () => {
  const machine = await install(current);
  let agent = await machine.start();
  expect(machine.gateways()).toEqual([]);
  await machine.deploy();
  const [, first] = await says(agent, SERVES);
  const lasting = await openSocket(machine.port);
  const pool = new Agent({ keepAlive: true });
  const clients = {
    post: () => machine.post(),
    "keep-alive": () => machine.post(pool),
    socket: () => echo(lasting),
    "new socket": () => openSocket(machine.port).then((it) => echo(it).finally(() => it.close())),
    dns: lookups(`127.0.0.1:${machine.dnsPort}`),
    "task dns": lookups((await says(agent, /DNS for tasks at (\S+)/))[1] ?? ""),
  };
  const results = new Set<string>();
  let [count, wanted] = [0, Number.POSITIVE_INFINITY];
  onTestFinished(() => {
    wanted = 0;
  });
  const load = Object.entries(clients).map(async ([name, send]) => {
    while (count++ < wanted) results.add(`${name}: ${await send().catch(String)}`);
  });

  for (const signal of ["SIGTERM", "SIGKILL"] as const) {
    await stop(agent, signal);
    agent = await machine.start();
  }
  const next = current.replace("the gateway process failed", "the next gateway process failed");
  for (const outcome of ["crashes", "passes"] as const) {
    expect(machine.gateways()).toMatchObject([{ pid: Number(first) }]);
    await stop(agent);
    agent = await machine.tryOut(next, outcome);
  }
  const [, second] = await says(agent, SERVES);
  wanted = Math.max(10_000, count + 1_000);
  await Promise.all(load);
  expect([...results].sort()).toEqual([
    "dns: 127.0.0.1",
    "keep-alive: 200 hi",
    "new socket: hi",
    "post: 200 hi",
    "socket: hi",
    "task dns: 127.0.0.1",
  ]);

  lasting.close();
  await expect.poll(machine.gateways).toMatchObject([{ pid: Number(second) }]);
  await succeed(machine.run("--shutdown"));
  expect(machine.gateways()).toEqual([]);
});

test("a release without the gateway process gets its ports back after a rollback and a downgrade", async () => {
  const machine = await install(released);
  let agent = await machine.start();
  await machine.deploy();
  for (const [program, outcome, gateways] of [
    [current, "crashes", 0],
    [current, "passes", 1],
    [released, "passes", 0],
  ] as const) {
    await stop(agent);
    agent = await machine.tryOut(program, outcome);
    expect(await machine.post()).toBe("200 hi");
    await expect.poll(machine.gateways).toHaveLength(gateways);
  }
});

if (runsAllCases)
  test("the gateway process starts from stored endpoints, and exits when no agent will return", async () => {
    const machine = await install(current);
    const first = await machine.start();
    await machine.deploy();
    const endpoints = join(machine.workDirectory, "meta/endpoints.json");
    await expect.poll(() => readFileSync(endpoints, "utf8")).toContain("addresses");
    await stop(first, "SIGKILL");
    await machine.run("--shutdown").ended;
    expect(machine.gateways()).toEqual([]);

    const offline = machine.argv.with(2, `http://127.0.0.1:${await unusedPort()}`);
    for (const end of [
      (parent: TestProcess) => parent.child.kill(),
      () => rmSync(machine.file),
      () => rmSync(machine.workDirectory, { recursive: true }),
    ]) {
      writeFileSync(machine.file, current);
      const script = '"$@" --die-with-parent; echo agent ended; exec sleep 999';
      const parent = startProcess("sh", ["-c", script, "sh", process.execPath, ...offline], {
        stdio: "pipe",
      });
      await says(parent, /recovered 1 tasks/);
      process.kill(
        Number(readFileSync(join(machine.workDirectory, "meta/pid"), "utf8")),
        "SIGKILL",
      );
      await says(parent, /agent ended/);
      expect(await machine.post()).toBe("200 hi");
      expect(await lookups(`127.0.0.1:${machine.dnsPort}`)()).toBe("127.0.0.1");
      end(parent);
      await expect.poll(machine.gateways).toEqual([]);
    }
  });

if (runsAllCases)
  test("an agent that cannot start the gateway process says so, and serves URLs itself", async () => {
    const machine = await install(current);
    const agent = await machine.start();
    mkdirSync(join(machine.workDirectory, "meta/gateway/process.json.new"), { recursive: true });
    await machine.deploy();
    await says(agent, /cannot start the gateway process .*the agent itself serves/);
    expect([await machine.post(), machine.gateways()]).toEqual(["200 hi", []]);
  });
