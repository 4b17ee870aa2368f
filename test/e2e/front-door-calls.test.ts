/** The local proxy loses none of a framework's last calls. */
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createConnection } from "node:net";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { createUpstream } from "../../agent/proxy/upstream.ts";
import { bodyOf, closeDoors, doorBefore, doorTo, listen, standIn, unusedPort } from "./door.ts";

afterEach(closeDoors);

async function call(port: number, body: string | ReadableStream): Promise<string> {
  const headers = { "Content-Type": "application/json", "Mesos-Stream-Id": "s" };
  const url = `http://127.0.0.1:${port}/api/v1/scheduler`;
  const answer = await fetch(url, { method: "POST", headers, body, duplex: "half" });
  return `${answer.status} ${answer.headers.get("Retry-After") ?? "-"} ${await answer.text()}`;
}

/** Resolves when the server at `port` has read its next request. */
function nextRead(port: number): Promise<void> {
  return new Promise((resolve) => {
    const watch = (message: unknown): void => {
      const { request } = message as { request: IncomingMessage };
      if (request.socket.localPort === port) request.on("end", resolve);
    };
    subscribe("http.server.request.start", watch);
    onTestFinished(() => void unsubscribe("http.server.request.start", watch));
  });
}

test("concurrent calls reach workerd one by one, as on the platform", async () => {
  const bodies: string[] = [];
  const port = await doorBefore(async (request, response) => {
    bodies.push(await bodyOf(request));
    await vi.waitUntil(() => bodies.length === 3, { timeout: 30_000, interval: 5 });
    response.writeHead(202).end();
  });
  await Promise.all(["a", "b", "é"].map((body) => call(port, body)));
  expect(bodies.toSorted()).toEqual(["a", "b", "é"]);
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
