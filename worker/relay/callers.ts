/**
 * The operators that wait for an agent's answer. Each gets a head, then a streamed body.
 *
 * 1. A slow caller slows the agent down: the relay confirms a piece only when there is room for the
 *    next, so it holds at most `CALLER_QUEUED_BYTES` plus one piece per caller.
 * 2. What all callers leave unread, finished answers included, counts toward the memory budget. The
 *    caller with the largest backlog is cut off first.
 */

import type { CallRefusal } from "../ports/ports.ts";
import { QueueAccount } from "../runtime/queue-account.ts";
import type { Runtime } from "../runtime/runtime.ts";
import { AnswerBody } from "./answer-body.ts";
import type { BodyPiece, CallBody } from "./call-body.ts";
import type { CallHead, RelayEffect } from "./effect.ts";

const CALLER_QUEUED_BYTES = 1024 * 1024;

export type CallAnswer =
  | ({ readonly type: "ANSWERED"; readonly body: ReadableStream<Uint8Array> } & CallHead)
  | { readonly type: "FAILED"; readonly reason: CallRefusal };

interface Caller {
  readonly answer: (answer: CallAnswer) => void;
  /** What the caller sends. */
  readonly input: CallBody | undefined;
  /** Undefined before the head has come. */
  body: AnswerBody | undefined;
  /** Its answer is a stream of records. */
  hasRecords: boolean;
  /** Run when the caller has read enough. */
  ready: (() => void)[];
}

type Taken = "callId" | "sequence";

export class Callers {
  readonly #callers = new Map<string, Caller>();
  /** Every answer that may have unread bytes, finished answers included. */
  readonly #bodies = new Map<AnswerBody, { readonly callId: string; readonly caller: Caller }>();
  readonly #onAbandoned: (callId: string) => void;
  readonly #account: QueueAccount;

  constructor(options: {
    readonly runtime: Runtime;
    readonly onAbandoned: (callId: string) => void;
  }) {
    this.#onAbandoned = options.onAbandoned;
    this.#account = new QueueAccount(options.runtime, {
      queuedBytes: () => [...this.#bodies.keys()].reduce((sum, { unread }) => sum + unread, 0),
      cutSlowest: () => this.#cutSlowest(),
    });
  }

  park(callId: string, input?: CallBody): Promise<CallAnswer> {
    return new Promise((answer) => {
      this.#callers.set(callId, { answer, input, body: undefined, hasRecords: false, ready: [] });
    });
  }

  /** Calls `then` when this piece of the caller's body arrives; never if there is no body. */
  take(
    { callId, sequence }: Pick<RelayEffect & { readonly type: "TAKE_FROM_CALLER" }, Taken>,
    then: (piece: BodyPiece) => void,
  ): void {
    this.#callers.get(callId)?.input?.take(sequence, then);
  }

  send({ callId, head, data, last }: RelayEffect & { readonly type: "SEND_TO_CALLER" }): void {
    const caller = this.#callers.get(callId);
    if (caller === undefined) return;
    if (head !== undefined) {
      caller.hasRecords = head.contentType === "application/recordio";
      caller.body = this.#newBody(callId, caller);
      caller.answer({ type: "ANSWERED", ...head, body: caller.body.stream });
    }
    caller.body?.push(data);
    if (last) {
      caller.body?.close();
      this.#end(callId, caller);
    }
    this.#account.added(data.length);
  }

  /** The caller's connection was closed. */
  hungUp(callId: string): void {
    const caller = this.#callers.get(callId);
    if (caller === undefined) return;
    caller.body?.breakOff(new Error("the client disconnected"));
    this.#end(callId, caller);
    this.#onAbandoned(callId);
  }

  fail(callId: string, reason: CallRefusal): void {
    const caller = this.#callers.get(callId);
    if (caller === undefined) return;
    breakOff(caller, `the agent's response was cut off: ${reason}`);
    this.#end(callId, caller);
    if (caller.body !== undefined) this.#bodies.delete(caller.body);
    caller.answer({ type: "FAILED", reason });
  }

  /** Calls `then` once the caller has room for another piece, or has gone. */
  whenReady(callId: string, then: () => void): void {
    const caller = this.#callers.get(callId);
    if (caller === undefined || (caller.body?.unread ?? 0) < CALLER_QUEUED_BYTES) then();
    else caller.ready.push(then);
  }

  #end(callId: string, caller: Caller): void {
    this.#callers.delete(callId);
    caller.input?.close();
    for (const ready of caller.ready.splice(0)) ready();
    if (caller.body !== undefined) this.#forgetIfRead(caller.body);
  }

  #forgetIfRead(body: AnswerBody): void {
    if (body.unread === 0) this.#bodies.delete(body);
  }

  #newBody(callId: string, caller: Caller): AnswerBody {
    const body: AnswerBody = new AnswerBody({
      onRead: () => {
        if (this.#callers.get(callId) !== caller) this.#forgetIfRead(body);
        if (body.unread >= CALLER_QUEUED_BYTES) return;
        for (const ready of caller.ready.splice(0)) ready();
      },
      onCancel: () => this.#abandon(callId, caller),
    });
    this.#bodies.set(body, { callId, caller });
    return body;
  }

  /** The caller will not read the rest. */
  #abandon(callId: string, caller: Caller): void {
    if (caller.body !== undefined) this.#bodies.delete(caller.body);
    if (this.#callers.get(callId) !== caller) return;
    this.#end(callId, caller);
    this.#onAbandoned(callId);
  }

  #cutSlowest(): void {
    const [slowest] = [...this.#bodies].sort(([a], [b]) => b.unread - a.unread);
    if (slowest === undefined) return;
    const [, { callId, caller }] = slowest;
    breakOff(caller, "the client is reading the response too slowly");
    this.#abandon(callId, caller);
  }
}

/**
 * workerd ends a failed stream as if it were complete (also between objects, as of 2026-04). So
 * announce one more record and omit it: RecordIO readers notice, and the local front door cuts the
 * connection.
 */
function breakOff({ body, hasRecords }: Caller, why: string): void {
  body?.breakOff(new Error(why), hasRecords ? TORN_RECORD : undefined);
}

const TORN_RECORD = new TextEncoder().encode("1\n");
