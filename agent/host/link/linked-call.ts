/**
 * Serves one call that came through the link: sends the answer in numbered posts, and requests the
 * caller's input piece by piece. The relay applies backpressure, so neither side buffers more than
 * one piece.
 *
 * 1. A post is retried until it is accepted: no part of an answer is lost or duplicated.
 * 2. During the call one request is always open. The relay refuses it when the caller leaves, which
 *    aborts `signal`.
 * 3. If the relay is silent for `LOST_MS`, the caller counts as gone.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { CALL_REPLY_BYTES } from "../../../worker/protocol/limits.ts";
import type * as link from "../../../worker/protocol/link/messages.ts";
import type { LinkAnswer, LinkError, LinkRequest, Verb } from "../ports.ts";
import { linkRetryMs, REQUEST_TIMEOUT_MS, type Session } from "./session.ts";

/** A complete answer. */
export interface CallAnswer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | Uint8Array;
}

/** A streamed answer. */
export interface CallStream {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  /** Called once. Ends when `signal` aborts. */
  readonly pieces: (signal: AbortSignal) => AsyncIterable<Uint8Array>;
}

export interface LinkedRequest {
  readonly call: link.CommandCall;
  /** The caller's further input. Empty unless the call sets `records`. */
  readonly body: AsyncIterable<Uint8Array>;
  /** Aborts when the caller has gone. */
  readonly signal: AbortSignal;
}

export type CallHandler = (request: LinkedRequest) => Promise<CallAnswer | CallStream>;

/** GONE: the caller has left. AGAIN: a retry may succeed. */
type Failure = { readonly type: "GONE" | "AGAIN"; readonly waitMs?: number };

/** The relay, as far as one call is concerned. Never throws. */
export interface CallPort {
  reply(piece: Piece): Promise<{ readonly type: "TAKEN" } | Failure>;
  input(sequence: number): Promise<({ readonly type: "HEARD" } & link.CallInputResponse) | Failure>;
}

export type Piece = Omit<link.CallReply, "agent_id" | "session_id" | "call_id">;

const LOST_MS = 60_000;
const BACKOFF_CAP_MS = 2_000;
/** A call that is answered sooner than that costs no request beside its answer. */
const LISTEN_AFTER_MS = 1_000;
/**
 * The head tells the caller that it is connected, so it cannot wait long for data. But data that
 * misses it waits for a round trip to the relay.
 */
const HEAD_WAIT_MS = 20;
/** Shorter than the 30 s of silence after which a relay gives up a call. */
const REPLY_TIMEOUT_MS = 20_000;

/** The port of one call; it works only as long as the current registration lasts. */
export function callPort(session: Session, callId: string): CallPort {
  const { registration, transport } = session;
  const relayId = registration?.relayId;
  const send = <V extends Verb>(request: LinkRequest<V>): Promise<LinkAnswer<V>> =>
    new Promise((resolve) => transport.send({ ...request, relayId }, resolve));
  const failure = (error: LinkError): Failure =>
    error.code === "FAILED" ? { type: "AGAIN", waitMs: error.waitMs } : { type: "GONE" };
  return {
    async reply(piece) {
      if (!registration || registration !== session.registration) return { type: "GONE" };
      const message = { ...registration.sender, call_id: callId, ...piece };
      const answer = await send({ verb: "call-reply", message, timeoutMs: REPLY_TIMEOUT_MS });
      return answer.ok ? { type: "TAKEN" } : failure(answer.error);
    },
    async input(sequence) {
      if (!registration || registration !== session.registration) return { type: "GONE" };
      const message = { ...registration.sender, call_id: callId, sequence };
      const answer = await send({ verb: "call-input", message, timeoutMs: REQUEST_TIMEOUT_MS });
      return answer.ok ? { type: "HEARD", ...answer.value } : failure(answer.error);
    },
  };
}

/** Resolves when the answer has been sent or the caller has left. */
export async function serveLinkedCall(
  port: CallPort,
  call: link.CommandCall,
  answer: CallHandler,
): Promise<void> {
  const exchange = new LinkedCall(port);
  const patience = setTimeout(() => exchange.listen(), LISTEN_AFTER_MS);
  try {
    const { signal } = exchange;
    const made = await answer({ call, body: exchange.body(), signal });
    if ("pieces" in made) {
      exchange.listen();
      await exchange.sendStream(made);
    } else await exchange.sendWhole(made);
  } finally {
    clearTimeout(patience);
    exchange.close();
  }
}

class LinkedCall {
  readonly #port: CallPort;
  readonly #gone = new AbortController();
  #lastAnswerMs = performance.now();
  /** The number of the next post. */
  #replySequence = 0;
  /** The number of the body's next piece. */
  #inputSequence = 0;
  /** Resolves when the requested piece of the body arrives. */
  #taking: Promise<unknown> | undefined;
  #isListening = false;

  constructor(port: CallPort) {
    this.#port = port;
  }

  get signal(): AbortSignal {
    return this.#gone.signal;
  }

  close(): void {
    this.#gone.abort();
  }

