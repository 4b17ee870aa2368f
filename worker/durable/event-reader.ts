/**
 * One reader of an event stream, as the platform shows it.
 *
 * 1. workerd buffers for a reader that has stopped without any bound; `desiredSize` tells the truth
 * about it. 2. A reader that takes nothing for `EVENTS_STALLED_MS` has stopped. It counts as taking
 * something as soon as it takes a piece of `PIECE_BYTES`, so a line may be slow. 3. A reader that
 * went away before its answer was on its way is found out by the events that it does not take: the
 * platform does not tell of it.
 */
import type { Runtime } from "../runtime.ts";

/** A reader that takes nothing for so long is cut off; it may have stopped for a moment. */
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

  /**
   * What it reads; called once. Not kept here: the platform frees a stream that only its reader
   * held.
   */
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
    // What a reader does not wait for stays in the queue. workerd throws away the queue of a stream
    // that nobody holds any more, and this is the only sign of it.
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
    this.fail("the reader of this event stream is too slow; subscribe again");
  }

  hungUp(): void {
    this.#options.onEnd("CLIENT_CLOSED");
    this.fail("the client of this event stream has hung up");
  }

  close(): void {
    this.#controller?.close();
  }

  /** Also throws away what is queued. */
  fail(reason: string): void {
    this.#controller?.error(new Error(reason));
  }
}
