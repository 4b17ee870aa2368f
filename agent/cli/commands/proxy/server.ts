/**
 * Passes requests to a cluster, with the login that `transport` adds. Clients written for Mesos
 * expect that an idle connection stays open, and that each event is one HTTP chunk.
 */
import { once } from "node:events";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { hostname } from "node:os";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { REQUEST_BYTES } from "../../../../worker/protocol/limits.ts";
import type { RequestMaker } from "../../../../worker/sdk/transport.ts";
import { endToEnd } from "../../../dev/front-door/head.ts";
import { pageHost } from "../../../host/http/page-host.ts";
import { writeChunk } from "../../../host/http/write-chunk.ts";
import { isLoopbackHost } from "../../toolkit/connection/cluster-url.ts";
import { errorText } from "../../toolkit/terminal/error-line.ts";
import { type OwnAddress, rewriterFor } from "./addresses.ts";

export interface ProxyOptions {
  /** Without a final slash. */
  readonly cluster: string;
  readonly transport: RequestMaker;
  /** Called when requests begin to fail, since few of these clients would say why. */
  readonly onFailure: (text: string) => void;
}

/** The proxy's login replaces the client's, and the cluster must see neither its page nor a hop. */
const OWN_HEADER =
  /^(?:host|authorization|proxy-authorization|cookie|origin|referer|forwarded|sec-fetch-.*|x-forwarded-.*|cf-.*)$/;
/** Mesos served these with ".json" until 0.25, and for years after as aliases. */
const OLD_PATH =
  /^((?:\/master)?\/(?:state|tasks|roles|files\/(?:browse|debug|download|read)))\.json(?=\?|$)/;

export function createProxy(options: ProxyOptions): Server {
  let lastFailure: string | undefined;
  const report = (text: string | undefined): void => {
    if (text !== undefined && text !== lastFailure) options.onFailure(text);
    lastFailure = text;
  };
  const settings = { keepAliveTimeout: 0, requestTimeout: 0, keepAlive: true, noDelay: true };
  const server = createServer(settings, (request, response) => {
    // A client may close its side right after its request. If it does so later, it has left.
    const leave = (): void => void (response.headersSent && response.destroy());
    const socket = request.socket.once("end", leave);
    response.once("finish", () => socket.off("end", leave));
    // Some clients read the response only after they have sent the whole body.
    response.on("finish", () => request.complete || request.removeAllListeners("data").resume());
    const own = ownAddressOf(request);
    if (own === undefined || isFromForeignPage(request))
      return refuse(response, 403, "The proxy rejects foreign Host and Origin headers.");
    if (mayBeFromPage(request))
      return refuse(response, 403, "A browser must send an Origin header, or accept text/html.");
    const url = urlOf(options.cluster, request);
    if (url === undefined) return refuse(response, 400, "The path is not within the cluster.");
    forward(options, { request, response, url, own }).then(report, (cause) => {
      if (response.headersSent || response.destroyed) return void response.destroy();
      const text = `cannot reach ${options.cluster}: ${errorText(cause)}`;
      report(text);
      refuse(response, 502, `The proxy ${text}`);
    });
  });
  // Without this property, which Node's types omit, a half-close discards the response.
  return Object.assign(server, { httpAllowHalfOpen: true });
}

/** Undefined for a foreign name, which a page may have pointed at this machine. */
function ownAddressOf({ headers, socket }: IncomingMessage): OwnAddress | undefined {
  const { localAddress: ip = "", localPort = 0 } = socket;
  // Older versions of libmesos send an empty one.
  const [, name = "", port = 80] =
    /^([\w.-]+)(?::(\d{1,5}))?$/.exec(headers.host?.toLowerCase() || `${ip}:${localPort}`) ?? [];
  const isOwn =
    name === ip ||
    isLoopbackHost(name) ||
    (!isLoopbackHost(ip) && name === hostname().toLowerCase());
  return isOwn ? { ip, port: Number(port) } : undefined;
}

function isFromForeignPage(request: IncomingMessage): boolean {
  const { host = "", "sec-fetch-site": site } = request.headers;
  return site === "cross-site" || site === "same-site" || (pageHost(request) ?? host) !== host;
}

/** Over plain HTTP, a page can load an image or a script without naming itself. */
function mayBeFromPage(request: IncomingMessage): boolean {
  const { "sec-fetch-site": site, "user-agent": client = "", accept = "" } = request.headers;
  const isUnnamed = site === undefined && pageHost(request) === undefined;
  // PowerShell begins its User-Agent as browsers do. A page cannot choose one for such a request.
  const isBrowser = client.startsWith("Mozilla/") && !client.includes("PowerShell/");
  return isUnnamed && isBrowser && !accept.includes("text/html");
}

