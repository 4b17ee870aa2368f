import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type RequestListener } from "node:http";
import { createServer as createTcpServer } from "node:net";
import { buffer, json, text } from "node:stream/consumers";
import { setImmediate } from "node:timers/promises";
import { describe, expect, test } from "vitest";
import { WebSocket, WebSocketServer } from "ws";
import { requestHeaders } from "../../../agent/router/headers.ts";
import { echoes, HOST, listen, routeTo, says, startRouter } from "./scene.ts";

const showsHeaders: RequestListener = ({ headers }, response) =>
  response.end(JSON.stringify(headers));
const at = (host: string, path = "/") => ({ headers: { host }, path });

describe("routes", () => {
  test("a request goes to its host's service, by the longest path, in turn", async () => {
    const [a = 0, b = 0, api = 0] = await Promise.all(
      ["a", "b", "api"].map((name) => listen(createServer(says(name)))),
    );
    const { ask, publish } = await startRouter();
    publish({ ports: [a, b] }, { id: "/api", hosts: [`${HOST}/api/`], ports: [api] });
    const answers = [await ask(), await ask(), await ask(), await ask()];
    expect(answers.sort()).toEqual(["200 a", "200 a", "200 b", "200 b"]);
    expect(await ask(at("SHOP.example.com.:8080", "/api/x?up=/../"))).toBe("200 api");
    publish({ ports: [b] });
    expect(await ask(at(HOST, "/api/x"))).toBe("200 b");
  });

  test("a service without hosts is not served, and no page names a service", async () => {
    const { ask, publish } = await startRouter({ emptyWaitMs: 0 });
    expect(await ask()).toMatch(/^503 .*not received its routes/s);
    const port = await listen(createServer(says("private")));
    publish({ id: "/secret", hosts: [], ports: [port] }, { id: "/secret-too", ports: [] });
    const pages = await Promise.all(
      ["secret.localhost", "secret", "127.0.0.1", HOST].map((host) => ask(at(host))),
    );
    expect(pages.map((page) => page.slice(0, 3))).toEqual(["404", "404", "404", "503"]);
    expect(pages.join()).not.toMatch(/secret|127|example/);
  });

  test("local names serve this machine, but not what a tunnel on it passes on", async () => {
    const { ask, publish } = await startRouter({}, { hasLocalNames: true });
    publish({ id: "/shop/web", hosts: [], ports: [await listen(createServer(says("web")))] });
    const host = "web.shop.localhost:5080";
    expect(await ask(at(host))).toBe("200 web");
    expect(await ask(at("web.localhost"))).toMatch(/^404/);
    for (const name of ["x-forwarded-for", "forwarded", "cf-connecting-ip"])
      expect(await ask({ headers: { host, [name]: "192.0.2.1" } })).toMatch(/^404/);
  });

  test.each([
    ["web.shop.localhost", "other", "owner"],
    ["*.shop.localhost", "*", "owner"],
    ["web.shop.localhost", "*", "taker"],
  ])("a local URL that is listed as %s in the role %s leads to the %s", async (host, role, who) => {
    const { ask, publish } = await startRouter({}, { hasLocalNames: true });
    publish(
      { id: "/taker", role, hosts: [host], ports: [await listen(createServer(says("taker")))] },
      { id: "/shop/web", hosts: [], ports: [await listen(createServer(says("owner")))] },
    );
    expect(await ask(at("web.shop.localhost"))).toBe(`200 ${who}`);
  });

  test("a path cannot climb out of the prefix that is published", async () => {
    const { ask, publish } = await startRouter();
    publish({ hosts: [`${HOST}/pub`], ports: [await listen(createServer(says("in")))] });
    for (const path of ["/pub/../x", "/pub/%2E.", "/pub%2f..%2fx", "/pub/..;/x", "/pub\\..\\x"])
      expect([path, await ask(at(HOST, path))]).toEqual([path, expect.stringMatching(/^400/)]);
    expect(await ask(at(HOST, "/pub/a..b/..."))).toBe("200 in");
    expect(await ask(at(HOST, "/x"))).toMatch(/^404/);
  });
});

