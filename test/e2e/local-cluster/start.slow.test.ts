import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer, get } from "node:http";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { afterEach, describe, expect, test } from "vitest";
import { outwardAddress } from "../../../agent/machine-resources/machine.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import {
  endEverything,
  freePort,
  killAndAwaitRestart,
  newFolder,
  ROOT,
  rimrock,
  runningProcesses,
  startCluster,
  startProcess,
  type TestProcess,
  until,
} from "../harness.ts";

afterEach(endEverything);

const BIN = join(ROOT, "agent/bin/rimrock.mjs");

const commandsIn = (folder: string): readonly string[] =>
  runningProcesses([folder]).map(({ pid, command }) => `${pid} ${command}`);

describe("startup errors", () => {
  test("a second start on the same folder names its holder, in one line", async () => {
    const first = await startCluster();
    const second = rimrock(["start", "--data", first.dataDir, "--port", "0"]);
    expect(await second.ended).toBe(1);
    expect([...second.out, ...second.err]).toEqual([
      expect.stringContaining(`${first.dataDir} (process ${first.pid})`),
    ]);
    expect((await fetch(`${first.url}/health`)).status).toBe(200);
  });

  test("a taken port gets one line that names it and says what to do", async () => {
    const squatter = createServer();
    const port = await freePort();
    await new Promise<void>((resolve) => squatter.listen(port, "127.0.0.1", resolve));
    const refused = rimrock(["start", "--data", newFolder(), "--port", String(port)]);
    expect(await refused.ended).toBe(1);
    squatter.close();
    expect([...refused.out, ...refused.err]).toEqual([
      expect.stringMatching(new RegExp(`port ${port} .*already in use.*--port`)),
    ]);
  });

  test("a port that no client would call is refused at once", async () => {
    const refused = rimrock(["start", "--data", newFolder(), "--port", "5060"]);
    expect(await refused.ended).toBe(1);
    expect(refused.err).toEqual([expect.stringMatching(/port 5060 .*fetch\(\) block.*--port/)]);
  });

  test("an impossible folder gets one line that says what to do", async () => {
    // Root may write anywhere, but even root cannot create a folder under a file.
    const file = join(newFolder(), "a-file");
    writeFileSync(file, "");
    const refused = rimrock(["start", "--data", join(file, "data"), "--port", "0"]);
    expect(await refused.ended).toBe(1);
    expect([...refused.out, ...refused.err]).toEqual([
      expect.stringMatching(/cannot write to .*a-file\/data.*--data/),
    ]);
  });

  test.each([
    ["", /--data is empty/],
    ["/proc/nothing", /cannot write to \/proc\/nothing .*--data/],
  ])("--data '%s' is refused at once", async (data, words) => {
    const refused = rimrock(["start", "--data", data, "--port", "0"]);
    expect(await refused.ended).toBe(1);
    expect(refused.err).toEqual([expect.stringMatching(words)]);
  });

  test("an invalid master variable is named in one line", async () => {
    const env = { RIMROCK_AGENT_PING_TIMEOUT: "soon" };
    const refused = rimrock(["start", "--data", newFolder(), "--port", "0"], { env });
    expect(await refused.ended).toBe(1);
    expect([...refused.out, ...refused.err]).toEqual([
      expect.stringContaining("RIMROCK_AGENT_PING_TIMEOUT is 'soon'"),
    ]);
  });

  test("an unknown containerizer is refused before anything starts", async () => {
    const refused = rimrock(["start", "--data", newFolder(), "--containerizer", "rkt"]);
    expect(await refused.ended).toBe(2);
    expect(refused.err.join("\n")).toMatch(/process, cgroups, not "rkt"/);
  });
});

describe("the advertised address", () => {
  test("the master advertises its proxy's address, and does not treat that name as cross-site", async () => {
    const env = {
      RIMROCK_HOSTNAME: "mesos.example",
      RIMROCK_IP: "192.0.2.7",
      RIMROCK_PORT: "443",
    };
    const { url } = await startCluster({ env });
    const state = (await (await fetch(`${url}/state`)).json()) as Record<string, unknown>;
    expect(state.leader_info).toMatchObject({ hostname: "mesos.example", port: 443 });
    expect(state.leader).toBe("master@192.0.2.7:443");
    const browsed = (host: string): Promise<number | undefined> =>
      new Promise((resolve, reject) => {
        const headers = { Host: host, "User-Agent": "Mozilla/5.0" };
        get(`${url}/state`, { headers }, (answer) => {
          answer.resume();
          resolve(answer.statusCode);
        }).on("error", reject);
      });
    expect(await browsed("mesos.example")).toBe(200);
    expect(await browsed("other.example")).toBe(403);
  });

  test("a master that listens on every address advertises the one that a client used", async () => {
    const settings = { agents: 0, args: ["--host", "0.0.0.0"], env: { RIMROCK_OPEN: "no" } };
    const { url, dataDir } = await startCluster(settings);
    const token = readFileSync(join(dataDir, "admin-token"), "utf8").trim();
    const leaderFor = async (host: string): Promise<unknown> => {
      const headers = { Host: host, Authorization: `Bearer ${token}` };
      const [response] = await once(get(`${url}/state`, { headers }), "response");
      return ((await json(response)) as { leader: unknown }).leader;
    };
    expect(await leaderFor("192.0.2.9:5050")).toBe("master@192.0.2.9:5050");
    // Neither a name nor a local reverse proxy reveals an IP address that other machines can use.
    const guessed = `master@${outwardAddress()}:${new URL(url).port}`;
    expect(await leaderFor("mesos.example:5050")).toBe(guessed);
    expect(await leaderFor("127.0.0.1:5050")).toBe(guessed);
  });

  test("an invalid address is named in one line", async () => {
    const env = { RIMROCK_PORT: "https" };
    const refused = rimrock(["start", "--data", newFolder(), "--port", "0"], { env });
    expect(await refused.ended).toBe(1);
    expect([...refused.out, ...refused.err]).toEqual([
      expect.stringContaining("RIMROCK_PORT is 'https'"),
    ]);
  });
});

