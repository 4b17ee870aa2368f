/**
 * The head of a request as workerd takes it: a path, and exactly one well-formed Host. What
 * HTTP/1.1 allows beyond that is rewritten, and what it forbids is refused here, because workerd
 * answers both with a bare 500.
 */

import type { IncomingMessage } from "node:http";
import { type BlockList, isIP } from "node:net";
import { hostname } from "node:os";
import {
  MERGED_HEADER,
  PROXIED_HEADER,
  SCHEME_HEADER,
  TICKET_HEADER,
} from "../../../worker/protocol/front-door.ts";
import { LIBMESOS_HEADER } from "../../../worker/protocol/libmesos.ts";
import { acceptsGzip, GZIP_LEAST_BYTES } from "../../host/http/accepts-gzip.ts";
import { pageHost } from "../../host/http/page-host.ts";
import { clientOf } from "../../host/http/trusted-proxies.ts";
import type { Refusal } from "./errors.ts";

export type RequestHead =
  | {
      readonly kind: "HEAD";
      readonly path: string;
      readonly host: string;
      /** End-to-end headers, as alternating names and values. */
      readonly headers: readonly string[];
    }
  | { readonly kind: "REFUSED"; readonly refusal: Refusal };

/** RFC 9110 section 7.6.1 and what Node's parser or this proxy has dealt with already. */
const HOP_BY_HOP = [
  "connection",
  "expect",
  "keep-alive",
  "proxy-connection",
  "te",
  "trailer",
  "transfer-encoding",
  "upgrade",
  TICKET_HEADER.toLowerCase(),
  PROXIED_HEADER.toLowerCase(),
  MERGED_HEADER.toLowerCase(),
  SCHEME_HEADER.toLowerCase(),
];

/** Characters that Node's parser lets pass in a few places, and that its client throws on. */
const NOT_IN_PATHS = /[^\x21-\xff]/;

/** A name, an IPv4 or a bracketed IPv6 address, and perhaps a port. */
const HOST = /^(?:[\w.-]+|\[[\da-fA-F:.]+\])(?::\d{0,5})?$/;

