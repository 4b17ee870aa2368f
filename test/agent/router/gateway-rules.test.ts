/** What the router does beyond the table in test/frameworks/reach/http-table.ts. */
import { once } from "node:events";
import { createServer, type IncomingMessage, request } from "node:http";
import { BlockList, createServer as createTcpServer, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { readTrust } from "../../../agent/host/http/trusted-proxies.ts";
import { requestHeaders } from "../../../agent/router/headers.ts";
import { HOST, listen, routeTo, startRouter } from "./scene.ts";

const OK = "HTTP/1.1 200 OK\r\n";
const BODY = "Content-Length: 2\r\n\r\nok";
const CHUNKS = "Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n";

async function routeToRaw(onData: (socket: Socket) => unknown) {
  const sockets: Socket[] = [];
  const router = await startRouter({ upstreamIdleMs: 600_000 });
  const server = createTcpServer({ noDelay: true }, (it) =>
    sockets.push(it.on("data", () => onData(it))),
  );
  router.publish({ ports: [await listen(server)] });
  return { ...router, sockets };
}

test.each([
  [OK + BODY, 1],
  [OK + CHUNKS, 1],
  [`${OK}Connection: X, Close\r\n${BODY}`, 2],
  [`HTTP/1.0 200 OK\r\n${BODY}`, 2],
  [`HTTP/1.0 200 OK\r\nConnection: Keep-Alive\r\n${BODY}`, 1],
  [`HTTP/1.1 103 Early Hints\r\n\r\n${OK}${BODY}`, 1],
  ["HTTP/1.1 204 No Content\r\nContent-Length: 0\r\n\r\n", 1],
  ["HTTP/1.1 204 No Content\r\nContent-Length: 2\r\n\r\n", 2],
  [`${OK}Content-Length: 2\r\n${BODY}`, 2],
  [`${OK}Content-Length: 2\r\n${CHUNKS}`, 2],
  [`${OK}X: a\r\n Content-Length: 9\r\n${BODY}`, 2],
  [`HTTP/1.0 200 OK\r\nConnection: keep-alive\r\n${CHUNKS}`, 2],
  [`${OK + BODY}more`, 2],
  [`HTTP/1.0 100 Continue\r\nConnection: close\r\n\r\n${OK}${BODY}`, 2],
  [`${OK}X: a\0b\r\n${BODY}`, 2],
  [`${OK}X: a\rContent-Length: 1\r\n${BODY}`, 2],
  [OK + BODY + OK + BODY, 2],
])("two requests that get %j use %i connections", async (bytes, count) => {
  const { ask, sockets } = await routeToRaw((socket) => socket.write(bytes));
  for (let n = 0; n < 2; n++) expect(await ask({ method: "POST" })).toMatch(/^200 ok$|^204 $/);
  expect(sockets).toHaveLength(count);
});

test("a connection whose request was answered before its end is not reused", async () => {
  const { ask, connect, sockets } = await routeToRaw((socket) => socket.write(OK + BODY));
  const visitor = await connect();
  visitor.send(`POST / HTTP/1.1\r\nHost: ${HOST}\r\nContent-Length: 9\r\n\r\n`);
  await visitor.readHead();
  expect([await ask(), sockets.length]).toEqual(["200 ok", 2]);
});

test("a connection that a long response has paused serves the next request", async () => {
  const body = "é".repeat(500_000);
  const { ask, sockets } = await routeToRaw((it) =>
    it.write(`${OK}Content-Length: 1000000\r\n\r\n${body}`),
  );
  for (let n = 0; n < 3; n++) expect(await ask()).toBe(`200 ${body}`);
  expect(sockets).toHaveLength(1);
});

test("bytes that no request asked for close an idle connection", async () => {
  const { ask, sockets } = await routeToRaw((socket) => socket.write(OK + BODY));
  await ask();
  sockets[0]?.write(OK + BODY);
  await expect.poll(() => sockets[0]?.closed).toBe(true);
});

test.each([
  ["sends stray bytes", (it?: Socket) => it?.write(`HTTP/1.1 201 Stray\r\n${BODY}`)],
  ["closes", (it?: Socket) => it?.destroy()],
])("a POST skips an idle connection that %s just as the POST arrives", async (_, spoil) => {
  const { ask, connect, sockets } = await routeToRaw((socket) => socket.write(OK + BODY));
  const visitor = await connect();
  await ask();
  await setImmediate();
  visitor.send(`POST / HTTP/1.1\r\nHost: ${HOST}\r\n${BODY}`);
  spoil(sockets[0]);
  expect([(await visitor.readHead()).status, sockets.length]).toEqual([200, 2]);
});

test("a response that breaks off resets an HTTP/1.0 client's connection", async () => {
  const { connect, sockets } = await routeToRaw((it) => it.write(OK + CHUNKS.slice(0, -5)));
  const visitor = await connect();
  visitor.send(`GET / HTTP/1.0\r\nHost: ${HOST}\r\n\r\n`);
  await visitor.readHead();
  await visitor.readBytes(2);
  sockets[0]?.end();
  await expect(once(visitor.socket, "close")).rejects.toThrow("ECONNRESET");
});

test.each([
  ["later", (socket: Socket) => socket.resetAndDestroy()],
  ["with the last bytes", (socket: Socket) => socket.write("more") && socket.resetAndDestroy()],
])("a response without a length breaks off if a reset arrives %s", async (_, reset) => {
  const { send, sockets } = await routeToRaw((it) => it.write(`${OK}\r\nsome`));
  const response = await send();
  sockets.forEach(reset);
  await expect(text(response)).rejects.toThrow("aborted");
});

test("a response without a length is complete if the reset follows an orderly close", async () => {
  const { connect } = await routeToRaw((socket) => {
    // As with Python's http.server, when a handler leaves the request's body unread.
    socket.pause().end(`${OK}\r\nwhole`, () => socket.destroy());
  });
  const visitor = await connect();
  const body = Buffer.alloc(8 << 20);
  visitor.send(`POST / HTTP/1.1\r\nHost: ${HOST}\r\nContent-Length: ${body.length}\r\n\r\n`);
  await new Promise((resolve) => visitor.socket.write(body, resolve));
  await visitor.readHead();
  expect(`${await visitor.readBytes(15)}`).toBe("5\r\nwhole\r\n0\r\n\r\n");
});

test("a rejection without a length survives the reset that an unread body causes", async () => {
  const { ask } = await routeToRaw((socket) => {
    socket.write("HTTP/1.0 403 Forbidden\r\n\r\nno");
    socket.resetAndDestroy();
  });
  expect(await ask({ method: "POST" }, "unread")).toBe("403 no");
});

test("a head that arrives byte by byte is repaired, and the body is not", async () => {
  const { send } = await routeToRaw(async (socket) => {
    for (const byte of `HTTP/1.1 102\n\n${OK}X : a\r\n\tb\n\nc :\n d`)
      await setImmediate(socket.write(byte));
    socket.end();
  });
  const response = await send();
  expect([response.headers.x, await text(response)]).toEqual(["a b", "c :\n d"]);
});

test("an HTTP/1.0 client gets no interim response", async () => {
  const { connect } = await routeToRaw((it) =>
    it.write(`HTTP/1.1 100 Continue\r\n\r\n${OK}${BODY}`),
  );
  const visitor = await connect();
  visitor.send(`GET / HTTP/1.0\r\nHost: ${HOST}\r\nExpect: 100-continue\r\n\r\n`);
  expect((await visitor.readHead()).status).toBe(200);
});

test.each(["keep-alive", "close"])(
  "an early response reaches a %s client that sends its whole body first",
  async (mode) => {
    const { connect, metric } = await routeToRaw((socket) => {
      socket.write(`HTTP/1.1 413 Too Large\r\n${BODY}`);
      socket.resetAndDestroy();
    });
    const body = Buffer.alloc(8 << 20);
    for (let n = 0; n < 5; n++) {
      const visitor = await connect();
      visitor.send(
        `PUT / HTTP/1.1\r\nHost: ${HOST}\r\nConnection: ${mode}\r\nContent-Length: ${body.length}\r\n\r\n`,
      );
      expect(await new Promise((resolve) => visitor.socket.write(body, resolve))).toBeFalsy();
      expect((await visitor.readHead()).status).toBe(413);
    }
    expect(metric("retries")).toBe(0);
  },
);

test("a service that forwards to itself gets 508", async () => {
  const { ask, port, publish } = await startRouter();
  const server = createServer(({ headers }, response) =>
    request({ host: "127.0.0.1", port, headers }, (it) =>
      it.pipe(response.writeHead(it.statusCode ?? 0)),
    ).end(),
  );
  publish({ ports: [await listen(server)] });
  expect(await ask()).toMatch(/^508/);
});

test("/healthz at the router's address says whether it can serve", async () => {
  const { ask, publish, connect, server } = await startRouter({ closeMs: 600_000 });
  const health = (host: string) => ask({ path: "/healthz", headers: { host } });
  expect(await health("192.0.2.1:80")).toMatch(/^503/);
  const upstream = createServer(({ url }, response) => url === "/held" || response.end("own"));
  publish({ ports: [await listen(upstream)] });
  expect(await health("192.0.2.1:80")).toMatch(/^200/);
  expect(await health(HOST)).toBe("200 own");
  expect(await health("gone.example")).toMatch(/^404/);
  const [old, late] = [await connect(), await connect()];
  late.send("GET /healthz HTTP/1.0\r\n");
  old.send("OPTIONS /healthz HTTP/1.0\r\n\r\n");
  expect((await old.readHead()).status).toBe(200);
  const held = ask({ path: "/held" });
  const [, response] = await once(upstream, "request");
  const closed = server.close();
  late.send("\r\n");
  expect((await late.readHead()).status).toBe(503);
  response.end();
  await Promise.all([held, closed]);
});

test("Cloudflare may cache only a response that has cache headers", async () => {
  const { send } = await routeTo([
    ({ url }, it) =>
      it.writeHead(200, url === "/a.js" ? { "Cache-Control": "max-age=9" } : {}).end(),
  ]);
  const headers = { "cf-connecting-ip": "192.0.2.7" };
  const responses = [await send({ headers }), await send({ headers, path: "/a.js" }), await send()];
  expect(responses.map((it) => it.headers["cloudflare-cdn-cache-control"])).toEqual([
    "no-store",
    undefined,
    undefined,
  ]);
});

test("the client is the last address that no named proxy has, and headers that repeat it pass", () => {
  const addresses = new BlockList();
  addresses.addSubnet("10.0.0.0", 24);
  const headers = {
    "x-forwarded-for": "192.0.2.1, 192.0.2.7, 10.0.0.2",
    "cf-connecting-ip": "192.0.2.7",
    "x-real-ip": "192.0.2.1",
  };
  const request = {
    headers,
    rawHeaders: Object.entries(headers).flat(),
  } as unknown as IncomingMessage;
  expect(requestHeaders(request, "10.0.0.1", { addresses }).slice(2, 6)).toEqual([
    "cf-connecting-ip",
    "192.0.2.7",
    "X-Forwarded-For",
    "192.0.2.7, 10.0.0.1",
  ]);
});

test.each([
  ["lb.example", "", "must be an IP address"],
  ["0.0.0.0/0", "", "must be an IP address"],
  ["10.0.0.1,10.0.1.0/24", "X-Forwarded-A;", "must be a forwarding header"],
  ["", "Forwarded", "needs --trusted-proxy"],
])("the trusted proxy %j with the header %j is rejected", (proxy, header, why) => {
  expect(readTrust("--trusted", { proxies: [proxy], headers: [header] })).toMatchObject({
    error: expect.stringContaining(why),
  });
});
