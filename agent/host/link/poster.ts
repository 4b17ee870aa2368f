/**
 * Posts JSON to the control plane over a keep-alive connection, and follows no redirect. It uses
 * node:http because `fetch` costs 60 MB of resident memory and three times the latency (measured on
 * Node 20.20: 0.13 ms against 0.33 ms).
 */

import { request as httpRequest, type IncomingMessage } from "node:http";
import { request as httpsRequest } from "node:https";
import {
  explainBlock,
  limitBehind,
  MITIGATED_HEADER,
} from "../../../worker/protocol/cloudflare/cloudflare-blocks.ts";
import type * as link from "../../../worker/protocol/link/messages.ts";
import { decodeJson } from "../../../worker/protocol/wire/json.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { Secret } from "../../../worker/std/secret.ts";
import { agentHeaders, describeRedirect, type ExtraHeaders } from "../../http-client/headers.ts";
import type { Outward } from "../../http-client/outward.ts";
import { errnoOf } from "../../system/files.ts";
import type { ClockWatch } from "./clock-watch.ts";

export type Posted = Result<string, PostError>;

export type PostError =
  /** No answer: refused, broken, or none in time. */
  | { readonly code: "UNREACHABLE"; readonly errno: string }
  /** The operator has to act. `why` is a clause. */
  | { readonly code: "REFUSED"; readonly why: string }
  /** An answer that is not 2xx. */
  | {
      readonly code: "STATUS";
      readonly status: number;
      readonly body: string;
      readonly retryAfter?: string;
    };

export interface PostOptions {
  readonly method?: "GET";
  /** For a binary response: one character per byte. */
  readonly encoding?: "latin1";
  /** Until the whole answer is there. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
  readonly token?: Secret;
}

export interface Poster {
  /** Never throws. */
  post(path: string, body: string, options: PostOptions): Promise<Posted>;
  close(): void;
}

/** An answer beyond this is not one of the link's. */
export const ANSWER_BYTES_MAX = 64 * 1024 * 1024;

/**
 * The kernel repeats a SYN after 1, 3, 7, 15 and 31 s, so a new attempt notices a returning uplink
 * sooner. This leaves a resolver the 5 s that it needs to skip a dead name server.
 */
const CONNECT_TIMEOUT_MS = 10_000;

/**
 * An uplink may return without the connections that it carried. TCP keepalive notices that within
 * 10 s more than this, at no charge. Node enables it for TLS only when it reuses a connection.
 */
export const KEEPALIVE_MS = 3_000;

/** `base`: http or https, a path of its own is kept as a prefix. */
export function createPoster(
  base: URL,
  outward: Outward,
  extra: ExtraHeaders = new Map(),
  clock?: ClockWatch,
): Poster {
  const common = { ...agentHeaders(extra), "content-type": "application/json" };
  const agent = outward.agentFor(base);
  const request = base.protocol === "https:" ? httpsRequest : httpRequest;

  const once = (path: string, body: string, options: PostOptions): Promise<Attempt> =>
    new Promise((resolve) => {
      const bytes = Buffer.from(body);
      const headers = {
        ...common,
        "content-length": bytes.length,
        ...(options.token && { authorization: `Bearer ${options.token.reveal()}` }),
      };
      const sent = request(
        urlBelow(base, path),
        { method: options.method ?? "POST", agent, headers, signal: options.signal },
        (response) => void readAnswer(response, base, options.encoding).then(settle),
      );
      const timer = setTimeout(() => sent.destroy(new Error("ETIMEDOUT")), options.timeoutMs);
      const connectTimer = setTimeout(() => {
        if (sent.socket?.connecting) sent.destroy(new Error("ETIMEDOUT"));
      }, CONNECT_TIMEOUT_MS);
      function settle(result: Posted, stale = false): void {
        clearTimeout(connectTimer);
        clearTimeout(timer);
        resolve({ result, stale });
      }
      if (clock) sent.once("response", clock.expect());
      sent.once("socket", (socket) => socket.setKeepAlive(true, KEEPALIVE_MS));
      sent.once("error", (cause) => {
        const errno = errnoOf(cause);
        // The other side closed a kept connection in the same moment: nothing was wrong with the
        // request.
        const stale = sent.reusedSocket && (errno === "ECONNRESET" || errno === "EPIPE");
        settle(err({ code: "UNREACHABLE", errno }), stale);
      });
      sent.end(bytes);
    });

  return {
    async post(path, body, options) {
      const first = await once(path, body, options);
      // Every message of the link may come twice.
      return first.stale ? (await once(path, body, options)).result : first.result;
    },
    close: () => outward.close(),
  };
}

export function urlBelow(base: URL, path: string): URL {
  return new URL(`${base.pathname.replace(/\/+$/, "")}${path}`, base);
}

interface Attempt {
  readonly result: Posted;
  /** The connection was kept from an earlier request and turned out to be closed. */
  readonly stale: boolean;
}

export function readAnswer(
  response: IncomingMessage,
  base: URL,
  encoding: BufferEncoding = "utf8",
): Promise<Posted> {
  return new Promise((resolve) => {
    const chunks: Buffer[] = [];
    let length = 0;
    response.on("data", (chunk: Buffer) => {
      chunks.push(chunk);
      length += chunk.length;
      if (length > ANSWER_BYTES_MAX) response.destroy(new Error("the response is too large"));
    });
    response.on("end", () => {
      const status = response.statusCode ?? 0;
      const body = Buffer.concat(chunks).toString(status === 200 ? encoding : "utf8");
      const { location, "retry-after": retryAfter } = response.headers;
      const blocked = explainBlock({ status, mitigated: response.headers[MITIGATED_HEADER], body });
      if (status >= 200 && status < 300) resolve(ok(body));
      // A limit of the account is an outage, not a refusal.
      else if (blocked && !limitBehind({ status, body }))
        resolve(err({ code: "REFUSED", why: blocked }));
      else if (location) resolve(err({ code: "REFUSED", why: describeRedirect(location, base) }));
      else resolve(err({ code: "STATUS", status, body, retryAfter }));
    });
    response.on("error", (cause) => resolve(err({ code: "UNREACHABLE", errno: errnoOf(cause) })));
    response.on("aborted", () => resolve(err({ code: "UNREACHABLE", errno: "ECONNRESET" })));
  });
}

/** The link's own error, if that is the answer. */
export function refusalOf(posted: Result<unknown, PostError>): link.ErrorResponse | undefined {
  if (posted.ok || posted.error.code !== "STATUS") return undefined;
  const decoded = decodeJson("rimrock.link.ErrorResponse", posted.error.body);
  return decoded.ok ? decoded.value : undefined;
}

/** Whether the control plane itself, and not a proxy, has answered 401. */
export function isUnauthenticated(posted: Result<unknown, PostError>): boolean {
  if (posted.ok || posted.error.code !== "STATUS") return false;
  return posted.error.status === 401 && refusalOf(posted) !== undefined;
}

/** A clause that says why a request has failed. */
export function postErrorText(error: PostError): string {
  if (error.code === "STATUS") return limitBehind(error)?.text ?? `status ${error.status}`;
  return error.code === "REFUSED" ? error.why : error.errno;
}
