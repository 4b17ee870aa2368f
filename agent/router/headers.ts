/** Which headers pass the router. Lists are flat, as in `rawHeaders`: name, value, name, value. */

import type { IncomingMessage } from "node:http";
import { UI_COOKIE_PREFIX } from "../../worker/protocol/router.ts";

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

/** What a proxy says about its client. CGI and its heirs read an underscore as a hyphen. */
const FORWARDING = /^(?:forwarded|x[-_]forwarded[-_].*|x[-_]real[-_]ip|cf[-_]connecting[-_]ip)$/;
/** The router writes these itself. */
const REWRITTEN = new Set(["host", "x-forwarded-for", "x-forwarded-host", "x-forwarded-proto"]);
/** Node would announce a chunked body for these, unless they have a length. */
const BODILESS_METHODS = new Set(["GET", "HEAD", "DELETE", "OPTIONS", "TRACE"]);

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
export function hasPlainFraming({ headers }: IncomingMessage): boolean {
  return /^chunked$/i.test(headers["transfer-encoding"] ?? "chunked");
}

/** `peer`: the address that the request came from. Only loopback may speak for someone else. */
export function requestHeaders(request: IncomingMessage, peer: string): string[] {
  const { host = "", "content-length": length, "transfer-encoding": coding } = request.headers;
  const isTrusted = isLoopback(peer);
  const passed = endToEnd(request, (name, value) => {
    if (REWRITTEN.has(name)) return undefined;
    // A trusted proxy does not know that a name with underscores needs checking.
    if (FORWARDING.test(name) && (!isTrusted || name.includes("_"))) return undefined;
    return name === "cookie" ? withoutUiCookies(value) : value;
  });
  const told = (name: string) => (isTrusted ? request.headers[name]?.toString() : undefined);
  const clients = told("x-forwarded-for");
  passed.unshift("Host", host);
  passed.push("X-Forwarded-For", clients ? `${clients}, ${peer}` : peer);
  passed.push("X-Forwarded-Host", told("x-forwarded-host") ?? host);
  passed.push("X-Forwarded-Proto", told("x-forwarded-proto") ?? "http");
  if (coding !== undefined) passed.push("Transfer-Encoding", coding);
  else if (length !== undefined || !BODILESS_METHODS.has(request.method ?? ""))
    passed.push("Content-Length", length ?? "0");
  return passed;
}

export function responseHeaders(response: IncomingMessage): string[] {
  const passed = endToEnd(response, (name, value) =>
    name === "set-cookie" && isUiCookie(value) ? undefined : value,
  );
  // Node garbles a non-ASCII Content-Disposition that follows the length.
  const length = response.headers["content-length"];
  if (length !== undefined) passed.push("Content-Length", length);
  return passed;
}

export function upgradeHeaders({ headers }: IncomingMessage): string[] {
  return ["Connection", "Upgrade", "Upgrade", headers.upgrade ?? ""];
}

/** `edit` gets names in lower case, and returns the value to pass on, if any. */
function endToEnd(
  { rawHeaders, headers }: IncomingMessage,
  edit: (name: string, value: string) => string | undefined,
): string[] {
  const named = new Set(headers.connection?.split(",").map((name) => name.trim().toLowerCase()));
  const passed: string[] = [];
  for (let index = 0; index < rawHeaders.length; index += 2) {
    const name = rawHeaders[index] ?? "";
    const lower = name.toLowerCase();
    if (HOP_BY_HOP.has(lower) || named.has(lower)) continue;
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
