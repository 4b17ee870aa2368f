import { once } from "node:events";
import { createServer, type RequestListener, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { gzipSync } from "node:zlib";
import { afterEach, expect, test, vi } from "vitest";
import { outwardTransport } from "../../../agent/http-client/transport.ts";
import { MasterClient } from "../../../worker/sdk/master-client.ts";

let server: Server;
let connections = 0;
const never = new AbortController().signal;

afterEach(() => {
  vi.unstubAllGlobals();
  server.close().closeAllConnections();
});

async function clientOf(listener: RequestListener): Promise<MasterClient> {
  connections = 0;
  server = createServer(listener).on("connection", () => connections++);
  await once(server.listen(0, "127.0.0.1"), "listening");
  for (const name of ["fetch", "Request", "Response", "Headers"]) vi.stubGlobal(name, undefined);
  const master = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const access = { credentials: { token: "t" }, headers: { "X-Extra": "é" } };
  return new MasterClient({
    master,
    transport: outwardTransport(),
    callTimeoutMs: 60_000,
    ...access,
  });
}

test.each(["POST", "DELETE"])("a %s carries its body and headers without fetch", async (method) => {
  const client = await clientOf(async (request, response) => {
    response.end(JSON.stringify({ ...request.headers, body: await text(request) }));
  });
  expect(await (await client.follow("/", { method, body: "ü" }, never)).json()).toMatchObject({
    authorization: "Bearer t",
    "x-extra": "é",
    "content-length": "2",
    body: "ü",
  });
});

test("calls share a connection, whether their responses are read or canceled", async () => {
  const client = await clientOf(({ url }, response) => {
    if (url === "/gzip") response.setHeader("Content-Encoding", "gzip").end(gzipSync("body"));
    else response.end(url === "/empty" ? "" : "body");
  });
  for (const path of ["/empty", "/plain", "/gzip"]) {
    await (await client.follow(path, {}, never)).body?.cancel();
    const read = await (await client.follow(path, {}, never)).text();
    expect(read).toBe(path === "/empty" ? "" : "body");
  }
  expect(connections).toBe(1);
});

test.each(["abort", "cancel", "break"])("a stream ends at both sides after %s", async (how) => {
  let closed: Promise<unknown> | undefined;
  const client = await clientOf((_, response) => {
    closed = once(response, "close");
    response.write("half");
  });
  const caller = new AbortController();
  const reader = (await client.follow("/", {}, caller.signal)).body?.getReader();
  expect((await reader?.read())?.value).toEqual(new TextEncoder().encode("half"));
  const next = reader?.read().catch((error: Error) => error.message);
  if (how === "abort") caller.abort(new Error("enough"));
  else if (how === "cancel") await reader?.cancel();
  else server.closeAllConnections();
  expect(await next).toEqual({ abort: "enough", cancel: { done: true }, break: "aborted" }[how]);
  await closed;
});

test("a redirect to the leader is followed, and errors keep their messages", async () => {
  const client = await clientOf(({ url, socket }, response) => {
    if (url === "/x") response.writeHead(307, { Location: "/c/blue/x" }).end();
    else if (url === "/c/blue/x") response.writeHead(400).end("wrong");
    else socket.destroy();
  });
  await expect(client.follow("/x", {}, never)).rejects.toThrow("wrong");
  await expect(client.follow("/y", {}, never)).rejects.toThrow(/no response from.*ECONNRESET/);
});
