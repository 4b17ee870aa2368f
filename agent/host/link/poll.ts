/** The link's HTTP transport: each exchange is a POST, and commands arrive by long polling. */

import { DAILY_REQUESTS } from "../../../worker/protocol/cloudflare/account-limits.ts";
import { limitBehind } from "../../../worker/protocol/cloudflare/cloudflare-blocks.ts";
import { ANSWER_JSON } from "../../../worker/protocol/limits.ts";
import { decodeJsonWithin, encodeJson } from "../../../worker/protocol/wire/json.ts";
import { err } from "../../../worker/std/result.ts";
import { exchanges, type LinkAnswer, type LinkError, type Transport, type Verb } from "../ports.ts";
import { type PostError, type Posted, type Poster, refusalOf } from "./poster.ts";
import { malformed } from "./session.ts";

/** With the time limit for connecting, an agent is back within 15 s of its uplink. */
export const BACKOFF_CAP_MS = 10_000;
const RETRY_AFTER_MAX_MS = 60_000;
/** A master on this machine is either back within a second or was stopped on purpose. */
const LOOPBACK_BACKOFF_CAP_MS = 2_000;

export function pollTransport(master: URL, poster: Poster): Transport {
  const isLoopback = /^(localhost|127\..*|\[::1\])$/.test(master.hostname);
  let inFlight = new AbortController();
  return {
    address: master.href,
    backoffCapMs: isLoopback ? LOOPBACK_BACKOFF_CAP_MS : BACKOFF_CAP_MS,
    async send({ verb, relayId, message, timeoutMs }, done) {
      const body = encodeJson(exchanges[verb][0], message);
      const options = { timeoutMs, signal: inFlight.signal };
      done(answerIn(verb, await poster.post(pathOf(verb, relayId), body, options)));
    },
    abort() {
      inFlight.abort();
      inFlight = new AbortController();
    },
    close: () => poster.close(),
  };
}

export function pathOf(verb: Verb | "socket", relayId: string | undefined): string {
  const relay = relayId === undefined ? "" : `/relay/${encodeURIComponent(relayId)}`;
  return `/agent-link/v1${relay}/${verb}`;
}

export function answerIn<V extends Verb>(verb: V, posted: Posted): LinkAnswer<V> {
  if (!posted.ok) return err(linkError(posted.error));
  const names = exchanges[verb];
  const decoded = decodeJsonWithin<(typeof names)[1]>(names[1], posted.value, ANSWER_JSON);
  return decoded.ok ? decoded : malformed(decoded.error);
}

export function linkError(error: PostError): LinkError {
  if (error.code === "UNREACHABLE") return { code: "FAILED", why: error.errno };
  if (error.code === "REFUSED") return error;
  const { status, body, retryAfter } = error;
  const limit = limitBehind(error);
  if (limit) {
    // The master excuses a long pause only at midnight, and a spending limit may end at any time.
    const pause = limit === DAILY_REQUESTS && { waitMs: RETRY_AFTER_MAX_MS };
    return { code: "FAILED", why: limit.text, ...pause, isLasting: true };
  }
  const { code, message } = refusalOf(err(error)) ?? { code: "", message: body.slice(0, 200) };
  if (status === 409 && code === "REGISTER_AGAIN") return { code: "REGISTER_AGAIN" };
  if (status === 403 && code === "AGENT_GONE") return { code: "GONE", message };
  const why = `HTTP ${status}${message === "" ? "" : ` (${message})`}`;
  if (status >= 500) return { code: "FAILED", why };
  if (status === 429) {
    return {
      code: "FAILED",
      why,
      waitMs: Math.min((Number(retryAfter) || 1) * 1_000, RETRY_AFTER_MAX_MS),
      ...(code === "DAILY_LIMIT" && { isLasting: true }),
    };
  }
  const isPage = (status === 401 || status === 403) && /^\s*</.test(body);
  const reason = isPage
    ? "got a web page, probably the login page of an access proxy; pass the proxy's credentials with --header"
    : message;
  return { code: "REFUSED", why: `this agent was rejected with HTTP ${status}: ${reason}` };
}