  /** Keeps a request open to notice when the caller leaves. */
  listen(): void {
    if (this.#isListening) return;
    this.#isListening = true;
    void this.#listen();
  }

  async *body(): AsyncGenerator<Uint8Array, void> {
    while (!this.signal.aborted) {
      const taking = this.#take();
      this.#taking = taking;
      const piece = await taking;
      this.#taking = undefined;
      if (piece === undefined) return;
      if (piece.data !== undefined && piece.data.length > 0) yield piece.data;
      if (piece.last === true) return;
    }
  }

  async sendWhole({ status, headers, body }: CallAnswer): Promise<void> {
    const bytes = Buffer.from(body);
    for (let from = 0; ; from += CALL_REPLY_BYTES) {
      const data = bytes.subarray(from, from + CALL_REPLY_BYTES);
      const last = from + data.length >= bytes.length;
      const isTaken = await this.#send(from === 0 ? { status, headers } : undefined, data, last);
      if (last || !isTaken) return;
    }
  }

  async sendStream({ status, headers, pieces }: CallStream): Promise<void> {
    const outbox = new Outbox();
    const filling = outbox.fill(pieces(this.signal));
    let { data, last } = await outbox.take(HEAD_WAIT_MS);
    let isTaken = await this.#send({ status, headers }, data, last);
    while (isTaken && !last) {
      ({ data, last } = await outbox.take());
      isTaken = await this.#send(undefined, data, last);
    }
    this.close();
    outbox.drop();
    await filling;
  }

  /** Waits for the body's next piece. Undefined: the caller has left. */
  async #take(): Promise<link.CallInputResponse | undefined> {
    for (let failures = 0; !this.signal.aborted;) {
      const heard = await this.#port.input(this.#inputSequence);
      if (heard.type !== "HEARD") {
        if (!(await this.#wait(heard, ++failures))) return undefined;
        continue;
      }
      failures = 0;
      this.#lastAnswerMs = performance.now();
      if (heard.data === undefined && heard.last !== true) continue;
      this.#inputSequence++;
      return heard;
    }
    return undefined;
  }

  async #listen(): Promise<void> {
    for (let failures = 0; !this.signal.aborted;) {
      if (this.#taking !== undefined) {
        await this.#taking;
        continue;
      }
      // The piece after next never exists, so the relay holds this until a real request comes.
      const heard = await this.#port.input(this.#inputSequence + 1);
      if (heard.type === "HEARD") {
        failures = 0;
        this.#lastAnswerMs = performance.now();
      } else if (!(await this.#wait(heard, ++failures))) return;
    }
  }

  /** Returns false if the caller has left. */
  async #send(
    head: Pick<CallAnswer, "status" | "headers"> | undefined,
    data: Uint8Array,
    last: boolean,
  ): Promise<boolean> {
    const sequence = this.#replySequence++;
    const piece = { sequence, ...(head && headOf(head)), data, last };
    for (let failures = 1; !this.signal.aborted; failures++) {
      const taken = await this.#port.reply(piece);
      if (taken.type === "TAKEN") {
        this.#lastAnswerMs = performance.now();
        return true;
      }
      if (!(await this.#wait(taken, failures))) return false;
    }
    return false;
  }

  /** Returns false if a retry is pointless. */
  async #wait(failure: Failure, failures: number): Promise<boolean> {
    if (failure.type === "GONE" || performance.now() - this.#lastAnswerMs > LOST_MS) this.close();
    const { signal } = this;
    const delayMs = (failure.waitMs ?? 0) + linkRetryMs(failures, BACKOFF_CAP_MS, Math.random());
    return await sleep(delayMs, true, { signal }).catch(() => false);
  }
}

function headOf({ status, headers }: Pick<CallAnswer, "status" | "headers">): Partial<Piece> {
  const messageType = headers["Message-Content-Type"];
  return {
    status,
    content_type: headers["Content-Type"] ?? "",
    ...(messageType !== undefined && { message_content_type: messageType }),
  };
}

/** Buffers about one post, then makes the producer wait. */
class Outbox {
  #pieces: Uint8Array[] = [];
  #bytes = 0;
  #hasEnded = false;
  #isDropped = false;
  #onFilled: (() => void) | undefined;
  #onTaken: (() => void) | undefined;

  /** Resolves when `source` ends. If it fails, the answer is cut off. */
  async fill(source: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const piece of source) {
      if (this.#isDropped) break;
      this.#pieces.push(piece);
      this.#bytes += piece.length;
      this.#onFilled?.();
      while (this.#bytes >= CALL_REPLY_BYTES && !this.#isDropped) {
        await new Promise<void>((resolve) => {
          this.#onTaken = resolve;
        });
      }
    }
    this.#hasEnded = true;
    this.#onFilled?.();
  }

  /** Waits for data or the end. After `patienceMs`, if given, it returns no data instead. */
  async take(patienceMs?: number): Promise<{ readonly data: Uint8Array; readonly last: boolean }> {
    let isLate = false;
    const giveUp = (): void => {
      isLate = true;
      this.#onFilled?.();
    };
    const timer = patienceMs === undefined ? undefined : setTimeout(giveUp, patienceMs);
    while (this.#bytes === 0 && !this.#hasEnded && !isLate) {
      await new Promise<void>((resolve) => {
        this.#onFilled = resolve;
      });
    }
    clearTimeout(timer);
    const all = Buffer.concat(this.#pieces);
    const data = all.subarray(0, CALL_REPLY_BYTES);
    const rest = all.subarray(data.length);
    this.#pieces = rest.length === 0 ? [] : [rest];
    this.#bytes = rest.length;
    this.#onTaken?.();
    return { data, last: this.#hasEnded && rest.length === 0 };
  }

  /** Called when the consumer has stopped. */
  drop(): void {
    this.#isDropped = true;
    this.#onTaken?.();
  }
}
