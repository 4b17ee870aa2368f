/**
 * One WebSocket to a relay: pairs requests with answers, pings, and retires before it expires.
 *
 * 1. It is open only once frames have passed both ways: some proxies upgrade, and forward nothing.
 * 2. A poll has no timeout. Unanswered pings end the socket, and with it every request.
 * 3. Requests that are made together share a frame.
 */
import {
  framesOf,
  type Line,
  linesOf,
  PING,
  PONG,
  PUSH,
  RECEIPT,
  RELEASE,
  TERMS_ID,
} from "../../../worker/protocol/link/frames.ts";
import type * as link from "../../../worker/protocol/link/messages.ts";
import { decodeJson } from "../../../worker/protocol/wire/json.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { LinkRequest, Runtime, Verb } from "../ports.ts";
import { answerIn } from "./poll.ts";
import type { PostError, Posted } from "./poster.ts";
import { REQUEST_TIMEOUT_MS } from "./session.ts";

export const OPEN_TIMEOUT_MS = 10_000;
/** By then, TCP retransmits so rarely that a new socket notices a returning uplink sooner. */
const PONG_TIMEOUT_MS = 12_000;

/** An upgraded connection. */
export interface Wire {
  /** No frame is lost before this call. */
  listen(onFrame: (frame: string) => void, onEnd: (why: string) => void): void;
  send(frame: string): void;
  close(): void;
}

export type SocketRuntime = Pick<Runtime, "nowMs" | "after" | "soon" | "random" | "log">;

type Loss = "CUT" | "SILENT";

interface Pending {
  readonly done: (posted: Posted) => void;
  readonly onPush: LinkRequest<Verb>["onPush"];
  readonly cancelTimeout: (() => void) | undefined;
}

export class LinkSocket {
  /** A retiring socket takes no requests, and closes after its last answer. */
  state: "OPENING" | "OPEN" | "RETIRING" | "CLOSED" = "OPENING";
  releasesAtNextPing = false;
  /** Called if the socket ends while it is open, unless by `close`. */
  onLost: ((how: Loss) => void) | undefined;
  readonly #wire: Wire;
  readonly #runtime: SocketRuntime;
  readonly #onOpened: (opened: Result<LinkSocket, PostError>) => void;
  readonly #pending = new Map<number, Pending>();
  readonly #unsent: Line[] = [];
  #lastId = TERMS_ID;
  #terms: link.SocketTerms | undefined;
  #hasPong = false;
  /** Pings are counted, not timed, because this process may have been suspended. */
  #missedPings = 0;
  #cancelPing: (() => void) | undefined;
  /** Each state has a time limit. */
  #cancelDeadline: (() => void) | undefined;

