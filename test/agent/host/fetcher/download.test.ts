/** Downloads from servers that browsers and curl tolerate. */

import { readFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { createServer as createHttpServer } from "node:http";
import { type AddressInfo, createServer, type Server } from "node:net";
import { join } from "node:path";
import { afterAll, afterEach, expect, test } from "vitest";
import { download } from "../../../../agent/host/fetcher/download.ts";
import { FETCH_LIMITS } from "../../../../agent/host/fetcher/fetcher.ts";
import { planFetch } from "../../../../agent/host/fetcher/plan.ts";
import { Outward } from "../../../../agent/http-client/outward.ts";
import { cleanUp, temporaryDirectory } from "../agent-process.ts";

const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.close();
});
afterAll(() => cleanUp());

async function listening(server: Server): Promise<number> {
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  // `listen` on TCP gives an address with a port.
  return (server.address() as AddressInfo).port;
}

/** The file's text, or the error. */
async function downloaded(url: string): Promise<string> {
  const path = join(temporaryDirectory(), "file");
  const file = await open(path, "wx");
  const { signal } = new AbortController();
  const outward = new Outward({ keepAlive: false });
  const done = await download(new URL(url), file, { limits: FETCH_LIMITS, signal, outward });
  await file.close();
  return done.ok ? readFileSync(path, "utf8") : done.error;
}

const body = "Content-Length: 2\r\n\r\nok";
test.each<[string, string]>([
  ["a cookie of 20 KB", `HTTP/1.1 200 OK\r\nSet-Cookie: a=${"x".repeat(20_000)}\r\n${body}`],
  ["lines that end with a line feed alone", "HTTP/1.1 200 OK\nContent-Length: 2\n\nok"],
  [
    "two lengths",
    "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nContent-Length: 2\r\n\r\n2\r\nok\r\n0\r\n\r\n",
  ],
  ["a folded header", `HTTP/1.1 200 OK\r\nX-Note: one\r\n two\r\n${body}`],
  ["no length at all", "HTTP/1.0 200 OK\r\n\r\nok"],
])("an answer with %s is a file", async (_what, answer) => {
  const server = createServer((socket) => {
    socket.on("error", () => {});
    socket.once("data", () => socket.end(answer));
  });
  expect(await downloaded(`http://127.0.0.1:${await listening(server)}/f`)).toBe("ok");
});

test("name and password go along with a redirect to the same server, and to no other", async () => {
  const who = createHttpServer((request, response) => {
    response.end(request.headers.authorization ?? "nobody");
  });
  const elsewhere = `http://127.0.0.1:${await listening(who)}/f`;
  const server = createHttpServer((request, response) => {
    const { url, headers } = request;
    const location = url === "/away" ? elsewhere : `http://${headers.host}/there`;
    if (url === "/there") response.end(headers.authorization);
    else response.writeHead(302, { location }).end();
  });
  const at = `http://me:secret@127.0.0.1:${await listening(server)}`;
  expect(await downloaded(`${at}/here`)).toBe(`Basic ${btoa("me:secret")}`);
  expect(await downloaded(`${at}/away`)).toBe("nobody");
});

test("a blank before a URI is not part of it", () => {
  expect(planFetch({ value: " http://h/a" })).toMatchObject({
    value: { uri: "http://h/a", names: ["a"] },
  });
});
