/** The local proxy merges concurrent scheduler calls, and loses none of a framework's last ones. */
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createConnection } from "node:net";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { createUpstream } from "../../../agent/dev/front-door/upstream.ts";
import { SMALL_BYTES } from "../../../worker/runtime/reservation.ts";
import { bodyOf, closeDoors, doorBefore, doorTo, listen, standIn, unusedPort } from "./door.ts";

afterEach(closeDoors);

async function call(port: number, body: string | ReadableStream, own = {}): Promise<string> {
  const headers = { "Content-Type": "application/json", "Mesos-Stream-Id": "s", ...own };
  const url = `http://127.0.0.1:${port}/api/v1/scheduler`;
  const answer = await fetch(url, { method: "POST", headers, body, duplex: "half" });
  return `${answer.status} ${answer.headers.get("Retry-After") ?? "-"} ${await answer.text()}`;
}

/** Resolves when the server at `port` has read its next request. */
function nextRead(port: number): Promise<void> {
  return new Promise((resolve) => {
    const watch = (message: unknown): void => {
      const { request } = message as { request: IncomingMessage };
      if (request.socket.localPort !== port) return;
      request.on("end", resolve);
      unsubscribe("http.server.request.start", watch);
    };
    subscribe("http.server.request.start", watch);
    onTestFinished(() => void unsubscribe("http.server.request.start", watch));
  });
}

/** Calls "b" and "é" arrive while "a" is unanswered, and so does another caller's "x". */
async function behindOneCall(answerBatch: (response: ServerResponse) => void, lastStream = "s") {
  const seen: string[] = [];
  let release = (): void => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const port = await doorBefore(async (request, response) => {
    const body = await bodyOf(request);
    seen.push(`${request.headers["mesos-stream-id"]} ${body}`);
    if (request.headers["message-content-type"] === "application/json")
      return answerBatch(response);
    if (body === "a") await released;
    response.writeHead(202).end();
  });
  const calls: Promise<string>[] = [];
  for (const body of ["a", "b", "é"]) {
    const read = nextRead(port);
    calls.push(call(port, body, body === "é" ? { "Mesos-Stream-Id": lastStream } : {}));
    await read;
  }
  expect(await call(port, "x", { Authorization: "2" })).toBe("202 - ");
  release();
  const answers = (await Promise.all(calls)).slice(1);
  return { answers, seen: seen.toSorted() };
}

test("calls with the same head share a request, and each gets its own answer", async () => {
  const listed = [
    { status: 202 },
    { status: 429, headers: { "Retry-After": "3" }, body: "später" },
  ];
  expect(await behindOneCall((response) => response.end(JSON.stringify(listed)))).toEqual({
    seen: ["s a", "s x", "s,s 1\nb2\né"],
    answers: ["202 - ", "429 3 später"],
  });
});

test.each([
  ["t", ["s a", "s x", "s,t 1\nb2\né"]],
  ["t,u", ["s a", "s b", "s x", "t,u é"]],
])("a batch lists its calls' streams if they are plain ids: %s", async (stream, seen) => {
  const answerBatch = (response) => response.end('[{"status":202},{"status":202}]');
  expect(await behindOneCall(answerBatch, stream)).toEqual({ seen, answers: ["202 - ", "202 - "] });
});

test.each<[string, number, (response: ServerResponse) => void]>([
  ["is refused", 401, (response) => response.writeHead(401).end()],
  ["is lost", 502, (response) => response.destroy()],
  ["gets half an answer", 502, (response) => response.write("[", () => response.destroy())],
  ["gets too few answers", 502, (response) => response.end('[{"status":202}]')],
])("if a batch %s, each call gets %i and none is repeated", async (_, status, answerBatch) => {
  const { answers, seen } = await behindOneCall(answerBatch);
  expect(answers.map((answer) => Number.parseInt(answer, 10))).toEqual([status, status]);
  expect(seen).toHaveLength(3);
});

test("the calls of a batch that workerd has not read are sent again", async () => {
  expect(await behindOneCall((response) => response.socket.resetAndDestroy())).toEqual({
    seen: ["s a", "s b", "s x", "s é", "s,s 1\nb2\né"],
    answers: ["202 - ", "202 - "],
  });
});

test("the calls of a batch that finds no memory are sent alone", async () => {
  expect(await behindOneCall((response) => response.writeHead(429).end())).toEqual({
    seen: ["s a", "s b", "s x", "s é", "s,s 1\nb2\né"],
    answers: ["202 - ", "202 - "],
  });
});