describe("headers", () => {
  test("hop-by-hop headers stop at the router, and loopback may name the client", async () => {
    const { send } = await routeTo([showsHeaders]);
    const headers = {
      connection: "close, X-Private, Host",
      "x-private": "1",
      "proxy-authorization": "Basic x",
      te: "trailers",
      authorization: "Bearer x",
      "x-forwarded-for": "192.0.2.1",
      x_forwarded_for: "192.0.2.2",
      "x-forwarded-proto": "https",
    };
    expect(await json(await send({ headers }))).toEqual({
      host: HOST,
      connection: "keep-alive",
      authorization: "Bearer x",
      "x-forwarded-for": "192.0.2.1, 127.0.0.1",
      via: "1.1 rimrock",
      "x-forwarded-host": HOST,
      "x-forwarded-proto": "https",
    });
  });

  test("another machine cannot name the client", () => {
    const forged = ["X-Forwarded-For", "X-Forwarded-Proto", "X-Forwarded-Host", "X-Forwarded-Port"];
    forged.push("Forwarded", "X-Real-IP", "CF-Connecting-IP");
    const headers = {
      host: HOST,
      ...Object.fromEntries(forged.map((n) => [n.toLowerCase(), "x"])),
    };
    const request = {
      method: "GET",
      httpVersion: "1.1",
      headers,
      rawHeaders: forged.flatMap((name) => [name, "x"]),
    };
    expect(requestHeaders(request as IncomingMessage, "192.0.2.9").join(" ")).toBe(
      `Host ${HOST} X-Forwarded-For 192.0.2.9 X-Forwarded-Host ${HOST} X-Forwarded-Proto http Via 1.1 rimrock`,
    );
  });

  test("a service neither sees nor sets the web UI's cookies", async () => {
    const session = "__Host-rimrock-session-default-5050=x";
    const { send } = await routeTo([
      ({ headers }, response) =>
        response.setHeader("Set-Cookie", ["a=1", session, "b=2"]).end(headers.cookie),
    ]);
    const response = await send({ headers: { cookie: `${session}; a=1; ${session}; b=2` } });
    expect(response.headers["set-cookie"]).toEqual(["a=1", "b=2"]);
    expect(await text(response)).toBe("a=1; b=2");
  });

  test.each([
    "Content-Length: 0\r\nNAME\r\n\r\n",
    "NAME\r\nTrailer: X\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nX: 1\r\n\r\n",
  ])("bytes beyond ASCII pass unchanged (%#)", async (rest) => {
    const line = "Content-Disposition: attachment; filename=é";
    const upstream = createTcpServer((socket) =>
      socket.once("data", () => socket.end(`HTTP/1.1 200 OK\r\n${rest.replace("NAME", line)}`)),
    );
    const { connect, publish } = await startRouter();
    publish({ ports: [await listen(upstream)] });
    const visitor = await connect();
    visitor.send(`GET / HTTP/1.1\r\nHost: ${HOST}\r\nConnection: close\r\n\r\n`);
    expect(String(await visitor.readToEnd())).toContain(line);
  });
});

