/** Which headers pass the router. Lists are flat, as in `rawHeaders`: name, value, name, value. */

import { type IncomingMessage, STATUS_CODES } from "node:http";
import type { BlockList } from "node:net";
import { UI_COOKIE_PREFIX } from "../../worker/protocol/agents/router.ts";
import { VIA_NAME } from "../../worker/protocol/services/http-rules.ts";
import { clientBehind, FORWARDING, isAmong } from "../host/http/trusted-proxies.ts";
import { entriesOf, type Head } from "./response-head.ts";

/** RFC 9110, section 7.6.1. Trailers are not passed on, and the length is added last. */
const HOP_BY_HOP = new Set([
  "connection",
  "keep-alive",
  "proxy-connection",
  "proxy-authenticate",
  "proxy-authorization",
  "te",
  "trailer",
  "transfer-encoding",
  "upgrade",
  "content-length",
]);

/** The router writes these itself. */
const REWRITTEN = new Set([
  "host",
  "x-forwarded-for",
  "x-forwarded-host",
  "x-forwarded-proto",
  "via",
]);
/** Other methods get a length even without a body, because some servers require one. */
const BODILESS_METHODS = new Set(["GET", "HEAD", "DELETE", "OPTIONS", "TRACE"]);

const REQUEST_HEAD = /^\S+ [!-\xff]+ \S+\r\n(?:[\w!#$%&'*+.^`|~-]+:[\t -~\x80-\xff]*\r\n)*\r\n$/;

const CACHING = ["cache-control", "expires", "cdn-cache-control", "cloudflare-cdn-cache-control"];

/** The proxies that the operator has named, and the further headers that they write. */
export interface NamedProxies {
  addresses?: BlockList;
  headers?: readonly string[];
}

export function isLoopback(address: string): boolean {
  return address.startsWith("127.");
}

/** Whether the request was made on this machine, and not passed on by a tunnel or proxy there. */
export function isLocalVisitor({ socket, headers }: IncomingMessage): boolean {
  const isForwarded = Object.keys(headers).some((name) => FORWARDING.test(name));
  return isLoopback(socket.remoteAddress ?? "") && !isForwarded;
}

export function hasBody({ headers }: IncomingMessage): boolean {
  return headers["transfer-encoding"] !== undefined || Number(headers["content-length"]) > 0;
}

/**
 * Node also accepts an empty Transfer-Encoding beside a length, and lists of codings. An instance
 * might end such a body elsewhere, and take the rest for a request that the router has not checked.
 */
export function hasPlainFraming({ headers, httpVersion }: IncomingMessage): boolean {
  const coding = headers["transfer-encoding"];
  return coding === undefined || (httpVersion === "1.1" && /^chunked$/i.test(coding));
}

/** RFC 9110, section 7.6.2. Undefined: there is no limit. */
export function forwardsLeft({ method, headers }: IncomingMessage): number | undefined {
  if (method !== "OPTIONS" && method !== "TRACE") return undefined;
  const text = String(headers["max-forwards"]);
  return /^\d+$/.test(text) ? Math.min(Number(text), 2 ** 31) : undefined;
}

/**
 * `peer`: the address that the request came from. Tunnels and load balancers write the client's
 * address and scheme, but pass most other forwarding headers on as the visitor wrote them.
 */
export function requestHeaders(
  request: IncomingMessage,
  peer: string,
  named?: NamedProxies,
): string[] {
  const { headers, httpVersion } = request;
  const { host = "", via, "content-length": length, "transfer-encoding": coding } = headers;
  const isNamed = isAmong(peer, named?.addresses);
  const client =
    isNamed || isLoopback(peer)
      ? clientBehind(peer, headers, (hop) => isLoopback(hop) || isAmong(hop, named?.addresses))
      : undefined;
  const kept = isNamed ? named?.headers : undefined;
  const forwards = forwardsLeft(request);
  const passed = endToEnd(
    { rawHeaders: request.rawHeaders, options: entriesOf(headers.connection) },
    (name, value) => {
      if (REWRITTEN.has(name)) return undefined;
      if (FORWARDING.test(name)) {
        const isConfirmed = value === client?.address && name.endsWith("-ip");
        return isConfirmed || kept?.includes(name) ? value : undefined;
      }
      if (forwards !== undefined && name === "max-forwards") return String(forwards - 1);
      return name === "cookie" ? withoutUiCookies(value) : value;
    },
  );
  const publicHost = kept?.includes("x-forwarded-host") && headers["x-forwarded-host"]?.toString();
  passed.unshift("Host", host);
  passed.push(
    "X-Forwarded-For",
    client && client.address !== peer ? `${client.address}, ${peer}` : peer,
  );
  passed.push("X-Forwarded-Host", publicHost || host);
  passed.push("X-Forwarded-Proto", client?.isSecure ? "https" : "http");
  passed.push("Via", `${via ? `${via}, ` : ""}${httpVersion} ${VIA_NAME}`);
  if (coding !== undefined) passed.push("Transfer-Encoding", coding);
  else if (length !== undefined || !BODILESS_METHODS.has(request.method ?? ""))
    passed.push("Content-Length", length ?? "0");
  return passed;
}

/** As Latin-1. Undefined if Node's server has accepted a character that HTTP forbids. */
export function requestHead(
  { method, url }: IncomingMessage,
  headers: readonly string[],
): string | undefined {
  const head = `${method} ${url} HTTP/1.1\r\n${fieldLines(headers)}\r\n`;
  return REQUEST_HEAD.test(head) ? head : undefined;
}

export function responseHeaders(response: Head): string[] {
  const passed = endToEnd(response, (name, value) =>
    name === "set-cookie" && isUiCookie(value) ? undefined : value,
  );
  // Node garbles a non-ASCII Content-Disposition that follows the length.
  const { statusCode, length } = response;
  if (typeof length === "number" && statusCode >= 200 && statusCode !== 204)
    passed.push("Content-Length", String(length));
  return passed;
}

/** Cloudflare would cache such a response by its file extension, even one behind a login. */
export function risksCaching(request: IncomingMessage, { rawHeaders }: Head): boolean {
  return (
    "cf-connecting-ip" in request.headers &&
    !rawHeaders.some((name, index) => index % 2 === 0 && CACHING.includes(name.toLowerCase()))
  );
}

/** For a 1xx response, as Latin-1. Node's server can write only some of them. */
export function interimHead(response: Head, more: readonly string[] = []): string {
  const { statusCode } = response;
  const headers = [...responseHeaders(response), ...more];
  return `HTTP/1.1 ${statusCode} ${STATUS_CODES[statusCode] ?? ""}\r\n${fieldLines(headers)}\r\n`;
}

export function upgradeHeaders(protocol = ""): string[] {
  return ["Connection", "Upgrade", "Upgrade", protocol];
}

function fieldLines(headers: readonly string[]): string {
  let text = "";
  for (let index = 0; index < headers.length; index += 2)
    text += `${headers[index]}: ${headers[index + 1]}\r\n`;
  return text;
}

/** `edit` gets names in lower case, and returns the value to pass on, if any. */
function endToEnd(
  { rawHeaders, options }: Pick<Head, "rawHeaders" | "options">,
  edit: (name: string, value: string) => string | undefined,
): string[] {
  const named = options.every((name) => HOP_BY_HOP.has(name)) ? undefined : new Set(options);
  const passed: string[] = [];
  for (let index = 0; index < rawHeaders.length; index += 2) {
    const name = rawHeaders[index] ?? "";
    const lower = name.toLowerCase();
    if (HOP_BY_HOP.has(lower) || named?.has(lower)) continue;
    const value = edit(lower, rawHeaders[index + 1] ?? "");
    if (value !== undefined) passed.push(name, value);
  }
  return passed;
}

/**
 * Cookies ignore ports. If the web UI is opened under a host name that the router serves too, the
 * browser sends the operator's session here.
 */
function withoutUiCookies(cookies: string): string | undefined {
  if (!cookies.includes(UI_COOKIE_PREFIX)) return cookies;
  const others = cookies.split(";").filter((cookie) => !isUiCookie(cookie));
  return others.join(";").trim() || undefined;
}

function isUiCookie(cookie: string): boolean {
  return cookie.trimStart().startsWith(UI_COOKIE_PREFIX);
}
