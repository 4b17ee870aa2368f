/**
 * `Client.executor` with a team's token under strict isolation, behind TLS and 100 ms of delay.
 * The programs are in python/pool.py.
 */
import { once } from "node:events";
import { chmodSync, readFileSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, type Socket } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { createServer } from "node:tls";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { Operator } from "../../../worker/sdk/index.ts";
import { createTeamToken } from "../../../worker/sdk/team-token.ts";
import { delayingProxy } from "../../bench/delaying-proxy.ts";
import { installWithExecutor, POOL_PROGRAMS } from "../../compat/python/pool-venv.ts";
import { pythonLayer } from "../../compat/python/python-layer.ts";
import { makeAuthority } from "../../support/authority.ts";
import { startImageRegistry } from "../../support/image-registry.ts";
import { findProcesses } from "../../support/processes.ts";
import { requirement } from "../../support/require.ts";
import {
  atEnd,
  endEverything,
  killAndAwaitRestart,
  newFolder,
  rimrock,
  says,
  startCluster,
  startProcess,
  succeed,
  type TestCluster,
  type TestProcess,
  until,
} from "../harness.ts";

const [cgroups, venv] = [requirement("cgroups"), requirement("python-venv")];
const needs = cgroups.missing ? cgroups : venv;
let cluster: TestCluster;
let operator: Operator;
let python: string;
let asTeam: Record<string, string>;
let asAdmin: Record<string, string>;
let isCut = false;
const sockets = new Set<Socket>();

async function startSite(): Promise<void> {
  const [folder, dataDir] = [newFolder(), newFolder()];
  chmodSync(dataDir, 0o755);
  const credentials = join(folder, "credentials");
  writeFileSync(credentials, "unused password\n");
  const args = ["--credentials", credentials, "--containerizer", "cgroups", "--cpus", "2"];
  cluster = await startCluster({ agents: 2, dataDir, args });
  const token = readFileSync(join(dataDir, "admin-token"), "utf8").trim();
  asAdmin = { RIMROCK_MASTER: cluster.url, RIMROCK_TOKEN: token };
  operator = new Operator({ master: cluster.url, credentials: { token } });
  await admin("isolation", "set", "strict");

  const { caFile, key, cert } = makeAuthority(folder, "localhost");
  const tls = createServer({ key, cert, noDelay: true }, (socket) => {
    if (isCut) return void socket.destroy();
    const port = Number(new URL(cluster.url).port);
    sockets.add(socket);
    pipeline(socket, connect({ host: "127.0.0.1", port, noDelay: true }), socket, () => {});
  });
  await once(tls.listen(0, "127.0.0.1"), "listening");
  const delay = await delayingProxy(`https://127.0.0.1:${(tls.address() as AddressInfo).port}`);
  delay.roundTripMs = 100;
  atEnd(async () => [delay.close(), tls.close()]);
  const url = `https://localhost:${new URL(delay.url).port}`;
  const team = await createTeamToken(operator, { team: "physics", url });
  asTeam = { RIMROCK_MASTER: url, RIMROCK_TOKEN: team.token ?? "", RIMROCK_CA: caFile };
}

const admin = (...args: string[]) => succeed(rimrock(args, { env: asAdmin }));

function start(...args: string[]): TestProcess {
  const started = startProcess(python, [POOL_PROGRAMS, ...args], { env: asTeam });
  onTestFinished(async () => {
    started.child.kill("SIGINT");
    await started.ended;
  });
  return started;
}

/** The processes of all workers, or with `pattern` some of them. */
function workers(pattern = /rimrock-worker\.zip/): number[] {
  return findProcesses([cluster.dataDir])
    .filter(({ command }) => pattern.test(command))
    .map(({ pid }) => pid);
}

async function runningTasks(role: string): Promise<number> {
  const { tasks = [] } = (await operator.ask({ type: "GET_TASKS" })).get_tasks ?? {};
  const inRole = tasks.filter(({ resources }) => resources?.[0]?.allocation_info?.role === role);
  return inRole.filter(({ state }) => state === "TASK_RUNNING").length;
}

async function awaitTasks(physics: number, lab: number): Promise<void> {
  const counts = async () => [await runningTasks("physics"), await runningTasks("lab")];
  await expect.poll(counts, { timeout: 90_000, interval: 300 }).toEqual([physics, lab]);
}

/** Tasks come and go, so this takes the mean of the four CPUs' owners over 15 s. */
async function expectEqualShares(): Promise<void> {
  const sums = { physics: 0, lab: 0 };
  for (let sample = 0; sample < 30; sample++) {
    const { tasks = [] } = (await operator.ask({ type: "GET_TASKS" })).get_tasks ?? {};
    for (const role of ["physics", "lab"] as const)
      sums[role] += tasks.filter((it) => it.resources?.[0]?.allocation_info?.role === role).length;
    await sleep(500);
  }
  expect(Math.min(sums.physics, sums.lab) / 30, JSON.stringify(sums)).toBeGreaterThan(1.6);
}