  constructor(
    wire: Wire,
    runtime: SocketRuntime,
    onOpened: (opened: Result<LinkSocket, PostError>) => void,
  ) {
    this.#wire = wire;
    this.#runtime = runtime;
    this.#onOpened = onOpened;
    this.#setDeadline(OPEN_TIMEOUT_MS, () =>
      this.close("no data received after the WebSocket upgrade"),
    );
    wire.listen(
      (frame) => this.#receive(frame),
      (why) => this.#lose("CUT", why),
    );
    wire.send(PING);
  }

  /** Undefined for a relay of an older release. */
  get relayLife(): number | undefined {
    return this.#terms?.relay_life;
  }

  request(request: LinkRequest<Verb>, body: string, done: Pending["done"]): void {
    const { verb, timeoutMs, onPush } = request;
    const id = ++this.#lastId;
    const giveUp = (): void => this.#settle(id, noAnswer("ETIMEDOUT"));
    const cancelTimeout = verb === "poll" ? undefined : this.#runtime.after(timeoutMs, giveUp);
    this.#pending.set(id, { done, onPush, cancelTimeout });
    this.#queue({ id, head: verb, body });
  }

  /** The relay answers the polls, so no command is lost on the way to the next socket. */
  retire(): void {
    if (this.state !== "OPEN") return;
    this.state = "RETIRING";
    this.#flush();
    this.#wire.send(RELEASE);
    this.#setDeadline(this.#pending.size > 0 ? REQUEST_TIMEOUT_MS : 0, () =>
      this.close("ETIMEDOUT"),
    );
  }

  close(why: string): void {
    if (this.state === "CLOSED") return;
    if (this.state === "OPENING") this.#onOpened(noAnswer(why));
    this.state = "CLOSED";
    this.#cancelPing?.();
    this.#cancelDeadline?.();
    this.#wire.close();
    for (const id of this.#pending.keys()) this.#settle(id, noAnswer(why));
  }

  #lose(how: Loss, why: string): void {
    if (this.state === "OPEN") this.onLost?.(how);
    this.close(why);
  }

  #queue(line: Line): void {
    if (this.#unsent.push(line) === 1) this.#runtime.soon(() => this.#flush());
  }

  #flush(): void {
    if (this.state === "CLOSED") return;
    for (const frame of framesOf(this.#unsent.splice(0))) this.#wire.send(frame);
  }

  #receive(frame: string): void {
    this.#missedPings = 0;
    this.#hasPong ||= frame === PONG;
    const lines = frame === PONG ? [] : linesOf(frame);
    if (lines === undefined) this.#lose("CUT", "received an invalid WebSocket frame");
    for (const line of lines ?? []) {
      if (line.head === RECEIPT) this.#queue(line);
      else if (line.head === PUSH) this.#takePush(line);
      else if (line.id === TERMS_ID) this.#terms = termsIn(line);
      else this.#settle(line.id, postedIn(line));
    }
    if (this.state === "OPENING" && this.#hasPong && this.#terms) this.#open(this.#terms);
  }

  #takePush({ id, body }: Line): void {
    const pushed = answerIn("poll", ok(body));
    if (pushed.ok) this.#pending.get(id)?.onPush?.(pushed.value);
    else this.#lose("CUT", "received an invalid WebSocket frame");
  }

  #open({ ping_seconds, lifetime_seconds }: link.SocketTerms): void {
    this.state = "OPEN";
    // At random, so that agents that connected together drift apart.
    const share = 0.9 + 0.07 * this.#runtime.random();
    this.#setDeadline(share * lifetime_seconds * 1_000, () => this.retire());
    this.#pingEvery(ping_seconds * 1_000);
    this.#onOpened(ok(this));
  }

  #pingEvery(intervalMs: number, delayMs = intervalMs): void {
    this.#cancelPing = this.#runtime.after(delayMs, () => {
      if (this.#missedPings++ * intervalMs >= PONG_TIMEOUT_MS)
        return this.#lose("SILENT", "ETIMEDOUT");
      this.#wire.send(PING);
      if (this.releasesAtNextPing) this.#wire.send(RELEASE);
      this.releasesAtNextPing = false;
      if (intervalMs <= PONG_TIMEOUT_MS) return this.#pingEvery(intervalMs);
      this.#cancelPing = this.#runtime.after(PONG_TIMEOUT_MS, () =>
        this.#pingEvery(intervalMs, this.#missedPings > 0 ? 0 : intervalMs - PONG_TIMEOUT_MS),
      );
    });
  }

  #settle(id: number, posted: Posted): void {
    const pending = this.#pending.get(id);
    this.#pending.delete(id);
    pending?.cancelTimeout?.();
    pending?.done(posted);
    if (this.state === "RETIRING" && this.#pending.size === 0)
      this.close("the WebSocket is no longer needed");
  }

  #setDeadline(delayMs: number, then: () => void): void {
    this.#cancelDeadline?.();
    this.#cancelDeadline = this.#runtime.after(delayMs, then);
  }
}

export function noAnswer(errno: string): Result<never, PostError> {
  return err({ code: "UNREACHABLE", errno });
}

function termsIn({ body }: Line): link.SocketTerms | undefined {
  const terms = decodeJson("rimrock.link.SocketTerms", body);
  return terms.ok && terms.value.ping_seconds > 0 ? terms.value : undefined;
}

function postedIn({ head, body }: Line): Posted {
  if (head === "200") return ok(body);
  const [status, retryAfter] = head.split("/");
  return err({ code: "STATUS", status: Number(status), body, retryAfter });
}
