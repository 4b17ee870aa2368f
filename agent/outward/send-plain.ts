/** Sends a `PlainRequest` with node:http. As in `fetch`, an abort fails with the signal's reason. */
import { type Agent, request as httpRequest, type IncomingMessage } from "node:http";
import { pipeline, type Readable } from "node:stream";
import { createGunzip } from "node:zlib";
import { PlainHeaders, type PlainRequest, PlainResponse } from "./plain-messages.ts";
import { wasStale } from "./stale-connection.ts";

/** `agent` must match the URL's protocol, and makes the connection, with TLS if needed. */
export function sendPlain(
  request: PlainRequest,
  signal: AbortSignal,
  agent: Agent,
): Promise<PlainResponse> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const { url, method, body } = request;
    const headers = Object.fromEntries(request.headers);
    // Node adds no length to a DELETE.
    if (body !== undefined) headers["content-length"] = String(Buffer.byteLength(body));
    const sent = httpRequest(url, { method, headers, agent });
    let answer: IncomingMessage | undefined;
    const abort = (): void => {
      reject(signal.reason);
      (answer ?? sent).destroy(signal.reason);
    };
    const release = (): void => signal.removeEventListener("abort", abort);
    signal.addEventListener("abort", abort, { once: true });
    sent.on("error", (cause) => {
      if (answer === undefined) release();
      if (method === "GET" && wasStale(sent, cause)) resolve(sendPlain(request, signal, agent));
      else reject(cause);
    });
    sent.once("response", (received) => {
      answer = received;
      received.once("close", release);
      resolve(responseOf(request, received));
    });
    // With a string, Node would encode the headers as UTF-8 too.
    sent.end(typeof body === "string" ? Buffer.from(body) : body);
  });
}

function responseOf({ url, method }: PlainRequest, answer: IncomingMessage): PlainResponse {
  const headers = new PlainHeaders();
  for (let at = 0; at + 1 < answer.rawHeaders.length; at += 2) {
    headers.append(answer.rawHeaders[at] ?? "", answer.rawHeaders[at + 1] ?? "");
  }
  const status = answer.statusCode ?? 0;
  const isBare = method === "HEAD" || status === 204 || status === 304;
  const isEmpty = isBare || headers.get("content-length") === "0";
  // Frees the connection even if nobody reads the body.
  if (isEmpty) answer.resume();
  const isCompressed = !isEmpty && headers.get("content-encoding")?.toLowerCase() === "gzip";
  // The reader of the content gets the error.
  const content: Readable = isCompressed ? pipeline(answer, createGunzip(), () => {}) : answer;
  const discard = async (): Promise<void> => {
    // Reading a response that has fully arrived keeps its connection for the next request.
    if (answer.complete && !answer.destroyed) {
      const closed = new Promise((resolve) => answer.once("close", resolve));
      answer.unpipe();
      answer.on("readable", () => answer.read());
      answer.read();
      await closed;
    }
    answer.destroy();
    content.destroy();
  };
  const statusText = answer.statusMessage ?? "";
  const parts = { url, status, statusText, headers, discard };
  return new PlainResponse({ ...parts, content: isBare ? undefined : content });
}
