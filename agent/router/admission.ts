/** Decides whether the router passes a request on, or responds itself. */

import type { IncomingMessage } from "node:http";
import { HAS_HOST_PATH } from "../../worker/protocol/agents/router.ts";
import {
  HEALTH_HOST,
  HEALTH_PATH,
  HOST_HEADER,
  LOOP_HOPS,
} from "../../worker/protocol/services/http-rules.ts";
import { forwardsLeft } from "./headers.ts";
import type { Page } from "./pages.ts";
import type { RouteTable } from "./table.ts";

const ABSOLUTE = /^https?:\/\/([^/?#]*)\/?(.*)$/i;

/** Undefined: pass it on. An absolute target becomes its host and path (RFC 9112, 3.2.2). */
export function admitRequest(request: IncomingMessage): Page | undefined {
  const { headers, method, url = "" } = request;
  const hosts = request.rawHeaders.filter((name, index) => index % 2 === 0 && /^host$/i.test(name));
  if (hosts.length !== 1) return "MALFORMED";
  if (!url.startsWith("/") && !(url === "*" && method === "OPTIONS")) {
    const [, host, rest] = ABSOLUTE.exec(url) ?? [];
    if (host === undefined) return "MALFORMED";
    headers.host = host;
    request.url = `/${rest}`;
  }
  if (!HOST_HEADER.test(headers.host ?? "")) return "MALFORMED";
  if (headers.via !== undefined && headers.via.split(",").length >= LOOP_HOPS) return "LOOP";
  if (forwardsLeft(request) === 0) return method === "TRACE" ? "NO_TRACE" : "READY";
  return undefined;
}

export function asksForHealth({ url, headers }: IncomingMessage): boolean {
  if (!url?.startsWith(HEALTH_PATH) || url.split("?")[0] !== HEALTH_PATH) return false;
  return HEALTH_HOST.test(headers.host ?? "");
}

/** Caddy asks this before it orders a certificate, so no visitor can use up the CA's limits. */
export function hasHostPage(
  { url, headers }: IncomingMessage,
  table: RouteTable,
): Page | undefined {
  if (!url?.startsWith(HAS_HOST_PATH) || !HEALTH_HOST.test(headers.host ?? "")) return undefined;
  if (table.services === undefined) return "NO_TABLE";
  const domain = new URLSearchParams(url.slice(HAS_HOST_PATH.length)).get("domain");
  return domain === null || table.hasHost(domain) ? "READY" : "NO_ROUTE";
}