describe("bodies", () => {
  test.each(["POST", "GET", "DELETE"])("a chunked %s streams both ways", async (method) => {
    const { open } = await routeTo([echoes]);
    const request = open({ method, headers: { "transfer-encoding": "chunked" } });
    request.write("one");
    const [response] = await once(request, "response");
    expect(String(await once(response, "data"))).toBe("one");
    request.end("two");
    expect(await text(response)).toBe("two");
  });

  test("a body of tiny chunks arrives in order, and waits in few pieces", async () => {
    let pieces = 0;
    const { connect } = await routeTo([
      (it, response) => it.on("data", () => pieces++).pipe(response),
    ]);
    const body = randomBytes(2_500).toString("hex");
    const visitor = await connect();
    const head = `POST / HTTP/1.1\r\nHost: ${HOST}\r\nTransfer-Encoding: chunked\r\n\r\n`;
    visitor.send(`${head}${body.replace(/./g, "1\r\n$&\r\n")}0\r\n\r\n`);
    await visitor.readHead();
    let echoed = "";
    while (echoed.length < body.length) echoed += await visitor.readChunk();
    expect([echoed, pieces < 100]).toEqual([body, true]);
  });

  test("an upload to an instance that pauses arrives whole", async () => {
    const { send } = await routeTo([
      async (request, response) => {
        const hash = createHash("sha1");
        for await (const piece of request) await setImmediate(hash.update(piece));
        response.end(hash.digest("hex"));
      },
    ]);
    const body = randomBytes(16 << 20);
    const response = await send({ method: "PUT" }, body);
    expect(await text(response)).toBe(createHash("sha1").update(body).digest("hex"));
  });

  test("a visitor that does not read holds the instance back, and then gets all", async () => {
    const piece = randomBytes(1 << 20);
    const sent = createHash("sha1");
    let pieces = 0;
    let isHeld = false;
    const { send } = await routeTo([
      async (_, response) => {
        for (; !isHeld && pieces < 200; pieces++) {
          sent.update(piece);
          if (response.write(piece)) continue;
          const timer = setTimeout(() => (isHeld = true), 100);
          await once(response, "drain");
          clearTimeout(timer);
        }
        response.end();
      },
    ]);
    const response = await send();
    await expect.poll(() => isHeld || pieces === 200).toBe(true);
    expect(pieces).toBeLessThan(100);
    const received = createHash("sha1").update(await buffer(response));
    expect(received.digest("hex")).toBe(sent.digest("hex"));
  });

  test("an event stream starts before its first event, and ends when the visitor leaves", async () => {
    let closed: Promise<unknown> | undefined;
    const { send } = await routeTo([
      (_, response) => {
        closed = once(response, "close");
        response.writeHead(200, { "Content-Type": "text/event-stream" }).flushHeaders();
      },
    ]);
    const response = await send();
    expect(response.headers["content-type"]).toBe("text/event-stream");
    response.destroy();
    await closed;
  });

  test("a response that breaks off does not look whole", async () => {
    const { send } = await routeTo([(_, it) => it.write("half", () => it.destroy())]);
    await expect(send().then(text)).rejects.toThrow(/aborted|hang up/);
  });

  test("the instance decides about Expect: 100-continue", async () => {
    const upstream = createServer().on("checkContinue", (request, response) => {
      if (request.url === "/no") return void response.writeHead(413).end();
      response.writeContinue();
      request.pipe(response);
    });
    const { connect, publish } = await startRouter();
    publish({ ports: [await listen(upstream)] });
    const rest = `HTTP/1.1\r\nHost: ${HOST}\r\nContent-Length: 2\r\nExpect: 100-continue\r\n\r\n`;
    const [refused, accepted] = [await connect(), await connect()];
    refused.send(`PUT /no ${rest}`);
    expect((await refused.readHead()).status).toBe(413);
    accepted.send(`PUT /yes ${rest}`);
    expect((await accepted.readHead()).status).toBe(100);
    accepted.send("hi");
    expect((await accepted.readHead()).status).toBe(200);
    expect(String(await accepted.readChunk())).toBe("hi");
  });

  test("a request that offers HTTP/2 is served as HTTP/1.1, with its body", async () => {
    const { ask } = await routeTo([
      (it, response) => it.pipe(response).write(`${it.headers.upgrade} `),
    ]);
    const headers = { connection: "Upgrade, HTTP2-Settings", upgrade: "h2c", "http2-settings": "" };
    expect(await ask({ method: "POST", headers }, "body")).toBe("200 undefined body");
    expect(await ask({ headers })).toBe("200 undefined ");
  });
});

describe("WebSockets", () => {
  async function start() {
    const upstream = createServer();
    new WebSocketServer({ server: upstream, path: "/ws" }).on("connection", (socket) => {
      socket.send("hello");
      socket.on("message", (data) =>
        String(data) === "bye" ? socket.close(4000) : socket.send(data),
      );
    });
    const router = await startRouter({ upstreamIdleMs: 1 });
    router.publish({ ports: [await listen(upstream)] });
    const open = (path: string, host = HOST) =>
      new WebSocket(`ws://127.0.0.1:${router.port}${path}`, { headers: { host } });
    return { ...router, open };
  }

  test("messages and the close code pass, also after the instance has left the table", async () => {
    const { open, publish, metric } = await start();
    const socket = open("/ws");
    expect(String((await once(socket, "message"))[0])).toBe("hello");
    publish();
    const large = randomBytes(2 << 20);
    socket.send(large);
    expect(large.equals((await once(socket, "message"))[0])).toBe(true);
    socket.send("bye");
    expect((await once(socket, "close"))[0]).toBe(4000);
    await expect.poll(() => metric("connections")).toBe(0);
    expect(metric("responses_1xx")).toBe(1);
  });

  test("a rejected handshake gets the instance's or the router's status", async () => {
    const { open, metric } = await start();
    await expect(once(open("/other"), "open")).rejects.toThrow("400");
    await expect(once(open("/ws", "other.example.com"), "open")).rejects.toThrow("404");
    await expect.poll(() => metric("connections")).toBe(0);
  });
});
