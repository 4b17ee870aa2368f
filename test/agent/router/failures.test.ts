import { once } from "node:events";
import { createServer, type RequestListener, type ServerResponse } from "node:http";
import { createServer as createTcpServer } from "node:net";
import { text } from "node:stream/consumers";
import { Worker } from "node:worker_threads";
import { describe, expect, onTestFinished, test } from "vitest";
import { limitsOfProcess } from "../../../agent/router/limits.ts";
import { RawConnection } from "../../e2e/raw-connection.ts";
import { unusedPort } from "../../support/unused-port.ts";
import { echoes, HOST, listen, routeTo, says, startRouter } from "./scene.ts";

const GET = `GET / HTTP/1.1\r\nHost: ${HOST}\r\n\r\n`;
const UPGRADE = GET.replace("\r\n\r\n", "\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n");

/** Reads each request and drops its connection, the first `times` times. */
function crashing(times: number) {
  const bodies: string[] = [];
  const listener: RequestListener = async (request, response) => {
    const body = await text(request);
    if (bodies.push(body) <= times) response.destroy();
    else response.end(body);
  };
  return { bodies, listener };
}

/** Responds only when the test does. */
function holding() {
  const held: ServerResponse[] = [];
  const listener: RequestListener = (_, response) => void held.push(response);
  return { held, listener };
}

