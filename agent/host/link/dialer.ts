/** Opens WebSockets with the same proxy, certificates, headers and token as the link's POSTs. */
import { WebSocket } from "ws";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { agentHeaders, type ExtraHeaders } from "../../http-client/headers.ts";
import type { Outward } from "../../http-client/outward.ts";
import { errnoOf } from "../../system/files.ts";
import type { ClockWatch } from "./clock-watch.ts";
import {
  ANSWER_BYTES_MAX,
  KEEPALIVE_MS,
  type PostError,
  type Poster,
  type PostOptions,
  readAnswer,
  urlBelow,
} from "./poster.ts";
import { noAnswer, OPEN_TIMEOUT_MS, type SocketRuntime, type Wire } from "./socket.ts";
import type { Dialer } from "./socket-transport.ts";
import type { TokenPoster } from "./token-poster.ts";

/** How long the peer has to confirm a close. */
const CLOSE_TIMEOUT_MS = 1_000;

interface Target {
  readonly master: URL;
  readonly outward: Outward;
  readonly headers: ExtraHeaders;
  readonly clockWatch?: ClockWatch;
}

export function createDialer(
  target: Target,
  poster: Poster & Pick<TokenPoster, "withFreshToken">,
): Dialer {
  const timeoutMs = OPEN_TIMEOUT_MS;
  return {
    dial: (path) => poster.withFreshToken(timeoutMs, (options) => upgrade(target, path, options)),
    probe: (path) => poster.post(path, "", { method: "GET", timeoutMs }),
  };
}

export function socketRuntime(log: SocketRuntime["log"]): SocketRuntime {
  const after: SocketRuntime["after"] = (delayMs, action) => {
    const timer = setTimeout(action, delayMs);
    return () => clearTimeout(timer);
  };
  return { nowMs: () => performance.now(), after, soon: setImmediate, random: Math.random, log };
}

function upgrade(
  { master, outward, headers, clockWatch }: Target,
  path: string,
  { token, timeoutMs }: PostOptions,
): Promise<Result<Wire, PostError>> {
  return new Promise((resolve) => {
    const socket = new WebSocket(urlBelow(master, path), {
      agent: outward.agentFor(master),
      headers: {
        ...agentHeaders(headers),
        ...(token && { authorization: `Bearer ${token.reveal()}` }),
      },
      maxPayload: ANSWER_BYTES_MAX,
      // Compression triples the memory that a socket takes in workerd.
      perMessageDeflate: false,
    });
    const timer = setTimeout(() => settle(noAnswer("ETIMEDOUT")), timeoutMs);
    function settle(result: Result<Wire, PostError>): void {
      clearTimeout(timer);
      resolve(result);
      if (!result.ok) socket.terminate();
    }
    socket.on("error", (cause) => settle(noAnswer(errnoOf(cause))));
    socket.once("upgrade", (response) => response.socket.setKeepAlive(true, KEEPALIVE_MS));
    if (clockWatch) socket.once("upgrade", clockWatch.expect());
    socket.once("open", () => settle(ok(wireOf(socket))));
    socket.once("unexpected-response", async (_request, response) => {
      const answer = await readAnswer(response, master);
      settle(
        answer.ok ? err({ code: "STATUS", status: response.statusCode ?? 0, body: "" }) : answer,
      );
    });
  });
}

function wireOf(socket: WebSocket): Wire {
  socket.pause();
  return {
    listen(onFrame, onEnd) {
      socket.on("message", (data) => onFrame(data.toString()));
      socket.once("close", (_code, reason) => onEnd(reason.toString() || "ECONNRESET"));
      socket.resume();
    },
    send: (frame) => socket.send(frame),
    close() {
      socket.close(1_000);
      setTimeout(() => socket.terminate(), CLOSE_TIMEOUT_MS).unref();
    },
  };
}