async function awaitNothingLeft(withinMs: number): Promise<void> {
  const left = async () => {
    const { frameworks = [] } =
      (await operator.ask({ type: "GET_FRAMEWORKS" })).get_frameworks ?? {};
    const names = frameworks.map(({ framework_info }) => framework_info.name);
    return [...workers(), ...names.filter((name) => name.includes("pool-"))];
  };
  await expect.poll(left, { timeout: withinMs, interval: 300 }).toEqual([]);
}

async function startEndlessQueue(seconds: number): Promise<void> {
  const size = ["--cpus", "1", "--instances", "1000", "--name", `lab${seconds}`];
  await admin("run", "--detach", "--role", "lab", ...size, "--", "sleep", String(seconds));
  onTestFinished(async () => void (await admin("runs", "kill", `lab${seconds}`)));
}

describe.skipIf(needs.missing)(
  needs.title("a distant Python executor"),
  { timeout: 300_000 },
  () => {
    beforeAll(async () => {
      [python] = await Promise.all([installWithExecutor(), startSite()]);
    }, 300_000);
    afterAll(endEverything);

    test("returns 10,000 results while a worker, an agent and the control plane are killed", async () => {
      const program = start("many");
      await says(program, /done 1000\b/);
      for (const pid of workers(/^\S+python3 rimrock-worker\.zip/).slice(0, 1))
        process.kill(pid, "SIGKILL");
      await says(program, /done 2500\b/);
      await killAndAwaitRestart(cluster, "agent-1");
      await says(program, /done 5000\b/);
      await killAndAwaitRestart(cluster, "control-plane");
      await succeed(program);
      expect(program.out.at(-1)).toBe("all correct");
      expect(program.err.join("\n")).toMatch(/was lost with \d+ calls.*reconnecting/s);
      await awaitNothingLeft(10_000);
    });

    test("leaves nothing 10 s after kill -9, although more workers were pending", async () => {
      const program = start("endless", "3600", "10", "60");
      await awaitTasks(4, 0);
      expect(workers().length).toBeGreaterThanOrEqual(4);
      program.child.kill("SIGKILL");
      await awaitNothingLeft(20_000);
    });

    test("ends its workers at Ctrl-C", async () => {
      const program = start("endless", "3600", "60", "60");
      await awaitTasks(4, 0);
      program.child.kill("SIGINT");
      await awaitNothingLeft(20_000);
    });

    test("loses its workers while it is suspended or cut off, and then continues", async () => {
      const program = start("endless", "0.2", "10", "60");
      const progress = (from = program.out.length + 50) =>
        until(() => program.out.length > from, { what: () => program.err.join("\n") });
      await progress();
      program.child.kill("SIGSTOP");
      await until(() => workers().length === 0, { what: () => "no workers" }).finally(() =>
        program.child.kill("SIGCONT"),
      );
      await progress();
      expect(program.err.join("\n")).toMatch(/this program was asleep or suspended for \d+ s/);
      expect(program.err.join("\n")).not.toContain("was lost");
      isCut = true;
      for (const socket of sockets) socket.destroy();
      await awaitNothingLeft(20_000).finally(() => {
        isCut = false;
      });
      await progress();
    });

    test.each(["fatal_call", "out_of_memory"])("fails only the future of a %s", async (name) => {
      const { err } = await succeed(start(name));
      expect(err.filter((line) => line.includes("was lost")).length).toBeLessThanOrEqual(8);
    });

    test.each(["modules", "large_data"])("passes the program %s", async (name) => {
      const { err } = await succeed(start(name));
      expect(err.join("\n")).not.toContain("travels slowly");
    });

    test("moves calls that are behind a slow one to another worker", async () => {
      await succeed(start("slow_after_fast"));
    });

    test("replaces a worker that has become silent", async () => {
      const { err } = await succeed(start("frozen_worker"));
      expect(err.join("\n")).toContain("It was silent");
    });

    test("runs calls in an image", async () => {
      const registry = await startImageRegistry();
      onTestFinished(() => registry.close());
      registry.push("public/python:1", {
        layers: [pythonLayer()],
        config: { Env: ["FROM=image"] },
      });
      await succeed(start("in_image", `${registry.host}/public/python:1`));
    });

    test("gets its share beside another team's endless queue", async () => {
      await startEndlessQueue(5);
      await awaitTasks(0, 4);
      start("endless", "0.2", "60", "600");
      await awaitTasks(2, 2);
      await expectEqualShares();
    });

    test("gives its share back, and no more, to tasks that never end", async () => {
      start("endless", "0.2", "60", "4");
      await awaitTasks(4, 0);
      await startEndlessQueue(36_000);
      await awaitTasks(2, 2);
      await expectEqualShares();
    });

    test("says that a quota keeps its workers from starting", async () => {
      await admin("quota", "set", "physics", "--limit", "cpus=0.5");
      await says(start("endless", "0", "60", "60"), /waiting for a worker: .*(quota|limit)/);
    });
  },
);
