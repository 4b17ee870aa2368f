/** Sends a request with node:http, and repeats it if a reused connection turns out to be closed. */
import {
  type Agent,
  type ClientRequest,
  type IncomingMessage,
  type RequestOptions,
  request,
} from "node:http";
import { Readable } from "node:stream";

export interface ConnectOptions extends RequestOptions {
  /** For the agent, from which Node withholds the option `signal`. */
  readonly connectSignal?: AbortSignal;
}

interface SendOptions extends ConnectOptions {
  /** Must match the URL's protocol. It makes the connection, with TLS if needed. */
  readonly agent: Agent;
  readonly body?: string | Uint8Array | Readable;
  /** Whether the request may arrive twice. A streamed body cannot be repeated. */
  readonly isRepeatable: boolean;
  readonly onAttempt?: (sent: ClientRequest) => void;
}

/** Resolves with the response's head. Later errors go to the reader of its body. */
export function sendRequest(url: URL | string, options: SendOptions): Promise<IncomingMessage> {
  const { body, isRepeatable, onAttempt, ...nodeOptions } = options;
  return new Promise((resolve, reject) => {
    const sent = request(url, nodeOptions, resolve);
    sent.on("error", (cause) => {
      // This ends, because each attempt uses up one idle connection.
      if (isRepeatable && wasStale(sent, cause)) resolve(sendRequest(url, options));
      else reject(cause);
    });
    onAttempt?.(sent);
    if (body instanceof Readable) body.once("error", (cause) => sent.destroy(cause)).pipe(sent);
    // With a string, Node would encode the headers as UTF-8 too.
    else sent.end(typeof body === "string" ? Buffer.from(body) : body);
  });
}

/** Whether the peer closed a reused connection without responding, as it may with any idle one. */
function wasStale(sent: ClientRequest, { code }: NodeJS.ErrnoException): boolean {
  const hasResponse = "res" in sent && sent.res !== null;
  return sent.reusedSocket && !hasResponse && (code === "ECONNRESET" || code === "EPIPE");
}