/** RFC 9112 section 3.2.2: an absolute target counts as its path, and its host as the Host. */
const ABSOLUTE = /^https?:\/\/([^/?#]*)([^#]*)/i;

export function headOf(request: IncomingMessage, trustedProxies?: BlockList): RequestHead {
  const absolute = ABSOLUTE.exec(request.url ?? "");
  const target = absolute === null ? (request.url ?? "") : (absolute[2] ?? "");
  const path = absolute !== null && !target.startsWith("/") ? `/${target}` : target;
  if (!path.startsWith("/") || NOT_IN_PATHS.test(path)) {
    return { kind: "REFUSED", refusal: "TARGET_MALFORMED" };
  }
  // The Worker trusts this header for the audit and to slow down failed logins.
  const dropped = [...HOP_BY_HOP, "cf-connecting-ip"];
  // Older versions of libmesos send an empty Host, and the Worker must see them to report them.
  if (request.headers.host === "" && LIBMESOS_HEADER.toLowerCase() in request.headers)
    dropped.push("host");
  const headers = withoutHeader(request.rawHeaders, ...dropped);
  const { remoteAddress = "unknown" } = request.socket;
  const client = clientOf(remoteAddress, request.headers, trustedProxies);
  headers.push("CF-Connecting-IP", client.address);
  if (client.isSecure) headers.push(SCHEME_HEADER, "https");
  const hosts = valuesOf(headers, "host");
  // HTTP/1.0 knows no Host; the parser has refused an HTTP/1.1 request without one.
  if (hosts.length === 0) headers.push("Host", localHost(request));
  const host = absolute?.[1] ?? hosts[0];
  if (hosts.length > 1 || (host !== undefined && !HOST.test(host))) {
    return { kind: "REFUSED", refusal: "HOST_MALFORMED" };
  }
  if (isFromForeignPage(request)) return { kind: "REFUSED", refusal: "PAGE_FOREIGN" };
  if (host === undefined) return { kind: "HEAD", path, host: localHost(request), headers };
  if (absolute === null) return { kind: "HEAD", path, host, headers };
  return { kind: "HEAD", path, host, headers: [...withoutHeader(headers, "host"), "Host", host] };
}

/** Drops hop-by-hop headers from a list of alternating names and values. */
export function endToEnd(rawHeaders: readonly string[]): string[] {
  return withoutHeader(rawHeaders, ...HOP_BY_HOP);
}

/** Drops the headers of these lower-case `names` from a list of alternating names and values. */
export function withoutHeader(headers: readonly string[], ...names: readonly string[]): string[] {
  const kept: string[] = [];
  for (let at = 0; at + 1 < headers.length; at += 2) {
    const name = headers[at] ?? "";
    if (!names.includes(name.toLowerCase())) kept.push(name, headers[at + 1] ?? "");
  }
  return kept;
}

function valuesOf(headers: readonly string[], name: string): readonly string[] {
  return headers.filter((_, at) => at % 2 === 1 && headers[at - 1]?.toLowerCase() === name);
}

function localHost({ socket }: IncomingMessage): string {
  const { localAddress = "127.0.0.1", localPort = 80 } = socket;
  return localAddress.includes(":")
    ? `[${localAddress}]:${localPort}`
    : `${localAddress}:${localPort}`;
}

/**
 * Whether another site's page made the request, by a form or through DNS rebinding. The local
 * cluster is open by default, so this check keeps web pages from running tasks on a developer's
 * machine. Only browsers send the headers that it reads.
 */
function isFromForeignPage(request: IncomingMessage): boolean {
  const { headers, socket } = request;
  const site = headers["sec-fetch-site"];
  const isLink = opensUi(request);
  if (!isLink && (site === "cross-site" || site === "same-site")) return true;
  const isBrowser = headers["user-agent"]?.startsWith("Mozilla/") === true;
  const { host = "" } = headers;
  const page = pageHost(request);
  if (page === undefined && !isBrowser) return false;
  if (!isLink && page !== undefined && page !== host.toLowerCase()) return true;
  // We cannot know which names other machines use for this one.
  return isLoopback(socket.localAddress ?? "") && !isOwnName(host);
}

/** Any site may link to the web UI, which changes nothing by loading, or end a sign-in. */
function opensUi({ method, headers, url = "" }: IncomingMessage): boolean {
  if (method !== "GET" || headers["sec-fetch-dest"] !== "document" || !url.startsWith("/"))
    return false;
  return /^(?:\/c\/[a-z0-9-]+)?(?:\/|\/ui(?:\/.*)?|\/session\/callback)?$/.test(
    new URL(`http://host${url}`).pathname,
  );
}

/** IP addresses, and names that browsers resolve themselves, cannot be rebound. */
function isOwnName(host: string): boolean {
  const name = host
    .replace(/:\d*$/, "")
    .replace(/^\[(.*)\]$/, "$1")
    .toLowerCase();
  if (isIP(name) !== 0 || name === "localhost" || name.endsWith(".localhost")) return true;
  // The host name that the operator configured, which a proxy may forward.
  const given = process.env.RIMROCK_HOSTNAME?.toLowerCase();
  return name === hostname().toLowerCase() || name === given;
}

export function isLoopback(address: string): boolean {
  return address === "::1" || /^(?:::ffff:)?127\./.test(address);
}

/**
 * Like Mesos, gzip plain bodies of a kilobyte or more if the client accepts it. Never gzip event
 * streams: their records would wait for a full block.
 */
export function shouldGzip(request: IncomingMessage, answer: IncomingMessage): boolean {
  const { headers, statusCode } = answer;
  // Only a stream has no length.
  const length = Number(headers["content-length"] ?? 0);
  return (
    statusCode === 200 &&
    length >= GZIP_LEAST_BYTES &&
    headers["content-encoding"] === undefined &&
    request.method !== "HEAD" &&
    acceptsGzip(request.headers["accept-encoding"])
  );
}
