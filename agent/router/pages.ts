/** The router's own responses. Anyone can read them, so they name no service and no address. */

import { type ServerResponse, STATUS_CODES } from "node:http";

const PAGES = {
  READY: [200, "The router is ready."],
  MALFORMED: [400, "The request needs one valid Host header, and a path that starts with a slash."],
  FRAMING: [400, "The only supported Transfer-Encoding is 'chunked', in HTTP/1.1."],
  DOT_SEGMENT: [400, "The path must not contain '..' as a segment."],
  NO_ROUTE: [404, "No service is published at this host name and path."],
  HEADERS: [431, "The request has too many headers."],
  NO_TRACE: [501, "The router itself does not respond to TRACE."],
  UNREACHABLE: [502, "The service does not accept connections on its port."],
  BROKEN: [502, "The service closed the connection, or did not respond with valid HTTP."],
  NO_INSTANCE: [503, "The service has no ready instance. Try again later."],
  NO_TABLE: [503, "The router has not received its routes yet. Try again later."],
  FULL: [503, "The router has too many open connections. Try again later."],
  STOPPING: [503, "The router is stopping."],
  LOOP: [508, "The request has passed too many proxies. A service may be forwarding to itself."],
} as const;

export type Page = keyof typeof PAGES;

export function sendPage(response: ServerResponse, page: Page): void {
  const { status, headers, body } = contentOf(page);
  response.writeHead(status, STATUS_CODES[status], headers).end(body);
}

/** For a connection whose request is never read. */
export function rawPage(page: Page): string {
  const { status, headers, body } = contentOf(page);
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  return `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${lines.join("")}Connection: close\r\n\r\n${body}`;
}

function contentOf(page: Page) {
  const [status, message] = PAGES[page];
  const body = `${status} ${STATUS_CODES[status]}\n\n${message}\n\nRimrock router\n`;
  const headers = {
    "Content-Type": "text/plain; charset=utf-8",
    "Content-Length": body.length,
    "Cache-Control": "no-store",
    ...(status === 503 && { "Retry-After": 1 }),
  };
  return { status, headers, body };
}
