/**
 * The event streams of operators.
 *
 * 1. A stream starts with a snapshot, which is rendered on demand. Later events follow it.
 * 2. All readers share one log of events, and each reads at its own pace. The log counts toward the
 *    memory budget, and the slowest reader is cut off first.
 */

import type { Snapshot } from "../core/operator/snapshot.ts";
import type { StreamId } from "../protocol/ids.ts";
import type * as master from "../protocol/v1/master.ts";
import type { MessageEncoding } from "../protocol/wire/encoding.ts";
import { encodeRecord } from "../protocol/wire/record-io.ts";
import { EventReader, type StreamEnd } from "../runtime/event-reader.ts";
import { QueueAccount } from "../runtime/queue-account.ts";
import type { CancelTimer, Runtime } from "../runtime/runtime.ts";
import { defined } from "../std/assert.ts";
import { encodeMessage } from "./encode-message.ts";
import type { LongRead } from "./long-reads.ts";
import { readSubscribed } from "./reads.ts";
import type { Piece, Slice, Slices } from "./slices.ts";

/** How far the stream writes ahead of its reader. */
const AHEAD_BYTES = 64 * 1024;

/** A reader that stalls for this long during the snapshot is cut off. */
const STALLED_MS = 30_000;

export interface StreamOptions {
  readonly runtime: Runtime;
  readonly slices: Slices;
  /** Called once for each stream that ends other than by `close`. */
  readonly onEnd: (streamId: StreamId, cause: StreamEnd) => void;
}

interface OperatorStream {
  readonly encoding: MessageEncoding;
  readonly reader: EventReader;
  /** Present until the snapshot has been sent. */
  opening: Opening | undefined;
  /** The number of its next event; undefined until its snapshot is fixed. */
  next: number | undefined;
  /** Numbers of pending events that its reader may not see. */
  readonly hidden: Set<number>;
}

/** The transfer of the snapshot that a stream starts with. */
interface Opening {
  readonly onOpened: () => void;
  cancelStall: CancelTimer;
  /** Arrives when the turn of the subscription is durable. */
  snapshot?: { readonly read: LongRead; readonly pieces: Iterator<Piece> };
  /** Wakes a reader that waits for `snapshot`. */
  wake?: () => void;
  /** The HEARTBEAT that follows the snapshot. */
  heartbeat?: master.Event;
}

export class OperatorStreams {
  readonly #open = new Map<StreamId, OperatorStream>();
  readonly #options: StreamOptions;
  /** The events from the slowest reader's position on, in the encodings that readers use. */
  readonly #log: ReadonlyMap<MessageEncoding, Uint8Array>[] = [];
  /** The number of the first event in the log. */
  #logStart = 0;
  #logBytes = 0;
  readonly #account: QueueAccount;

  constructor(options: StreamOptions) {
    this.#options = options;
    this.#account = new QueueAccount(options.runtime, {
      queuedBytes: () => {
        this.#trim();
        return this.#logBytes;
      },
      cutSlowest: () => {
        const start = this.#logStart;
        // The log shrinks only when all readers at its start have gone.
        for (const { next, reader } of [...this.#open.values()]) if (next === start) reader.cut();
      },
    });
  }

  get ids(): readonly StreamId[] {
    return [...this.#open.keys()];
  }

  get #logEnd(): number {
    return this.#logStart + this.#log.length;
  }