function urlOf(cluster: string, { url: target = "", headers }: IncomingMessage): URL | undefined {
  // A target may be a whole URL (RFC 9112, 3.2.2), but this proxy serves only its own host.
  const [, host, rest = ""] = /^http:\/\/([^/?]+)\/?(.*)$/is.exec(target) ?? [];
  const path = host && host.toLowerCase() === headers.host?.toLowerCase() ? `/${rest}` : target;
  if (!path.startsWith("/")) return undefined;
  const url = new URL(cluster + path.replace(OLD_PATH, "$1"));
  return url.href.startsWith(new URL(`${cluster}/`).href) ? url : undefined;
}

interface Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly url: URL;
  readonly own: OwnAddress;
}

/** Returns a sentence if the cluster rejects the login. */
async function forward(
  { cluster, transport }: ProxyOptions,
  { request, response, url, own }: Exchange,
): Promise<string | undefined> {
  const leaving = new AbortController();
  // A whole call must arrive even if its client does not wait for the response.
  response.on("close", () => {
    if (!response.writableFinished && (response.headersSent || !request.complete)) leaving.abort();
  });
  const answer = await transport.send(await requestFor(transport, request, url), leaving.signal);
  if (response.destroyed) return void leaving.abort();
  const headers = new Map(pairsOf(endToEnd([...answer.headers].flat())));
  headers.delete("set-cookie");
  const location = headers.get("location");
  if (location !== undefined) headers.set("location", ownLocation(location, cluster, own));
  const path = url.pathname.slice(new URL(`${cluster}/`).pathname.length - 1);
  const rewriter = answer.ok ? rewriterFor(path, headers, own) : undefined;
  // The transport has decompressed the body.
  if (headers.delete("content-encoding") || rewriter) headers.delete("content-length");
  response.writeHead(answer.status, [...headers].flatMap(capitalized)).flushHeaders();
  const body = Readable.from(answer.body ?? []);
  for await (const piece of rewriter?.(body) ?? body)
    if (!writeChunk(response, piece)) await once(response, "drain", { signal: leaving.signal });
  response.end();
  return answer.status === 401 ? `${cluster} rejects the proxy's login` : undefined;
}

async function requestFor(
  transport: RequestMaker,
  request: IncomingMessage,
  { href }: URL,
): Promise<Request> {
  const { method = "GET", rawHeaders } = request;
  const passed = pairsOf(endToEnd(rawHeaders)).filter(([name]) => !OWN_HEADER.test(name));
  const combined = new Map<string, string>();
  for (const [name, value] of passed)
    combined.set(name, combined.has(name) ? `${combined.get(name)}, ${value}` : value);
  const headers = { ...Object.fromEntries(combined), "accept-encoding": "identity" };
  const init = { method, headers, redirect: "manual" } as const;
  const length = Number(request.headers["content-length"] ?? 0);
  const isChunked = request.headers["transfer-encoding"] !== undefined;
  // Uploads and a container's input are streamed. Node would not frame the body of a DELETE.
  if ((length > REQUEST_BYTES || isChunked) && ["POST", "PUT"].includes(method))
    return new Request(href, { ...init, body: Readable.toWeb(request), duplex: "half" });
  const all = length > 0 || isChunked ? { ...init, body: await buffer(request) } : init;
  return transport.newRequest?.(href, all) ?? new Request(href, all);
}

/** A location outside the cluster, such as a sign-in page, stays as it is. */
function ownLocation(location: string, cluster: string, { ip, port }: OwnAddress): string {
  if (!/^(?:https?:)?\//.test(location) || !URL.canParse(location, cluster)) return location;
  const [{ href }, base] = [new URL(location, cluster), new URL(`${cluster}/`).href];
  if (!`${href}/`.startsWith(base)) return location;
  const path = href.slice(base.length - 1);
  return `//${ip}:${port}${path === "/" ? "" : path}`;
}

function pairsOf(raw: readonly string[]): [name: string, value: string][] {
  return raw.flatMap((name, at) => (at % 2 ? [] : [[name.toLowerCase(), raw[at + 1] ?? ""]]));
}

/** Some clients look for `Mesos-Stream-Id` only as Mesos spells it. */
function capitalized([name, value]: readonly [string, string]): string[] {
  return [name.replace(/\b[a-z]/g, (letter) => letter.toUpperCase()), value];
}

function refuse(response: ServerResponse, status: number, text: string): void {
  response.writeHead(status, { "Content-Type": "text/plain; charset=utf-8" }).end(`${text}\n`);
}