describe("retries", () => {
  test("a POST moves on from an instance that refuses, which is then avoided", async () => {
    const { ask, publish, metric } = await startRouter({ avoidRefusedMs: 600_000 });
    publish({ ports: [await unusedPort(), await listen(createServer(echoes))] });
    const body = "x".repeat(200_000);
    for (let n = 0; n < 6; n++) expect(await ask({ method: "POST" }, body)).toBe(`200 ${body}`);
    expect(metric("retries")).toBe(1);
  });

  test("a POST moves on from a machine that does not answer", async () => {
    // The kernel ignores new connections to a frozen server once its backlog is full.
    const frozen = new Worker(
      `const server = require("net").createServer();
      server.listen({ host: "127.0.0.1", port: 0, backlog: 1 }, () => {
        require("worker_threads").parentPort.postMessage(server.address().port);
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
      });`,
      { eval: true },
    );
    onTestFinished(async () => void (await frozen.terminate()));
    const [port] = await once(frozen, "message");
    await Promise.all([RawConnection.open(port), RawConnection.open(port)]);
    const { ask, publish, metric } = await startRouter({ connectMs: 50, avoidSilentMs: 600_000 });
    publish({ ports: [port, await listen(createServer(echoes))] });
    for (let n = 0; n < 4; n++) expect(await ask({ method: "POST" }, "hi")).toBe("200 hi");
    expect(metric("retries")).toBe(1);
  });

  test("a request waits for an instance that does not listen yet", async () => {
    const { ask, publish, metric } = await startRouter({ refusedWaitMs: 600_000 });
    const port = await unusedPort();
    publish({ ports: [port] });
    const answer = ask({ method: "POST" }, "late");
    await expect.poll(() => metric("retries")).toBeGreaterThan(0);
    await listen(createServer(echoes), port);
    expect(await answer).toBe("200 late");
  });

  test("a request waits for the table, and for the first instance", async () => {
    const { ask, publish, metric } = await startRouter({ emptyWaitMs: 600_000 });
    const answer = ask();
    await expect.poll(() => metric("connections")).toBe(1);
    publish({ ports: [] });
    publish({ ports: [await listen(createServer(says("first")))] });
    expect(await answer).toBe("200 first");
  });

  test("a request moves on from an instance with an invalid port", async () => {
    const { ask, publish } = await startRouter();
    publish({ ports: [70_000, await listen(createServer(says("hi")))] });
    expect([await ask(), await ask()]).toEqual(["200 hi", "200 hi"]);
  });

  test("a service that keeps refusing gets 502", async () => {
    const { ask, publish } = await startRouter({ refusedWaitMs: 0 });
    publish({ ports: [await unusedPort()] });
    expect(await ask()).toMatch(/^502 .*does not accept connections/s);
  });

  test.each([
    { method: "PUT", length: 5, crashes: 2, status: "200", sent: 3 },
    { method: "PUT", length: 5, crashes: 9, status: "502", sent: 3 },
    { method: "PUT", length: 70_000, crashes: 1, status: "502", sent: 1 },
    { method: "POST", length: 5, crashes: 1, status: "502", sent: 1 },
  ])("a $method of $length bytes is sent $sent times for $crashes crashes", async (each) => {
    const { bodies, listener } = crashing(each.crashes);
    const { ask } = await routeTo([listener, listener, listener, listener]);
    const body = "x".repeat(each.length);
    expect((await ask({ method: each.method }, body)).slice(0, 3)).toBe(each.status);
    expect(bodies).toEqual(Array(each.sent).fill(body));
  });

  test("connections are reused, and a GET survives any number of stale ones", async () => {
    const { held, listener } = holding();
    const seen = new Set<unknown>();
    let stale = 0;
    const { ask } = await routeTo(
      [
        (request, response) => {
          if (request.url === "/warm") {
            seen.add(request.socket);
            listener(request, response);
          } else if (seen.has(request.socket) && ++stale) response.destroy();
          else response.end("fresh");
        },
      ],
      { upstreamIdleMs: 600_000 },
    );
    const warming = Array.from({ length: 5 }, () => ask({ path: "/warm" }));
    await expect.poll(() => held.length).toBe(5);
    for (const response of held) response.end();
    await Promise.all(warming);
    expect([await ask(), stale]).toEqual(["200 fresh", 1]);
  });

  test("the router closes an idle connection before the instance would", async () => {
    const upstream = createServer({ keepAliveTimeout: 0 }, says("hi"));
    const { ask, publish } = await startRouter({ upstreamIdleMs: 10 });
    publish({ ports: [await listen(upstream)] });
    const closed = once(upstream, "connection").then(([socket]) => once(socket, "close"));
    expect(await ask()).toBe("200 hi");
    await closed;
  });

  test.each([
    "-ERR unknown command\r\n",
    "HTTP/1.1 099 Low\r\nContent-Length: 0\r\n\r\n",
    "HTTP/1.1 200 O\x01K\r\nContent-Length: 0\r\n\r\n",
    "HTTP/1.1 101 Unasked\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n",
    `HTTP/1.1 200 OK\r\nX: ${"x".repeat(40_000)}\r\n\r\n`,
  ])("an invalid response gets 502 (%#)", async (bytes) => {
    const upstream = createTcpServer((socket) => socket.once("data", () => socket.write(bytes)));
    const { ask, publish } = await startRouter();
    publish({ ports: [await listen(upstream)] });
    expect(await ask()).toMatch(/^502 .*valid HTTP/s);
  });
});