describe("an output that its reader closes early", () => {
  const piped = (line: string, env: Readonly<Record<string, string>> = {}): TestProcess =>
    startProcess("bash", ["-c", `"$0" "$1" ${line} | head -n 1`, process.execPath, BIN], { env });

  test("ends the task of run, and nothing is left of its framework", async () => {
    const cluster = await startCluster();
    const seen = piped("run -- yes", { RIMROCK_MASTER: cluster.url });
    expect(await seen.ended).toBe(0);
    expect([...seen.out, ...seen.err]).toEqual(["y"]);
    const { get_frameworks } = await new Operator({ master: cluster.url }).ask({
      type: "GET_FRAMEWORKS",
    });
    expect(get_frameworks?.frameworks ?? []).toEqual([]);
    expect(get_frameworks?.completed_frameworks).toHaveLength(1);
  });

  test("ends a cluster in an orderly way", async () => {
    const dataDir = newFolder();
    const seen = piped(`start --port 0 --data ${dataDir}`);
    expect(await seen.ended).toBe(0);
    expect(seen.out).toEqual([expect.stringContaining("runs at")]);
    expect(commandsIn(dataDir)).toEqual([]);
  });
});

describe("process exits", () => {
  test("each process is started again, with one line, on the same port", async () => {
    const cluster = await startCluster({ agents: 2 });
    for (const name of ["control-plane", "front-door", "agent-1", "agent-2"]) {
      const before = cluster.err.length;
      await killAndAwaitRestart(cluster, name);
      const answer = await until(() => fetch(`${cluster.url}/health`).catch(() => undefined), {
        what: () => `${cluster.url} answers after ${name} was killed`,
      });
      expect(answer.status).toBe(200);
      expect(cluster.err.slice(before)).toEqual([`${name} exited (SIGKILL): restarting it`]);
    }
  });

  test("Ctrl-C ends everything with exit code 0, and the next start goes on from there", async () => {
    const first = await startCluster({ agents: 2 });
    const port = Number(new URL(first.url).port);
    const agentsOf = async (master: string): Promise<readonly (string | undefined)[]> => {
      const { get_agents } = await new Operator({ master }).ask({ type: "GET_AGENTS" });
      return (get_agents?.agents ?? []).map(({ agent_info }) => agent_info.id?.value).sort();
    };
    const before = await agentsOf(first.url);
    expect(before.length).toBe(2);
    process.kill(first.pid, "SIGINT");
    expect(await first.ended).toBe(0);
    expect(commandsIn(first.dataDir)).toEqual([]);
    const second = await startCluster({ agents: 2, dataDir: first.dataDir, port });
    expect(await agentsOf(second.url)).toEqual(before);
  });

  test("when the supervisor is killed, nothing is left", async () => {
    const cluster = await startCluster({ agents: 2 });
    expect(commandsIn(cluster.dataDir).length).toBeGreaterThanOrEqual(4);
    process.kill(cluster.pid, "SIGKILL");
    await until(() => commandsIn(cluster.dataDir).length === 0, {
      what: () => `nothing runs: ${commandsIn(cluster.dataDir).join("\n")}`,
    });
  });

  test("a start right after the supervisor was killed waits for exiting processes", async () => {
    const cluster = await startCluster({ agents: 2 });
    const port = Number(new URL(cluster.url).port);
    process.kill(cluster.pid, "SIGKILL");
    const next = await startCluster({ agents: 2, dataDir: cluster.dataDir, port });
    expect((await fetch(`${next.url}/health`)).status).toBe(200);
    expect(next.err).toEqual([]);
  });

  test("a cluster started through npm ends when npm is signalled", async () => {
    const dataDir = newFolder();
    const args = ["start", "--", "--data", dataDir, "--port", "0", "--agents", "1"];
    const npm = startProcess("npm", args);
    await until(() => npm.out.some((line) => line.includes("runs at")), {
      what: () => `npm start is up: ${[...npm.out, ...npm.err].join("\n")}`,
    });
    // Signal only npm, not its group, as a service manager does.
    npm.child.kill("SIGTERM");
    await npm.ended;
    await until(() => commandsIn(dataDir).length === 0, {
      what: () => `nothing runs: ${commandsIn(dataDir).join("\n")}`,
    });
  });
});

test("with --port 0 the cluster starts although others take every port that is free for a moment", async () => {
  const thief = join(newFolder(), "thief.cjs");
  writeFileSync(
    thief,
    `const { Server } = require("node:net");
    const { listen } = Server.prototype;
    if (process.argv[1].endsWith("front-door.mjs")) {
      Server.prototype.listen = function (port, host, ...rest) {
        if (port !== 0) listen.call(new Server(), port, host).unref();
        return listen.call(this, port, host, ...rest);
      };
    }`,
  );
  const { url } = await startCluster({ agents: 0, env: { NODE_OPTIONS: `--require=${thief}` } });
  expect((await fetch(`${url}/health`)).status).toBe(200);
});
