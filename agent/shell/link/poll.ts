/**
 * The link's HTTP transport: each exchange is a POST of JSON over a keep-alive connection, and
 * commands arrive by long polling. It uses node:http because `fetch` costs 60 MB of resident memory
 * and three times the latency (measured on Node 20.20: 0.13 ms against 0.33 ms).
 */

import { request as httpRequest, type IncomingMessage } from "node:http";
import { request as httpsRequest } from "node:https";
import { ANSWER_JSON } from "../../../worker/protocol/limits.ts";
import { decodeJson, decodeJsonWithin, encodeJson } from "../../../worker/protocol/wire/json.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { Outward } from "../../outward/outward.ts";
import { errnoOf } from "../errno.ts";
import { exchanges, type LinkError, type Transport } from "../ports.ts";
import { failed, malformed } from "./session.ts";

const BACKOFF_CAP_MS = 60_000;
/** A master on this machine is either back within a second or was stopped on purpose. */
const LOOPBACK_BACKOFF_CAP_MS = 2_000;

export function pollTransport(master: URL, outward: Outward): Transport {
  const poster = createPoster(master, outward);
  const isLoopback = /^(localhost|127\..*|\[::1\])$/.test(master.hostname);
  let inFlight = new AbortController();
  return {
    address: master.href,
    backoffCapMs: isLoopback ? LOOPBACK_BACKOFF_CAP_MS : BACKOFF_CAP_MS,
    async send({ verb, relayId, message, timeoutMs }, done) {
      const names = exchanges[verb];
      const relay = relayId === undefined ? "" : `/relay/${encodeURIComponent(relayId)}`;
      const body = encodeJson(names[0], message);
      const options = { timeoutMs, signal: inFlight.signal };
      const posted = await poster.post(`/agent-link/v1${relay}/${verb}`, body, options);
      if (!posted.ok) return done(linkError(posted.error));
      const decoded = decodeJsonWithin<(typeof names)[1]>(names[1], posted.value, ANSWER_JSON);
      done(decoded.ok ? decoded : malformed(decoded.error));
    },
    abort() {
      inFlight.abort();
      inFlight = new AbortController();
    },
    close: poster.close,
  };
}

function linkError(error: PostError): Result<never, LinkError> {
  if (error.code === "UNREACHABLE") return failed(error.errno);
  const { status, body } = error;
  const decoded = decodeJson("rimrock.link.ErrorResponse", body);
  const { code, message } = decoded.ok ? decoded.value : { code: "", message: body.slice(0, 200) };
  if (status === 409 && code === "REGISTER_AGAIN") return err({ code: "REGISTER_AGAIN" });
  if (status === 403 && code === "AGENT_GONE") return err({ code: "GONE", message });
  if (status >= 500) return failed(`it answers ${status}${message === "" ? "" : ` (${message})`}`);
  return err({ code: "REFUSED", why: `it refuses this agent with ${status}: ${message}` });
}

type PostError =
  /** No answer: refused, broken, or none in time. */
  | { readonly code: "UNREACHABLE"; readonly errno: string }
  /** An answer that is not 2xx. */
  | { readonly code: "STATUS"; readonly status: number; readonly body: string };

interface PostOptions {
  /** Until the whole answer is there. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

interface Poster {
  /** Never throws. */
  post(path: string, body: string, options: PostOptions): Promise<Result<string, PostError>>;
  close(): void;
}

/** An answer beyond this is not one of the link's. */
const ANSWER_BYTES_MAX = 64 * 1024 * 1024;

/** `base`: http or https, a path of its own is kept as a prefix. */
export function createPoster(base: URL, outward: Outward): Poster {
  const agent = outward.agentFor(base);
  const request = base.protocol === "https:" ? httpsRequest : httpRequest;
  const prefix = base.pathname.replace(/\/+$/, "");

  const once = (path: string, body: string, options: PostOptions): Promise<Attempt> =>
    new Promise((resolve) => {
      const bytes = Buffer.from(body);
      const headers = { "content-type": "application/json", "content-length": bytes.length };
      const sent = request(
        new URL(`${prefix}${path}`, base),
        { method: "POST", agent, headers, signal: options.signal },
        (response) => void readAnswer(response).then(settle),
      );
      const timer = setTimeout(() => sent.destroy(new Error("ETIMEDOUT")), options.timeoutMs);
      function settle(result: Result<string, PostError>, stale = false): void {
        clearTimeout(timer);
        resolve({ result, stale });
      }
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

interface Attempt {
  readonly result: Result<string, PostError>;
  /** The connection was kept from an earlier request and turned out to be closed. */
  readonly stale: boolean;
}

function readAnswer(response: IncomingMessage): Promise<Result<string, PostError>> {
  return new Promise((resolve) => {
    const chunks: Buffer[] = [];
    let length = 0;
    response.on("data", (chunk: Buffer) => {
      chunks.push(chunk);
      length += chunk.length;
      if (length > ANSWER_BYTES_MAX) response.destroy(new Error("the answer is too long"));
    });
    response.on("end", () => {
      const body = Buffer.concat(chunks).toString("utf8");
      const status = response.statusCode ?? 0;
      resolve(status >= 200 && status < 300 ? ok(body) : err({ code: "STATUS", status, body }));
    });
    response.on("error", (cause) => resolve(err({ code: "UNREACHABLE", errno: errnoOf(cause) })));
    response.on("aborted", () => resolve(err({ code: "UNREACHABLE", errno: "ECONNRESET" })));
  });
}
