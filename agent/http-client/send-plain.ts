/** Does what `fetch` does, over node:http. As there, an abort fails with the signal's reason. */
import type { Agent, ClientRequest, IncomingMessage } from "node:http";
import { pipeline, Readable } from "node:stream";
import { createGunzip } from "node:zlib";
import { PlainHeaders, type PlainRequest, PlainResponse } from "./plain-messages.ts";
import { sendRequest } from "./send.ts";

/** `agent` must match the URL's protocol. Redirects are returned, not followed. */
export function sendPlain(
  request: Request | PlainRequest,
  signal: AbortSignal,
  agent: Agent,
): Promise<PlainResponse> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const { url, method } = request;
    const headers = Object.fromEntries(request.headers);
    const content = request.body ?? undefined;
    const isInMemory = typeof content === "string" || content instanceof Uint8Array;
    // Node adds no length to a DELETE.
    if (isInMemory) headers["content-length"] = String(Buffer.byteLength(content));
    const body = isInMemory ? content : content && Readable.fromWeb(content);
    let current: ClientRequest | IncomingMessage | undefined;
    const abort = (): void => {
      reject(signal.reason);
      current?.destroy(signal.reason);
    };
    const release = (): void => signal.removeEventListener("abort", abort);
    signal.addEventListener("abort", abort, { once: true });
    const onAttempt = (sent: ClientRequest): void => {
      current = sent;
    };
    const options = { method, headers, body, agent, connectSignal: signal };
    sendRequest(url, { ...options, isRepeatable: method === "GET", onAttempt })
      .then((answer) => {
        current = answer.once("close", release);
        resolve(responseOf(request, answer));
      })
      .catch((cause) => {
        release();
        reject(cause);
      });
  });
}

function responseOf(
  { url, method }: Request | PlainRequest,
  answer: IncomingMessage,
): PlainResponse {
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
