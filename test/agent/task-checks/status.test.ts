/**
 * The status that a check sees for responses that browsers and curl accept, and for invalid ones.
 */
import { createServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import { afterAll, afterEach, describe, expect, test } from "vitest";
import { checkHttp } from "../../../agent/task-checks/network.ts";
import { makeAuthority } from "../../support/authority.ts";
import { requirement } from "../../support/require.ts";
import { cleanUp, temporaryDirectory } from "../host/agent-process.ts";

const openssl = requirement("openssl");

const ended: (() => void)[] = [];
afterEach(() => {
  for (const end of ended.splice(0)) end();
});
afterAll(() => cleanUp());

async function listening(server: Server, sockets: Set<Socket>): Promise<number> {
  ended.push(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const address = server.address();
  return typeof address === "object" && address !== null ? address.port : 0;
}

/** The port of a server that answers every request with this text. */
async function saying(answer: (path: string, socket: Socket) => void): Promise<number> {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on("error", () => {});
    socket.once("data", (asked) => answer(asked.toString().split(" ")[1] ?? "", socket));
  });
  return await listening(server, sockets);
}

const never = new AbortController().signal;
const check = (port: number, { scheme = "http", path = "/" } = {}, signal = never) =>
  checkHttp({ type: "HTTP", scheme: scheme as "http", host: "127.0.0.1", port, path }, signal);

const body = "Content-Length: 2\r\n\r\nok";
test.each<[string, string, number]>([
  ["plain", `HTTP/1.1 200 OK\r\n${body}`, 200],
  ["with a cookie of 20 KB", `HTTP/1.1 200 OK\r\nSet-Cookie: a=${"x".repeat(2e4)}\r\n${body}`, 200],
  ["whose lines end with a line feed alone", "HTTP/1.1 200 OK\nContent-Length: 2\n\nok", 200],
  ["with two lengths", `HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n${body}`, 200],
  ["with a folded header", `HTTP/1.1 200 OK\r\nX-Note: one\r\n two\r\n${body}`, 200],
  ["with an invalid header", `HTTP/1.1 200 OK\r\nno colon, b\xe4d bytes\0\r\n${body}`, 200],
  ["of HTTP/1.0, without a header", "HTTP/1.0 200 OK\r\n\r\n", 200],
  ["without a reason, nor the end of its head", "HTTP/1.1 503\r\n", 503],
  ["that ends within its only line", "HTTP/1.0 200", 200],
  ["without a version", "HTTP 204 fine\r\n\r\n", 204],
  [
    "behind others that only announce it",
    `HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 201 Made\r\n${body}`,
    201,
  ],
  ["with an unrequested protocol switch", "HTTP/1.1 101 Switching Protocols\r\n\r\n", 101],
  ["that redirects to nowhere", "HTTP/1.1 302 Found\r\n\r\n", 302],
  ["that redirects to an empty place", "HTTP/1.1 302 Found\r\nLocation:\r\n\r\n", 302],
])("an answer %s has its status", async (_what, answer, code) => {
  const port = await saying((_path, socket) => socket.end(answer, "latin1"));
  expect(await check(port)).toEqual({ kind: "STATUS_CODE", code });
});

test("an answer that comes in pieces and never ends is not waited for", async () => {
  const port = await saying((_path, socket) => {
    socket.write("HTTP/1.1 2");
    setTimeout(() => socket.write("02 Accepted\r\nX: "), 20);
  });
  expect(await check(port)).toEqual({ kind: "STATUS_CODE", code: 202 });
});

test("a redirect is followed whatever its head looks like, 50 times as by curl", async () => {
  const port = await saying((path, socket) => {
    const left = Number(path.slice(1));
    const head = `HTTP/1.0 302 Found\nX: ${"x".repeat(70_000)}\nlocation:   /${left - 1}  \n\n`;
    socket.end(left === 0 ? "HTTP/1.0 200 OK\n\n" : head);
  });
  expect(await check(port, { path: "/50" })).toEqual({ kind: "STATUS_CODE", code: 200 });
  expect(await check(port, { path: "/51" })).toMatchObject({
    kind: "NONE",
    why: expect.stringMatching(/^more than 50 redirects/),
  });
});

describe("a check gets no status from", () => {
  test.each<[string, string, string]>([
    ["a connection that is closed", "", "connection closed without a response"],
    ["a page without a head", "<html>ok</html>\n", "the response is not HTTP"],
    ["another protocol", "SSH-2.0-OpenSSH_9.2\r\n", "the response is not HTTP"],
    ["an invalid status number", "HTTP/1.1 2000 OK\r\n\r\n", "the response is not HTTP"],
    [
      "an interim response alone",
      "HTTP/1.1 100 Continue\r\n\r\n",
      "connection closed without a response",
    ],
  ])("%s, and reports why", async (_what, answer, why) => {
    const port = await saying((_path, socket) => socket.end(answer));
    const at = `http://127.0.0.1:${port}`;
    expect(await check(port)).toEqual({ kind: "NONE", why: `${why} at ${at}` });
  });

  test("an endless line, which is read only up to a limit", async () => {
    const port = await saying((_path, socket) => {
      const more = (): void => void socket.write("x".repeat(65_536), (cause) => cause || more());
      more();
    });
    expect(await check(port)).toMatchObject({ why: expect.stringMatching(/not HTTP/) });
  });
});

test.skipIf(openssl.missing)(
  openssl.title("a server limited to TLS 1.0 is still checked"),
  async () => {
    const sockets = new Set<Socket>();
    const { key, cert } = makeAuthority(temporaryDirectory(), "old.example");
    const old = {
      minVersion: "TLSv1",
      maxVersion: "TLSv1",
      ciphers: "DEFAULT:@SECLEVEL=0",
    } as const;
    const server = createTlsServer({ key, cert, ...old }, (socket) => {
      sockets.add(socket);
      socket.once("data", () => socket.end("HTTP/1.1 200 OK\r\n\r\n"));
    });
    const port = await listening(server, sockets);
    expect(await check(port, { scheme: "https" })).toEqual({ kind: "STATUS_CODE", code: 200 });
  },
);