test("no batch is so long that it would queue with the large requests", async () => {
  const lengths: number[] = [];
  const calls: Promise<string>[] = [];
  let areQueued = false;
  const port = await doorBefore(async (request, response) => {
    lengths.push((await bodyOf(request)).length);
    await vi.waitUntil(() => areQueued, { timeout: 30_000, interval: 5 });
    const streams = String(request.headers["mesos-stream-id"]).split(",");
    if (streams.length === 1) response.writeHead(202).end();
    else response.end(JSON.stringify(streams.map(() => ({ status: 202 }))));
  });
  while (calls.length < 10) {
    const read = nextRead(port);
    calls.push(call(port, "x".repeat(16_000)));
    await read;
  }
  areQueued = true;
  expect(await Promise.all(calls)).toEqual(calls.map(() => "202 - "));
  expect(Math.max(...lengths)).toBeLessThanOrEqual(SMALL_BYTES);
  expect(lengths).toHaveLength(3);
});

test("a call arrives although its client has gone before workerd accepts it", async () => {
  const later = await unusedPort();
  const port = await doorTo(later, { unavailableWaitMs: 60_000 });
  const read = nextRead(port);
  const client = createConnection(port, "127.0.0.1");
  client.write(
    "POST /api/v1/scheduler HTTP/1.1\r\nHost: h\r\nMesos-Stream-Id: s\r\nContent-Length: 8\r\n\r\nTEARDOWN",
  );
  await read;
  await once(client.resetAndDestroy(), "close");
  // By this response, the local proxy has seen the reset.
  await fetch(`http://127.0.0.1:${port}`, { method: "POST", body: "x".repeat(200_000) });
  const bodies: string[] = [];
  const workerd = standIn(async (request, response) => {
    bodies.push(await bodyOf(request));
    response.writeHead(202).end();
  });
  await listen(workerd, later);
  await expect.poll(() => bodies).toEqual(["TEARDOWN"]);
});

test("a long chunked call is forwarded before its end, and ends with its client", async () => {
  let forwarded: IncomingMessage | undefined;
  const port = await doorBefore((request) => {
    forwarded = request.resume();
  });
  const client = createConnection(port, "127.0.0.1");
  client.write(
    "POST /api/v1/scheduler HTTP/1.1\r\nHost: h\r\nMesos-Stream-Id: s\r\nTransfer-Encoding: chunked\r\n\r\n",
  );
  client.write(`5000\r\n${"x".repeat(0x5000)}\r\n`);
  await vi.waitUntil(() => forwarded, { timeout: 30_000, interval: 5 });
  client.resetAndDestroy();
  await expect.poll(() => forwarded.destroyed).toBe(true);
});

test("a call whose connection is reset unread is sent again", async () => {
  let resets = 1;
  const port = await doorBefore((request, response) => {
    if (resets-- > 0) request.socket.resetAndDestroy();
    else response.writeHead(202).end();
  });
  expect(await call(port, "a")).toBe("202 - ");
});

test.each([
  ["whole", "TEARDOWN"],
  ["chunked", new Blob(["TEARDOWN"]).stream()],
])("a hang-up waits for the response to the stream's last call, sent %s", async (_, teardown) => {
  const seen = [];
  let held: ServerResponse | undefined;
  const server = standIn(async (request, response) => {
    const body = await bodyOf(request);
    if (body === "SUBSCRIBE") return response.writeHead(200, { "Mesos-Stream-Id": "s" }).write("1");
    if (request.url !== "/health") seen.push(body || "hang-up");
    if (body === "TEARDOWN") held = response;
    else response.writeHead(202).end();
  });
  const upstream = createUpstream();
  upstream.moveTo(await listen(server), "key");
  const port = await doorTo(0, { upstream });
  const url = `http://127.0.0.1:${port}`;
  const stream = await fetch(`${url}/api/v1/scheduler`, { method: "POST", body: "SUBSCRIBE" });
  const last = call(port, teardown);
  await vi.waitUntil(() => held);
  await stream.body.cancel();
  // A hang-up that left at once would arrive within these.
  for (let round = 0; round < 5; round++) await fetch(`${url}/health`);
  expect(seen).toEqual(["TEARDOWN"]);
  held.writeHead(202).end();
  await last;
  await expect.poll(() => seen).toEqual(["TEARDOWN", "hang-up"]);
  upstream.close();
});

test("calls get 503 while workerd stays away", async () => {
  const port = await doorTo(await unusedPort(), { unavailableWaitMs: 30 });
  for (const answer of await Promise.all(["a", "b", "c"].map((body) => call(port, body))))
    expect(answer).toMatch(/^503 1 /);
});
