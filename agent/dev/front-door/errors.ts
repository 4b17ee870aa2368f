/** The local proxy's own error responses, with all their status codes and messages. */

import { randomUUID } from "node:crypto";
import { type ServerResponse, STATUS_CODES } from "node:http";
import type { Duplex } from "node:stream";
import { REQUEST_ID_HEADER } from "../../../worker/protocol/trace.ts";

const REFUSALS = {
  TARGET_MALFORMED: {
    status: 400,
    sentence: "The target of this request is not a path; send one that begins with a slash.",
  },
  HOST_MALFORMED: {
    status: 400,
    sentence: "The Host header is repeated or invalid; send the host of the URL.",
  },
  PAGE_FOREIGN: {
    status: 403,
    sentence:
      "Requests from other websites are not allowed; open this cluster by its IP address or as localhost.",
  },
  BODY_MALFORMED: {
    status: 400,
    sentence:
      "The body of this request is not valid HTTP/1.1; check its Content-Length or chunked encoding.",
  },
  BODY_TOO_SLOW: {
    status: 408,
    sentence: "The body of this request did not arrive in time; send the whole request again.",
  },
  BODY_TOO_LARGE: {
    status: 413,
    sentence: "The body of this request is too large for one call; split it into several calls.",
  },
  EXPECTATION_UNKNOWN: {
    status: 417,
    sentence: "The Expect header supports only 100-continue; remove the header.",
  },
  /** Nothing of the request was sent. */
  CONTROL_PLANE_AWAY: {
    status: 503,
    sentence: "The control plane is restarting and did not receive this request; send it again.",
  },
  /** The request, or a part of it, was sent, and no answer came. */
  CONTROL_PLANE_LOST: {
    status: 502,
    sentence:
      "The control plane exited before it responded; the request may have taken effect. Check before you retry.",
  },
} as const;

export type Refusal = keyof typeof REFUSALS;

/**
 * Answers in plain text; ends the connection instead when the response has begun already.
 *
 * A client that is still sending would miss the response if we closed now: the reset discards its
 * unread data. So drain the body first, for at most `lingerMs`.
 */
export function refuse(response: ServerResponse, refusal: Refusal, lingerMs: number): void {
  if (response.headersSent || response.destroyed) {
    response.destroy();
    return;
  }
  const { req: request } = response;
  const { status, sentence } = REFUSALS[refusal];
  const body = `${sentence}\n`;
  const headers: Record<string, string | number> = {
    "Content-Type": "text/plain; charset=utf-8",
    "Content-Length": Buffer.byteLength(body),
    [REQUEST_ID_HEADER]: randomUUID(),
  };
  if (refusal === "CONTROL_PLANE_AWAY") headers["Retry-After"] = 1;
  if (request.complete || FRAMING_LOST.has(refusal)) {
    if (!request.complete) headers.Connection = "close";
    response.writeHead(status, headers).end(body);
    return;
  }
  headers.Connection = "close";
  response.writeHead(status, headers).write(body);
  const timer = setTimeout(() => response.end(), lingerMs);
  request.once("end", () => response.end());
  response.once("close", () => clearTimeout(timer));
  request.resume();
}

/** After these the end of the body will never be seen. */
const FRAMING_LOST: ReadonlySet<Refusal> = new Set(["BODY_MALFORMED", "BODY_TOO_SLOW"]);

export function refuseUpgrade(socket: Duplex, refusal: Refusal): void {
  const { status, sentence } = REFUSALS[refusal];
  socket.end(closingAnswer(status, `${sentence}\n`), () => socket.destroy());
}

/** CONNECT asks for a tunnel, and Node hands over the bare connection for that. */
export function refuseTunnel(socket: Duplex): void {
  const sentence = "This server is not a forward proxy: CONNECT is not supported.\n";
  socket.end(closingAnswer(405, sentence, "Allow: GET, HEAD, POST\r\n"));
}

/**
 * Answers what cannot be parsed as HTTP, or did not come in time, and ends the connection. Nothing
 * else may be under way on it.
 */
export function endConnection(
  error: NodeJS.ErrnoException,
  socket: Duplex,
  lingerMs: number,
): void {
  if (!socket.writable) {
    socket.destroy();
    return;
  }
  socket.end(headRefusal(error));
  const timer = setTimeout(() => socket.destroy(), lingerMs);
  socket.once("close", () => clearTimeout(timer));
}

function closingAnswer(status: number, sentence: string, headers = ""): string {
  return (
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\n${headers}` +
    `${REQUEST_ID_HEADER}: ${randomUUID()}\r\n` +
    `Content-Type: text/plain; charset=utf-8\r\nContent-Length: ${Buffer.byteLength(sentence)}\r\n\r\n` +
    sentence
  );
}

function headRefusal({ code, message }: NodeJS.ErrnoException): string {
  if (code === "HPE_HEADER_OVERFLOW") {
    return closingAnswer(431, "The request's path and headers exceed the size limit.\n");
  }
  if (code === TOO_SLOW)
    return closingAnswer(408, "The request's headers did not arrive in time.\n");
  return closingAnswer(400, `This is not a well-formed HTTP/1.1 request (${code ?? message}).\n`);
}

/** The code of Node's error for a request that takes longer than the server allows. */
export const TOO_SLOW = "ERR_HTTP_REQUEST_TIMEOUT";
