/** `rimrock port-forward` on a running cluster, with one agent on a socket and one that polls. */

import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { buffer, text } from "node:stream/consumers";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { WebSocket } from "ws";
import { runsAllCases, sample } from "../../support/repetitions.ts";
import { strictControl } from "../cloudflare/strict.ts";
import {
  endEverything,
  freePort,
  killAndAwaitRestart,
  newFolder,
  ROOT,
  rimrock,
  startAgent,
  startCluster,
  succeed,
  type TestCluster,
  type TestProcess,
  textOf,
  until,
} from "../harness.ts";

const SERVER = `${process.execPath} ${join(ROOT, "test/e2e/networking/forward-server.mjs")}`;
const WEBSOCKETS = `new (require("${ROOT}node_modules/ws").WebSocketServer)({ port: process.env.PORT_WS }).on("connection", (s) => s.on("message", (m) => s.send(m)))`;
const LINKS = ["socket", "poll"] as const;

let cluster: TestCluster;
const agents = new Map<string, { process: TestProcess; start: () => TestProcess }>();
const cli = (...argv: string[]) => rimrock(argv, { env: { RIMROCK_MASTER: cluster.url } });

beforeAll(async () => {
  cluster = await startCluster({ agents: 0, args: ["--strict"] });
  await Promise.all(
    LINKS.map(async (link, at) => {
      const folder = newFolder();
      const low = 21_000 + (process.pid % 400) * 20 + at * 10;
      const resources = `cpus:2;mem:2048;ports:[${low}-${low + 9}]`;
      const args = ["--link", link, "--attributes", `link:${link}`, "--resources", resources];
      const start = () => startAgent(cluster.url, join(folder, "agent"), args);
      agents.set(link, { process: start(), start });
      const service = {
        kind: "service",
        name: link,
        command: `node -e '${WEBSOCKETS}' & exec ${SERVER} $PORT_MAIN`,
        env: { PATH: process.env.PATH },
        cpus: 0.1,
        mem: 256,
        ports: ["main", "ws", "unused"],
        constraints: [["link", "IS", link]],
        healthChecks: [0, 1].map((portIndex) => ({
          protocol: "MESOS_TCP",
          portIndex,
          intervalSeconds: 1,
        })),
      };
      writeFileSync(join(folder, "service.json"), JSON.stringify(service));
      await succeed(cli("service", "deploy", join(folder, "service.json"), "--wait", "--anyway"));
    }),
  );
}, 180_000);

afterAll(endEverything);

/** Starts a forward, and returns its local ports. */
async function forward(target: string, ...ports: string[]) {
  const running = cli("port-forward", target, ...ports);
  onTestFinished(async () => {
    running.child.kill("SIGINT");
    await running.ended;
  });
  await until(() => running.out.length >= Math.max(1, ports.length), {
    what: () => textOf(running),
    unless: () => running.child.exitCode !== null,
  });
  const [port = 0, ...others] = running.out.map((line) => Number(/:(\d+) -> /.exec(line)?.[1]));
  return { running, port, others };
}

/** Reads the server's greeting, which names its task, and then chooses its behavior. */
async function dial(port: number, mode: string, host = "127.0.0.1") {
  const socket = connect({ port, host, allowHalfOpen: true });
  onTestFinished(() => void socket.destroy());
  await once(socket, "readable");
  const task = String(socket.read());
  socket.write(mode);
  return { socket, task };
}

async function echoes(socket: Socket, word: string): Promise<void> {
  socket.write(word);
  expect(String(await once(socket, "data"))).toBe(word);
}

const hash = (bytes: Uint8Array): string => createHash("sha256").update(bytes).digest("hex");

