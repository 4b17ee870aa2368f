/** The SDK's port forward against the agent's, joined by a transport that can lose things. */

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import { answerLinkedCall } from "../../../agent/api/call-request.ts";
import {
  FORWARDED_CONNECTIONS_PER_AGENT,
  FORWARDS_PER_AGENT,
} from "../../../agent/port-forward/forward.ts";
import type * as link from "../../../worker/protocol/link/messages.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import {
  encodeFrame,
  type ForwardedConnection,
  type Frame,
} from "../../../worker/sdk/task-io/tunnel.ts";
import { inProcessTransport } from "../../../worker/sdk/transport.ts";
import { addRun, paperView } from "./paper-view.ts";

interface Caller {
  readonly principal?: string;
  /** Set for a tenant. */
  readonly rights?: link.CallerRights;
}

const TASK = { framework_id: "t", task_id: "t" };
const tenant = (principal: string, acls = "{}"): Caller => ({
  principal,
  rights: { is_framework: true, roles: [], acls },
});

/** An agent whose task `t` belongs to alice, and has one port that `serve` listens on. */
async function lab(serve: (socket: Socket) => void = (socket) => socket.pipe(socket)) {
  const server = createServer({ allowHalfOpen: true }, (socket) =>
    serve(socket.on("error", () => {})),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  const view = paperView("/nonexistent");
  const added = addRun(view, "t", { principal: "alice" });
  const resources = [
    { name: "ports", type: "RANGES", ranges: { range: [{ begin: port, end: port }] } },
  ];
  const info = JSON.stringify({ ...JSON.parse(added.info), resources });
  const run = view.state.run.put({ ...added, info });
  const faults = { losesEvery: 0, cutsAfter: Number.POSITIVE_INFINITY, requests: 0 };
  const ask = (port_forward: link.PortForwardCall, caller: Caller, bytes: Uint8Array[] = []) => {
    const { principal, rights } = caller;
    const real = { call_id: "", call: { type: "UNKNOWN" }, principal, port_forward } as const;
    const call = rights
      ? { call_id: "", call: real.call, restricted: { call: real, rights } }
      : real;
    const { signal } = new AbortController();
    return answerLinkedCall(view, { call, body: Readable.from(bytes), signal }, () => {});
  };
  const relay = (caller: Caller) => async (request: Request) => {
    const { pathname, searchParams: query } = new URL(request.url);
    const body = Buffer.from(await request.arrayBuffer());
    const at = { ...TASK, id: query.get("id") ?? "", received: Number(query.get("received")) };
    const verb = pathname.split("/")[4];
    const answer = await ask(verb ? { [verb]: at } : { start: JSON.parse(`${body}`) }, caller, [
      body,
    ]);
    if (verb === "send" && ++faults.requests % faults.losesEvery === 0)
      return new Response("Lost.", { status: 429, headers: { "Retry-After": "0" } });
    if ("body" in answer) return new Response(answer.body || null, answer);
    const gone = new AbortController();
    const pieces = answer.pieces(gone.signal)[Symbol.asyncIterator]();
    let count = 0;
    const pull = async (controller: ReadableStreamDefaultController) => {
      const { done, value } = await pieces.next();
      const isCut = ++count > faults.cutsAfter;
      if (!done) controller.enqueue(isCut ? value.subarray(0, -1) : value);
      if (done || isCut) controller.close();
    };
    return new Response(new ReadableStream({ pull, cancel: () => gone.abort() }));
  };
  const start = async (caller: Caller = {}) => {
    const transport = inProcessTransport(relay(caller));
    const forward = await new Operator({ master: "http://m", transport }).forwardPorts("a", TASK);
    onTestFinished(() => forward.close());
    return forward;
  };
  return { view, run, port, faults, ask, start };
}

async function readAll(connection: ForwardedConnection): Promise<Buffer> {
  const pieces: Uint8Array[] = [];
  for (let data = await connection.read(); data; data = await connection.read()) pieces.push(data);
  return Buffer.concat(pieces);
}

async function echo(connection: ForwardedConnection, bytes: Uint8Array): Promise<Buffer> {
  const [all] = await Promise.all([
    readAll(connection),
    connection.write(bytes).then(() => connection.end()),
  ]);
  return all;
}

test("data arrives once and in order when responses are lost and streams are cut mid-frame", async () => {
  const { start, port, faults } = await lab();
  Object.assign(faults, { losesEvery: 2, cutsAfter: 30 });
  const sent = randomBytes(3_000_000);
  const connection = await (await start()).connect(port);
  expect((await echo(connection, sent)).equals(sent)).toBe(true);
  expect(await connection.closed).toBeUndefined();
});

test("a connection that neither end reads stops both writers, and no other connection", async () => {
  const flooded: Socket[] = [];
  const { start, port } = await lab((socket) => {
    if (flooded.push(socket) > 1) socket.pipe(socket);
    else socket.write(Buffer.alloc(40_000_000));
  });
  const forward = await start();
  const stalled = await forward.connect(port);
  const writing = stalled.write(new Uint8Array(40_000_000)).catch(({ message }) => message);
  const sent = randomBytes(3_000_000);
  expect((await echo(await forward.connect(port), sent)).equals(sent)).toBe(true);
  expect(flooded[0]?.writableLength).toBeGreaterThan(0);
  await forward.close();
  expect(await writing).toBe("the port forward was closed");
  let buffered = 0;
  await expect(async () => {
    for (;;) buffered += (await stalled.read())?.length ?? Number.NaN;
  }).rejects.toThrow("closed");
  expect(buffered).toBeLessThanOrEqual(2 * 1024 * 1024);
});

test("a reset reaches the other end as an error, even right behind data", async () => {
  const seen: Promise<string>[] = [];
  const { start, port } = await lab((socket) => {
    if (seen.length === 0) seen.push(text(socket).catch(({ code }) => code));
    else socket.once("data", () => socket.write("partial", () => socket.resetAndDestroy()));
  });
  const forward = await start();
  const first = await forward.connect(port);
  await expect.poll(() => seen.length).toBe(1);
  first.reset();
  expect(await seen[0]).toBe("ECONNRESET");
  const second = await forward.connect(port);
  await second.write(Uint8Array.of(1));
  await expect(readAll(second)).rejects.toThrow("reset");
});

test("a stopping task keeps its connections and gets no new ones", async () => {
  const { start, port, view, run } = await lab();
  const forward = await start();
  const connection = await forward.connect(port);
  view.state.run.put({ ...run, stage: { state: "DESTROYING", cause: "KILLED", startedMs: 1 } });
  await expect(forward.connect(port)).rejects.toMatchObject({ code: "NOT_FOUND" });
  expect(String(await echo(connection, Buffer.from("bye")))).toBe("bye");
  await forward.closed;
  await expect(start()).rejects.toThrow("Task 't' is not running");
});

test("a forward reaches only the ports that it started with", async () => {
  const [{ start }, other] = [await lab(), await lab()];
  await expect((await start()).connect(other.port)).rejects.toThrow("not part of this");
});

test("an agent limits its forwards and connections, and closing one makes room", async () => {
  const { start, port } = await lab();
  const [forward, second] = [await start(), await start()];
  for (let count = 2; count < FORWARDS_PER_AGENT; count++) await start();
  await expect(start()).rejects.toThrow("limit of 16 port forwards");
  await Promise.all(
    Array.from({ length: FORWARDED_CONNECTIONS_PER_AGENT }, () => forward.connect(port)),
  );
  await expect(second.connect(port)).rejects.toThrow("limit of 128 forwarded connections");
  await forward.close();
  await start();
  await expect.poll(() => second.connect(port)).toBeDefined();
});

test("a forward needs the right to exec at each request, and serves only its own principal", async () => {
  const { start, ask } = await lab();
  const denying = JSON.stringify({
    launch_nested_container_sessions_under_parent_with_user: [
      { principals: { type: "ANY" }, users: { type: "NONE" } },
    ],
  });
  await expect(start(tenant("bob"))).rejects.toMatchObject({ status: 403 });
  await expect(start(tenant("alice", denying))).rejects.toMatchObject({ status: 403 });
  expect((await ask({ start: { ...TASK, task_id: "none" } }, tenant("bob"))).status).toBe(403);
  const started = await ask({ start: TASK }, tenant("alice"));
  const send = {
    ...TASK,
    id: JSON.parse("body" in started ? `${started.body}` : "").id,
    received: 0,
  };
  const callers = [
    { principal: "admin" },
    tenant("alice"),
    tenant("alice", denying),
    tenant("alice"),
  ];
  const statuses: number[] = [];
  for (const caller of callers) statuses.push((await ask({ send }, caller)).status);
  expect(statuses).toEqual([404, 200, 403, 404]);
});

const data = new Uint8Array(65_536);
test.each<[string, (port: number) => Frame[]]>([
  ["frame 1 is missing", () => [{ type: "END", sequence: 2 }]],
  ["already open", (port) => [1, 2].map((sequence) => ({ type: "OPEN", port, sequence }))],
  [
    "more data than its credit",
    (port) =>
      Array.from({ length: 18 }, (_, at) => ({
        ...(at === 0 ? { type: "OPEN", port } : { type: "DATA", data }),
        sequence: at + 1,
      })),
  ],
])("a client that violates the protocol loses its forward: %s", async (problem, frames) => {
  const { ask, port } = await lab();
  const started = await ask({ start: TASK }, {});
  const send = {
    ...TASK,
    id: JSON.parse("body" in started ? `${started.body}` : "").id,
    received: 0,
  };
  const answer = await ask({ send }, {}, [Buffer.concat(frames(port).map(encodeFrame))]);
  expect(answer).toMatchObject({ status: 400, body: expect.stringContaining(problem) });
  expect((await ask({ send }, {})).status).toBe(404);
});

test("a control plane without the route is reported as too old", async () => {
  const missing = () => new Response("There is nothing at /agent/a/port-forward.", { status: 404 });
  const operator = new Operator({ master: "http://m", transport: inProcessTransport(missing) });
  await expect(operator.forwardPorts("a", TASK)).rejects.toThrow("too old to forward ports");
});