describe("limits", () => {
  test.each([
    [400, `GET / HTTP/1.1\r\nHost: ${HOST}\r\nHost: other\r\n\r\n`],
    [400, "GET / HTTP/1.0\r\n\r\n"],
    [404, `GET http://other/ HTTP/1.1\r\nHost: ${HOST}\r\n\r\n`],
    [400, GET.replace("\r\n\r\n", "\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n")],
    [431, GET.replace("\r\n\r\n", `\r\nX: ${"x".repeat(33_000)}\r\n\r\n`)],
    [431, GET.replace("\r\n\r\n", `${"\r\nX: x".repeat(200)}\r\n\r\n`)],
    [408, "GET / HTTP/1.1\r\n"],
  ])("a bad request gets %i (%#)", async (status, bytes) => {
    const { connect } = await routeTo([says("hi")], status === 408 ? { headersMs: 20 } : {});
    const visitor = await connect();
    visitor.send(bytes);
    expect((await visitor.readHead()).status).toBe(status);
  });

  // Node accepts these, and an instance could take the body for another request.
  test.each([
    "Transfer-Encoding:\r\nContent-Length: 5",
    "Transfer-Encoding: chunked\r\nTransfer-Encoding:",
    "Transfer-Encoding: x, chunked",
  ])("a body with %j reaches no instance", async (framing) => {
    const { connect, publish } = await startRouter();
    const upstream = createTcpServer((socket) =>
      socket.once("data", () => socket.end("HTTP/1.1 204 Passed\r\n\r\n")),
    );
    publish({ ports: [await listen(upstream)] });
    const visitor = await connect();
    visitor.send(`POST / HTTP/1.1\r\nHost: ${HOST}\r\n${framing}\r\n\r\n0\r\n\r\n`);
    expect((await visitor.readHead()).status).toBe(400);
    await visitor.readToEnd();
  });

  test("CONNECT opens no tunnel", async () => {
    const visitor = await (await routeTo([says("hi")])).connect();
    visitor.send(`CONNECT ${HOST}:80 HTTP/1.1\r\nHost: ${HOST}\r\n\r\n`);
    expect(String(await visitor.readToEnd())).toBe("");
  });

  test("idle connections make room, and busy ones do not", async () => {
    const { held, listener } = holding();
    const { ask, connect, metric } = await routeTo([listener], {
      connections: 2,
      turnAwayMs: 600_000,
    });
    const idle = [await connect(), await connect()];
    const answers = [ask(), ask()];
    await Promise.all(idle.map((connection) => connection.readToEnd()));
    await expect.poll(() => held.length).toBe(2);
    expect(await ask({ method: "POST" }, "body")).toMatch(/^503 .*too many/s);
    for (const response of held) response.end("done");
    expect(await Promise.all(answers)).toEqual(["200 done", "200 done"]);
    expect(metric("connections_dropped")).toBe(3);
  });

  test("visitors get at most half of the file descriptors", () => {
    expect(limitsOfProcess("Max open files  1024  1024  files").connections).toBe(170);
    expect(limitsOfProcess("Max open files  65536  65536  files").connections).toBe(4_096);
  });

  test("pipelined requests go one at a time, and too many end their connection", async () => {
    const ports = new Set<unknown>();
    const { connect } = await routeTo(
      [(it, response) => response.end(`${ports.add(it.socket).size}`)],
      {
        pipelined: 4,
        upstreamIdleMs: 600_000,
      },
    );
    for (const flood of [GET.repeat(50), GET + UPGRADE]) {
      const visitor = await connect();
      visitor.send(flood);
      expect(String(await visitor.readToEnd())).toBe("");
    }
    const visitor = await connect();
    visitor.send(GET.repeat(5));
    for (let n = 0; n < 5; n++) {
      expect((await visitor.readHead()).status).toBe(200);
      expect(String(await visitor.readBytes(1))).toBe("1");
    }
  });

  test.each([GET, UPGRADE])(
    "a stalled or abandoned request frees both sides (%#)",
    async (bytes) => {
      for (const stalledMs of [200, 600_000]) {
        const upstream = createTcpServer((socket) => socket.resume());
        const { connect, publish, metric } = await startRouter({ stalledMs });
        publish({ ports: [await listen(upstream)] });
        const visitor = await connect();
        visitor.send(bytes);
        const [socket] = await once(upstream, "connection");
        if (stalledMs > 200) visitor.close();
        await new Promise((resolve) => socket.once("close", resolve));
        expect(metric("connections")).toBe(0);
      }
    },
  );
});

describe("closing", () => {
  test("an open request finishes, and new connections are refused", async () => {
    const { held, listener } = holding();
    const { ask, server } = await routeTo([listener], { closeMs: 600_000 });
    const answer = ask();
    await expect.poll(() => held.length).toBe(1);
    const closed = server.close();
    await expect(ask()).rejects.toThrow("ECONNREFUSED");
    held[0]?.end("done");
    expect(await answer).toBe("200 done");
    await closed;
  });

  test("a stream that never ends is cut", async () => {
    const { send, server } = await routeTo([(_, it) => it.write("event")], { closeMs: 10 });
    const body = text(await send()).catch(String);
    await server.close();
    expect(await body).toMatch(/aborted/);
  });
});