  /** Sends nothing before `begin`. Calls `onOpened` once the snapshot is sent or abandoned. */
  open(id: StreamId, encoding: MessageEncoding, onOpened: () => void): ReadableStream<Uint8Array> {
    const { runtime, onEnd } = this.#options;
    const reader = new EventReader({
      runtime,
      onDrained: () => this.#drained(id),
      onEnd: (cause) => {
        if (this.#forget(id) !== undefined) onEnd(id, cause);
      },
    });
    const opening = { onOpened, cancelStall: runtime.after(STALLED_MS, () => reader.cut()) };
    this.#open.set(id, { encoding, reader, opening, next: undefined, hidden: new Set() });
    return reader.open();
  }

  /** Starts the stream with this snapshot. Events published from now on follow it. */
  begin(streamId: StreamId, snapshot: Snapshot): void {
    const stream = this.#open.get(streamId);
    if (stream?.opening === undefined) {
      snapshot.cold.close();
      return;
    }
    stream.next = this.#logEnd;
    const read = readSubscribed(snapshot, stream.encoding);
    stream.opening.snapshot = { read, pieces: read.pieces[Symbol.iterator]() };
    stream.opening.wake?.();
  }

  /** Sends the event to every operator whose snapshot predates it. */
  publish(event: master.Event, hiddenFrom?: ReadonlySet<StreamId>): void {
    const streams = [...this.#open].filter(([, { next }]) => next !== undefined);
    if (streams.length === 0) return;
    const records = new Map<MessageEncoding, Uint8Array>();
    for (const [id, { hidden, encoding }] of streams) {
      if (hiddenFrom?.has(id)) hidden.add(this.#logEnd);
      if (!records.has(encoding)) records.set(encoding, recordOf(event, encoding));
    }
    this.#log.push(records);
    const bytes = [...records.values()].reduce((sum, { byteLength }) => sum + byteLength, 0);
    this.#logBytes += bytes;
    for (const [, stream] of streams) this.#advance(stream);
    this.#trim();
    this.#account.added(bytes);
  }

  /** Sends a HEARTBEAT, unless the reader is behind and so does not need one. */
  send(streamId: StreamId, event: master.Event): void {
    const stream = this.#open.get(streamId);
    if (stream === undefined) return;
    if (stream.opening !== undefined) stream.opening.heartbeat = event;
    else if (stream.next === this.#logEnd) stream.reader.write(recordOf(event, stream.encoding));
    else stream.reader.cutIfStalled();
  }

  close(streamId: StreamId): void {
    const stream = this.#forget(streamId);
    if (stream === undefined) return;
    // A clean end would hide from the reader that it has missed something.
    if (stream.opening === undefined && stream.next === this.#logEnd) stream.reader.close();
    else stream.reader.fail("the master closed this event stream; subscribe again");
  }

  hungUp(streamId: StreamId): void {
    this.#open.get(streamId)?.reader.hungUp();
  }

  /** Sends the next slice of the snapshot, or the next events. */
  async #drained(streamId: StreamId): Promise<void> {
    const stream = this.#open.get(streamId);
    if (stream === undefined) return;
    if (stream.opening !== undefined) await this.#sendSlice(streamId, stream, stream.opening);
    if (stream.opening !== undefined || !this.#open.has(streamId)) return;
    this.#advance(stream);
    this.#trim();
  }

  async #sendSlice(streamId: StreamId, stream: OperatorStream, opening: Opening): Promise<void> {
    const { reader, encoding } = stream;
    opening.cancelStall();
    while (opening.snapshot === undefined) {
      await new Promise<void>((resolve) => {
        opening.wake = resolve;
      });
    }
    const { pieces } = opening.snapshot;
    for (;;) {
      const slice = await this.#options.slices.next(() => this.#sliceOf(streamId, pieces));
      if (slice === undefined) return;
      if (slice.bytes.length > 0) reader.write(slice.bytes);
      if (slice.isLast) {
        stream.opening = undefined;
        endOpening(opening);
        if (opening.heartbeat !== undefined) reader.write(recordOf(opening.heartbeat, encoding));
        return;
      }
      if (slice.bytes.length > 0) break;
    }
    opening.cancelStall = this.#options.runtime.after(STALLED_MS, () => reader.cut());
  }

  /** Undefined: the stream has ended meanwhile, or ends now. */
  #sliceOf(streamId: StreamId, pieces: Iterator<Piece>): Slice | undefined {
    const { slices, runtime } = this.#options;
    const stream = this.#open.get(streamId);
    try {
      return stream && slices.takeSlice(pieces);
    } catch (error) {
      runtime.logError(
        `could not send the current cluster state to a new event subscriber, so its stream was closed and it must subscribe again: ${String(error)}`,
      );
      stream?.reader.cut();
      return undefined;
    }
  }

  /** Writes pending events for as long as the reader keeps up. */
  #advance(stream: OperatorStream): void {
    if (stream.opening !== undefined || stream.next === undefined) return;
    while (stream.next < this.#logEnd && stream.reader.queuedBytes < AHEAD_BYTES) {
      const number = stream.next++;
      if (stream.hidden.delete(number)) continue;
      const record = this.#log[number - this.#logStart]?.get(stream.encoding);
      if (!stream.reader.write(defined(record, "the log keeps every unsent event"))) return;
    }
  }

  /** Drops the events that every reader has been sent. */
  #trim(): void {
    let start = this.#logEnd;
    for (const { next } of this.#open.values()) start = Math.min(start, next ?? start);
    for (const records of this.#log.splice(0, start - this.#logStart)) {
      for (const record of records.values()) this.#logBytes -= record.byteLength;
    }
    this.#logStart = start;
  }

  /** Returns the stream if it was still open. */
  #forget(streamId: StreamId): OperatorStream | undefined {
    const stream = this.#open.get(streamId);
    this.#open.delete(streamId);
    if (stream?.opening !== undefined) endOpening(stream.opening);
    return stream;
  }
}

function endOpening({ cancelStall, snapshot, onOpened }: Opening): void {
  cancelStall();
  snapshot?.read.close();
  onOpened();
}

function recordOf(event: master.Event, encoding: MessageEncoding): Uint8Array {
  return encodeRecord(encodeMessage("mesos.v1.master.Event", event, encoding));
}