describe.each(sample(1, LINKS))("over a %s", (link) => {
  test("passes megabytes both ways, a half-close, a reset and a WebSocket", async () => {
    const { port, others } = await forward(link, ":main", "0:ws");
    const sent = randomBytes(5_000_000);
    const echo = await dial(port, "e");
    expect(hash(await buffer(echo.socket.end(sent)))).toBe(hash(sent));
    const halfClosed = await dial(port, "h");
    expect(await text(halfClosed.socket.end("abc"))).toBe(hash(Buffer.from("abc")));
    const broken = await dial(port, "r");
    // Node may report a reset that arrives with data as an end, but the next write fails.
    broken.socket.on("end", () => broken.socket.write("x")).resume();
    expect((await once(broken.socket, "error"))[0].code).toMatch(/ECONNRESET|EPIPE/);

    const client = new WebSocket(`ws://127.0.0.1:${others[0]}`);
    await once(client, "open");
    client.send("hello");
    expect(String((await once(client, "message"))[0])).toBe("hello");
    client.close();
  });

  test("connections lose nothing while streams are cut", async () => {
    const { port, running } = await forward(link, "main");
    const sent = randomBytes(4_000_000);
    const { socket } = await dial(port, "e");
    const received = buffer(socket);
    for (let at = 0; at < sent.length; at += 1_000_000) {
      socket.write(sent.subarray(at, at + 1_000_000));
      await until(() => socket.bytesRead > at, { what: () => textOf(running) });
      await strictControl(cluster.url, { cut: ["streams", "sockets"] });
    }
    socket.end();
    expect([hash(await received), running.err]).toEqual([hash(sent), []]);
  });
});

test("100 connections leave room for exec, and Ctrl-C resets them", async () => {
  const { port, running } = await forward("socket", "main");
  const all = await Promise.all(Array.from({ length: 100 }, () => dial(port, "e")));
  expect((await succeed(cli("exec", "socket", "--", "echo", "room"))).out).toEqual(["room"]);
  const ends = all.map(({ socket }) => text(socket).catch(({ code }) => code));
  running.child.kill("SIGINT");
  expect(new Set(await Promise.all(ends))).toEqual(new Set(["ECONNRESET"]));
  expect(await running.ended).toBe(0);
});

test("says what is wrong with a port", async () => {
  const taken = await freePort();
  const server = createServer().listen(taken, "127.0.0.1");
  onTestFinished(() => void server.close());
  const cases = [
    [[], /Specify which port .* main \(\d+\), ws \(\d+\), unused/],
    [["htp"], /no port named 'htp'/],
    [[`:${taken}`], /Port \d+ is not allocated to the task/],
    [[`${taken}:main`], /cannot listen on local port \d+: it is in use/],
    [["53/udp"], /only TCP/],
    [["localhost:80:80"], /invalid port/],
    [["70000"], /between 1 and 65535/],
  ] as const;
  for (const [ports, message] of cases) {
    const refused = cli("port-forward", "socket", ...ports);
    expect(await refused.ended).not.toBe(0);
    expect(textOf(refused)).toMatch(message);
  }
  const { port, running } = await forward("socket", "unused");
  await expect(text(connect(port, "127.0.0.1"))).rejects.toThrow("ECONNRESET");
  await expect.poll(() => running.err.join(), { timeout: 30_000 }).toMatch(/nothing is listening/);
});

if (runsAllCases)
  test("a connection outlasts a crash of the control plane", async () => {
    const { port } = await forward("socket", "main");
    const { socket } = await dial(port, "e");
    await killAndAwaitRestart(cluster, "control-plane");
    await echoes(socket, "still here");
  });

if (runsAllCases)
  test("a restart of the agent resets connections, and new ones work", async () => {
    const { port } = await forward("poll", "main");
    const { socket } = await dial(port, "e");
    const broken = expect(text(socket)).rejects.toThrow("ECONNRESET");
    const agent = agents.get("poll");
    agent?.process.child.kill("SIGKILL");
    await agent?.process.ended;
    agent?.start();
    await broken;
    await echoes((await dial(port, "e")).socket, "again");
  });

test("a service's forward moves to the new instance, and an instance's ends", async () => {
  const service = await forward("/socket", "main");
  const { task } = await dial(service.port, "q");
  const instance = await forward(task.trim(), "main");
  await succeed(cli("service", "restart", "socket", "--wait"));
  expect(await instance.running.ended).toBe(1);
  expect(instance.running.err.join()).toMatch(/task \/socket\/\w+ has stopped/);
  expect((await dial(service.port, "q")).task).toMatch(/^socket\.instance-/);
  expect(new Set(service.running.out).size).toBe(2);
});
