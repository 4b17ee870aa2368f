/**
 * Watches the reader of one event stream.
 *
 * 1. workerd buffers without limit for a stalled reader; only `desiredSize` shows the backlog.
 * 2. A reader has stalled if it consumes nothing for `EVENTS_STALLED_MS`. One piece of
 *    `PIECE_BYTES` counts as progress, so slow connections survive.
 * 3. The platform does not report a client that left before the response started. Only its unread
 *    events reveal it.
 */

import type { MessageEncoding } from "../protocol/wire/encoding.ts";
import { QueueAccount } from "./queue-account.ts";
import type { Runtime } from "./runtime.ts";

/** Long enough for a reader to survive a short pause. */
export const EVENTS_STALLED_MS = 75_000;

const PIECE_BYTES = 32 * 1024;

export type StreamEnd = "CLIENT_CLOSED" | "READ_TOO_SLOWLY";

interface ReaderOptions {
  readonly runtime: Runtime;
  /** The reader has consumed everything and waits for more. */
  readonly onDrained: () => void | Promise<void>;
  /** The reader has gone or was cut off. May be called again, also after `close`. */
  readonly onEnd: (cause: StreamEnd) => void;
}

export class EventReader {
  readonly #options: ReaderOptions;
  #controller: ReadableStreamDefaultController<Uint8Array> | undefined;
  /** Since when the reader has taken nothing; undefined: it has taken everything and waits. */
  #unread: { readonly sinceMs: number; bytes: number } | undefined;

  constructor(options: ReaderOptions) {
    this.#options = options;
  }

  /** Call once. Keeps no reference, so that the platform can free an abandoned stream. */
  open(): ReadableStream<Uint8Array> {
    return new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          this.#controller = controller;
        },
        pull: () => {
          this.#unread = undefined;
          return this.#options.onDrained();
        },
        // workerd reports this at the next write, so with the next heartbeat at the latest.
        cancel: () => this.#options.onEnd("CLIENT_CLOSED"),
      },
      { highWaterMark: 0, size: (record) => record?.byteLength ?? 0 },
    );
  }

  get queuedBytes(): number {
    return -(this.#controller?.desiredSize ?? 0);
  }

  /** Returns false if the reader has stalled or gone, which ends the stream. */
  write(record: Uint8Array): boolean {
    const before = this.#unread;
    if (this.cutIfStalled()) return false;
    const { length } = record;
    if (length <= PIECE_BYTES) this.#controller?.enqueue(record);
    else {
      for (let at = 0; at < length; at += PIECE_BYTES) {
        this.#controller?.enqueue(record.subarray(at, at + PIECE_BYTES));
      }
    }
    const left = this.queuedBytes;
    // Unread records stay queued. workerd discards the queue of an abandoned stream, and gives no
    // other sign of it.
    if (before !== undefined && before.bytes > 0 && left === 0) {
      this.#options.onEnd("CLIENT_CLOSED");
      return false;
    }
    if (this.#unread !== undefined) this.#unread.bytes = left;
    return true;
  }

  cutIfStalled(): boolean {
    const [queued, nowMs] = [this.queuedBytes, this.#options.runtime.nowMs()];
    if (this.#unread === undefined || queued < this.#unread.bytes) {
      this.#unread = { sinceMs: nowMs, bytes: queued };
    }
    const isStalled = nowMs - this.#unread.sinceMs >= EVENTS_STALLED_MS;
    if (isStalled) this.cut();
    return isStalled;
  }

  cut(): void {
    this.#options.onEnd("READ_TOO_SLOWLY");
    this.fail("the client is reading this event stream too slowly; subscribe again");
  }

  hungUp(): void {
    this.#options.onEnd("CLIENT_CLOSED");
    this.fail("the client of this event stream disconnected");
  }

  close(): void {
    this.#controller?.close();
  }

  /** Also throws away what is queued. */
  fail(reason: string): void {
    this.#controller?.error(new Error(reason));
  }
}

export function streamHeaders(
  type: MessageEncoding | "text/event-stream",
): Readonly<Record<string, string>> {
  return {
    "Content-Type": type,
    // Without it the dev server gzips the stream, and holds everything back until a block is full.
    "Content-Encoding": "identity",
    "Cache-Control": "no-transform",
  };
}

/** Counts what these readers leave unread toward the memory budget. */
export function accountOf(runtime: Runtime, readers: () => readonly EventReader[]): QueueAccount {
  return new QueueAccount(runtime, {
    queuedBytes: () => readers().reduce((sum, { queuedBytes }) => sum + queuedBytes, 0),
    cutSlowest: () =>
      readers()
        .toSorted((a, b) => b.queuedBytes - a.queuedBytes)[0]
        ?.cut(),
  });
}
