import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer as createHttpServer, type RequestListener, type Server } from "node:http";
import { createServer as createHttpsServer } from "node:https";
import { type AddressInfo, createServer as createTcpServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { constants, createGzip } from "node:zlib";
import {
  afterAll,
  afterEach,
  beforeAll,
  beforeEach,
  expect,
  onTestFinished,
  test,
  vi,
} from "vitest";
import { WebSocketServer } from "ws";
import { createDialer } from "../../../agent/host/link/dialer.ts";
import { createPoster } from "../../../agent/host/link/poster.ts";
import { Outward } from "../../../agent/http-client/outward.ts";
import { outwardTransport } from "../../../agent/http-client/transport.ts";
import { MasterClient } from "../../../worker/sdk/master-client.ts";
import { type Authority, makeAuthority } from "../../support/authority.ts";
import { startProxy, type TestProxy } from "../../support/http-proxy.ts";
import { requirement } from "../../support/require.ts";

const openssl = requirement("openssl");

/** An unresolvable name, reachable only through the proxy. */
const HOST = "control-plane.invalid";
const folder = mkdtempSync(join(tmpdir(), "rimrock-outward-"));
let authority: Authority;
let proxy: TestProxy;
const servers: Server[] = [];

beforeAll(() => {
  if (!openssl.missing) authority = makeAuthority(folder, HOST);
});
afterAll(() => rmSync(folder, { recursive: true }));
beforeEach(async ({ skip }) => {
  proxy = await startProxy();
  skip(openssl.missing, openssl.title("certificates"));
  for (const name of ["HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "ALL_PROXY"]) {
    vi.stubEnv(name, "");
    vi.stubEnv(name.toLowerCase(), "");
  }
});
afterEach(async () => {
  vi.unstubAllEnvs();
  for (const server of servers.splice(0)) {
    server.closeAllConnections();
    server.close();
  }
  await proxy.close();
});

const echo: RequestListener = (request, response) => {
  request.pipe(response.writeHead(200, { "x-path": request.url ?? "" }));
};

async function serve(server: Server): Promise<number> {
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  // `listen` on TCP gives an address with a port.
  return (server.address() as AddressInfo).port;
}

const serveSecurely = (): Promise<number> =>
  serve(createHttpsServer({ key: authority.key, cert: authority.cert }, echo));
const postOptions = { timeoutMs: 5_000 };

test("the link goes through the proxy by CONNECT, and trusts the operator's own authority", async () => {
  vi.stubEnv("HTTPS_PROXY", proxy.url);
  const port = await serveSecurely();
  const outward = new Outward({ certificates: authority.ca, keepAlive: true });
  const poster = createPoster(new URL(`https://${HOST}:${port}/base`), outward);
  expect(await poster.post("/x", '{"a":1}', postOptions)).toEqual({ ok: true, value: '{"a":1}' });
  expect(await poster.post("/y", "{}", postOptions)).toEqual({ ok: true, value: "{}" });
  poster.close();
  expect(proxy.asked).toEqual([`CONNECT ${HOST}:${port}`]);
});

test("an unconfigured authority is not trusted, even through a proxy", async () => {
  vi.stubEnv("HTTPS_PROXY", proxy.url);
  const port = await serveSecurely();
  const outward = new Outward({ keepAlive: false });
  const poster = createPoster(new URL(`https://${HOST}:${port}`), outward);
  expect(await poster.post("/", "{}", postOptions)).toMatchObject({
    error: { code: "UNREACHABLE", errno: "UNABLE_TO_GET_ISSUER_CERT_LOCALLY" },
  });
  poster.close();
});

test("agent and command trust the system's authorities; a damaged one does no harm", async () => {
  vi.stubEnv("HTTPS_PROXY", proxy.url);
  const port = await serveSecurely();
  const url = `https://${HOST}:${port}`;
  const answer = (): Promise<Response> =>
    outwardTransport().send(new Request(url), AbortSignal.timeout(5_000));
  await expect(answer()).rejects.toThrow(/get local issuer certificate/);
  vi.stubEnv("SSL_CERT_FILE", authority.caFile);
  expect((await answer()).status).toBe(200);
  const broken = join(folder, "broken.pem");
  writeFileSync(broken, "-----BEGIN CERTIFICATE-----\nno!\n-----END CERTIFICATE-----\n");
  vi.stubEnv("SSL_CERT_FILE", broken);
  const outward = new Outward({ certificates: authority.ca, keepAlive: false });
  expect(await createPoster(new URL(url), outward).post("/", "{}", postOptions)).toMatchObject({
    ok: true,
  });
});

test("the authorities of NODE_EXTRA_CA_CERTS are trusted beside the given one", async () => {
  vi.stubEnv("HTTPS_PROXY", proxy.url);
  vi.stubEnv("NODE_EXTRA_CA_CERTS", authority.caFile);
  const other = mkdtempSync(join(folder, "other-"));
  const port = await serveSecurely();
  const certificates = makeAuthority(other, "elsewhere.invalid").ca;
  const outward = new Outward({ certificates, keepAlive: false });
  const poster = createPoster(new URL(`https://${HOST}:${port}`), outward);
  expect(await poster.post("/", "{}", postOptions)).toMatchObject({ ok: true });
  poster.close();
});

test("plain HTTP is handed to the proxy whole, with its name and password", async () => {
  const { host } = new URL(proxy.url);
  vi.stubEnv("HTTP_PROXY", `http://me:secret@${host}`);
  const port = await serve(createHttpServer(echo));
  const poster = createPoster(new URL(`http://${HOST}:${port}`), new Outward({ keepAlive: false }));
  expect(await poster.post("/x", "{}", postOptions)).toMatchObject({ ok: true });
  poster.close();
  expect(proxy.asked).toEqual([`POST http://${HOST}:${port}/x`]);
  expect(proxy.credentials).toEqual([`Basic ${btoa("me:secret")}`]);
});

test("an unreachable proxy is reported promptly", async () => {
  vi.stubEnv("HTTPS_PROXY", "http://127.0.0.1:9");
  const poster = createPoster(new URL(`https://${HOST}`), new Outward({ keepAlive: false }));
  expect(await poster.post("/", "{}", postOptions)).toMatchObject({
    error: { code: "UNREACHABLE", errno: "ECONNREFUSED" },
  });
});

test("a proxy without a scheme gets plain HTTP, however it is reached", async () => {
  vi.stubEnv("HTTPS_PROXY", new URL(proxy.url).host);
  const port = await serveSecurely();
  const outward = new Outward({ certificates: authority.ca, keepAlive: false });
  const poster = createPoster(new URL(`https://${HOST}:${port}`), outward);
  expect(await poster.post("/", "{}", postOptions)).toEqual({ ok: true, value: "{}" });
});

/** Starts a proxy with this connection handler, and returns its port. */
async function oddProxy(answer: (socket: Socket) => void): Promise<number> {
  const server = createTcpServer((socket) => {
    socket.on("error", () => {});
    socket.once("data", () => answer(socket));
  });
  onTestFinished(() => void server.close());
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  // `listen` on TCP gives an address with a port.
  return (server.address() as AddressInfo).port;
}

const established = "HTTP/1.1 200 Connection established\r\n\r\n";
test.each<[string, string, (socket: Socket) => void, RegExp]>([
  ["closes in its handshake", "https", (socket) => socket.end(), /ECONNRESET|disconnected/],
  ["breaks off in its handshake", "https", (socket) => socket.resetAndDestroy(), /ECONNRESET/],
  ["speaks no TLS", "https", (socket) => socket.end("HTTP/1.1 400 No\r\n\r\n"), /EPROTO/],
  ["closes without a word", "http", (socket) => socket.end(), /ECONNRESET|hang up/],
  [
    "breaks off what it let through",
    "http",
    (socket) => socket.write(established, () => setTimeout(() => socket.resetAndDestroy(), 50)),
    /ECONNRESET/,
  ],
  [
    "wants a password",
    "http",
    (socket) => socket.end("HTTP/1.1 407 Who are you?\r\nContent-Length: 0\r\n\r\n"),
    /the proxy responded with 407 Who are you\?/,
  ],
])("a proxy that %s fails only the request", async (_what, scheme, answer, errno) => {
  vi.stubEnv("ALL_PROXY", `${scheme}://127.0.0.1:${await oddProxy(answer)}`);
  const secure = createPoster(new URL(`https://${HOST}`), new Outward({ keepAlive: true }));
  const said = { ok: false, error: { code: "UNREACHABLE", errno: expect.stringMatching(errno) } };
  expect(await secure.post("/", "{}", postOptions)).toEqual(said);
  const plain = createPoster(new URL(`http://${HOST}`), new Outward({ keepAlive: true }));
  expect(await plain.post("/", "{}", postOptions)).toMatchObject({ ok: false });
});

test.each([
  ["socks5://me:secret@127.0.0.1:1080", "socks5://me:***@127.0.0.1:1080"],
  ["http://me:se#cret@127.0.0.1:1080", "http://***@127.0.0.1:1080"],
])("a non-HTTP proxy is reported by name, without its password", async (text, shown) => {
  vi.stubEnv("ALL_PROXY", text);
  for (const scheme of ["http", "https"]) {
    const outward = new Outward({ keepAlive: false });
    const poster = createPoster(new URL(`${scheme}://${HOST}`), outward);
    const errno = `the proxy '${shown}' is not a URL like http://HOST:PORT`;
    expect(await poster.post("/", "{}", postOptions)).toMatchObject({ error: { errno } });
  }
});

test("a password reaches the proxy intact, even with a bare '%'", async () => {
  const { host } = new URL(proxy.url);
  const port = await serve(createHttpServer(echo));
  for (const [written, scheme] of [
    ["100%", "http"],
    ["100%25", "https"],
  ]) {
    vi.stubEnv("ALL_PROXY", `http://me:${written}@${host}`);
    const outward = new Outward({ keepAlive: false });
    await createPoster(new URL(`${scheme}://${HOST}:${port}`), outward).post("/", "", postOptions);
  }
  expect(proxy.credentials).toEqual([`Basic ${btoa("me:100%")}`, `Basic ${btoa("me:100%")}`]);
});

test("an IPv6 address is sent in brackets", async () => {
  vi.stubEnv("HTTPS_PROXY", proxy.url);
  const port = await serveSecurely();
  const outward = new Outward({ certificates: authority.ca, keepAlive: false });
  const poster = createPoster(new URL(`https://[2001:db8::1]:${port}`), outward);
  expect(await poster.post("/", "{}", postOptions)).toMatchObject({
    error: { errno: "ERR_TLS_CERT_ALTNAME_INVALID" },
  });
  expect(proxy.asked).toEqual([`CONNECT [2001:db8::1]:${port}`]);
});

test("the command's transport goes the same way, bodies and statuses as they are", async () => {
  vi.stubEnv("HTTPS_PROXY", proxy.url);
  const port = await serveSecurely();
  const transport = outwardTransport(authority.ca);
  const body = "x".repeat(200_000);
  const request = new Request(`https://${HOST}:${port}/p?q=1`, { method: "POST", body });
  const answer = await transport.send(request, AbortSignal.timeout(5_000));
  expect(answer.status).toBe(200);
  expect(answer.headers.get("x-path")).toBe("/p?q=1");
  expect(await answer.text()).toBe(body);
  expect(proxy.asked).toEqual([`CONNECT ${HOST}:${port}`]);
});

test("the SDK's own requests use the proxy and the certificates too", async () => {
  vi.stubEnv("HTTPS_PROXY", proxy.url);
  const port = await serveSecurely();
  const master = `https://${HOST}:${port}`;
  const echo = (ca?: string): Promise<string> =>
    new MasterClient({ master, transport: outwardTransport(ca), callTimeoutMs: 60_000 }).exchange(
      "/p",
      { method: "POST", body: "hi" },
      (response) => response.text(),
    );
  expect(await echo(authority.ca)).toBe("hi");
  expect(proxy.asked).toEqual([`CONNECT ${HOST}:${port}`]);
  await expect(echo()).rejects.toThrow(/get local issuer certificate/);
});

test("the command's transport is ended by its signal, before and within an answer", async () => {
  vi.stubEnv("HTTP_PROXY", proxy.url);
  const port = await serve(
    createHttpServer((request, response) => {
      if (request.url === "/half") response.write("half");
    }),
  );
  const transport = outwardTransport();
  const before = new AbortController();
  const waiting = transport.send(new Request(`http://${HOST}:${port}/never`), before.signal);
  before.abort();
  await expect(waiting).rejects.toThrow();
  const within = new AbortController();
  const half = await transport.send(new Request(`http://${HOST}:${port}/half`), within.signal);
  const reader = half.body?.getReader();
  expect(new TextDecoder().decode((await reader?.read())?.value)).toBe("half");
  within.abort();
  await expect(reader?.read()).rejects.toThrow();
});

test("a streamed body is sent before it ends, and its error fails the request", async () => {
  vi.stubEnv("HTTP_PROXY", proxy.url);
  const { readable: body, writable } = new TransformStream();
  const writer = writable.getWriter();
  const port = await serve(
    createHttpServer((request) => request.once("data", (it) => writer.abort(new Error(`${it}`)))),
  );
  void writer.write(Buffer.from("first piece"));
  const request = new Request(`http://${HOST}:${port}`, { method: "POST", body, duplex: "half" });
  const { signal } = new AbortController();
  await expect(outwardTransport().send(request, signal)).rejects.toThrow("first piece");
});

test("an invalid certificate file does not disable Node's own certificates", () => {
  const path = join(folder, "none.pem");
  writeFileSync(path, "");
  vi.stubEnv("NODE_EXTRA_CA_CERTS", join(folder, "missing.pem"));
  expect(() => new Outward({ certificates: authority.ca, keepAlive: false })).not.toThrow();
});

test.each(["poll", "socket"])("the kernel probes the new TLS connection of a %s", async (kind) => {
  const { key, cert, ca } = makeAuthority(mkdtempSync(join(folder, "local-")), "localhost");
  const server = createHttpsServer({ key, cert });
  new WebSocketServer({ server });
  const port = await serve(server);
  const master = new URL(`https://localhost:${port}`);
  const outward = new Outward({ certificates: ca, keepAlive: true });
  const poster = createPoster(master, outward);
  onTestFinished(poster.close);
  if (kind === "poll") void poster.post("/", "{}", postOptions);
  else {
    const wire = await createDialer(
      { master, outward, headers: new Map() },
      { ...poster, withFreshToken: (timeoutMs, request) => request({ timeoutMs }) },
    ).dial("/");
    onTestFinished(() => void (wire.ok && wire.value.close()));
  }
  // An established connection (01) to that port, and its timer: 02 is the keepalive.
  const line = new RegExp(`:0*${port.toString(16)} 01 \\S+ (\\d+):`, "i");
  const timer = () => line.exec(readFileSync("/proc/net/tcp", "utf8"))?.[1];
  await expect.poll(timer, { timeout: 4_000 }).toBe("02");
});

test.each(["direct", "proxied"])("%s HTTPS asks for gzip, and streams still flow", async (how) => {
  const { key, cert, ca } = makeAuthority(mkdtempSync(join(folder, "local-")), "localhost");
  const gzip = createGzip({ flush: constants.Z_SYNC_FLUSH });
  const server = createHttpsServer({ key, cert }, ({ headers }, response) => {
    const asked = headers["accept-encoding"] ?? "";
    gzip.pipe(response.writeHead(200, { "content-encoding": "gzip", asked }));
    gzip.write("first");
  });
  if (how === "proxied") {
    vi.stubEnv("HTTPS_PROXY", proxy.url);
    server.setSecureContext(authority);
  }
  const url = `https://${how === "direct" ? "localhost" : HOST}:${await serve(server)}`;
  const transport = outwardTransport(how === "direct" ? ca : authority.ca);
  const request = transport.newRequest(url, { redirect: "manual" });
  const { headers, body } = await transport.send(request, AbortSignal.timeout(30_000));
  expect(headers.get("asked")).toBe("gzip");
  const reader = body?.getReader();
  const next = async () => new TextDecoder().decode((await reader?.read())?.value);
  expect(await next()).toBe("first");
  gzip.write("second");
  expect(await next()).toBe("second");
  await reader?.cancel();
});

test("a request that is aborted during its handshake closes the connection", async () => {
  const abort = new AbortController();
  const server = createTcpServer().listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const url = `https://localhost:${(server.address() as AddressInfo).port}`;
  const sending = outwardTransport(authority.ca).send(new Request(url), abort.signal);
  const [socket] = await once(server, "connection");
  abort.abort(new Error("too slow"));
  await expect(sending).rejects.toThrow("too slow");
  await once(socket.resume(), "close");
});

test("a handshake that fails for another reason than trust is not repeated", async () => {
  let connections = 0;
  const server = createTcpServer((socket) => socket.resume().end(`not TLS ${++connections}`));
  onTestFinished(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const request = new Request(`https://localhost:${(server.address() as AddressInfo).port}`);
  const sending = outwardTransport(authority.ca).send(request, AbortSignal.timeout(30_000));
  await expect(sending).rejects.toThrow();
  expect(connections).toBe(1);
});
