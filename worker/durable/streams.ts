/**
 * The open event streams, of frameworks and of operators. One RecordIO record after the other.
 *
 * 1. The core sends frameworks no more than their readers take (`core/state/outflow.ts`), so a
 * reader is cut off for one reason: it has stopped. 2. As a last resort, for events of a megabyte,
 * all frameworks' readers together leave at most `ALL_STREAMS_QUEUED_BYTES`: the one that leaves
 * most is cut first. 3. The owner hears of every end that it did not ask for, once.
 */
import type { StreamId } from "../protocol/ids.ts";
import type * as scheduler from "../protocol/v1/scheduler.ts";
import type { MessageEncoding } from "../protocol/wire/encoding.ts";
import { encodeRecord } from "../protocol/wire/record-io.ts";
import { encodeMessage } from "./encode-message.ts";
import { EventReader } from "./event-reader.ts";
import { OperatorStreams, type StreamOptions } from "./operator-streams.ts";

/** The object has 128 MB for everything. */
export const ALL_STREAMS_QUEUED_BYTES = 32 * 1024 * 1024;

interface FrameworkStream {
  readonly encoding: MessageEncoding;
  readonly reader: EventReader;
  /** The core waits to hear that its reader has taken everything. */
  isAwaited: boolean;
}

interface Options extends StreamOptions {
  /** The reader has consumed everything that was sent before `awaitReader`. */
  readonly onRead: (streamId: StreamId) => void;
}

export class Streams {
  readonly operators: OperatorStreams;
  readonly #open = new Map<StreamId, FrameworkStream>();
  readonly #options: Options;
  /** At least what is queued in all streams together; counted again when it passes the limit. */
  #queuedAtMost = 0;

  constructor(options: Options) {
    this.#options = options;
    this.operators = new OperatorStreams(options);
  }

  /** A framework's stream. */
  open(streamId: StreamId, encoding: MessageEncoding): ReadableStream<Uint8Array> {
    const reader = new EventReader({
      runtime: this.#options.runtime,
      onDrained: () => this.#drained(streamId),
      onEnd: (cause) => {
        if (this.#open.delete(streamId)) this.#options.onEnd(streamId, cause);
      },
    });
    this.#open.set(streamId, { encoding, reader, isAwaited: false });
    return reader.open();
  }

  /**
   * Sends to a stream that is gone go nowhere: its reader is told everything again when it returns.
   */
  send(streamId: StreamId, event: scheduler.Event): void {
    const stream = this.#open.get(streamId);
    if (stream === undefined) return;
    const record = encodeRecord(encodeMessage("mesos.v1.scheduler.Event", event, stream.encoding));
    stream.reader.write(record);
    this.#queuedAtMost += record.byteLength;
    if (this.#queuedAtMost > ALL_STREAMS_QUEUED_BYTES) this.#cutLargest();
  }

  /** `onRead` is called as soon as the reader has taken everything: at once when it has. */
  awaitReader(streamId: StreamId): void {
    const stream = this.#open.get(streamId);
    if (stream === undefined) return;
    if (stream.reader.queuedBytes === 0) this.#options.onRead(streamId);
    else stream.isAwaited = true;
  }

  /** Somebody who knows says that the reader has gone. */
  hungUp(streamId: StreamId): void {
    this.operators.hungUp(streamId);
    this.#open.get(streamId)?.reader.hungUp();
  }

  /** Ends the stream after everything sent so far. */
  close(streamId: StreamId): void {
    this.operators.close(streamId);
    const stream = this.#open.get(streamId);
    this.#open.delete(streamId);
    stream?.reader.close();
  }

  closeAll(): void {
    for (const streamId of [...this.#open.keys(), ...this.operators.ids]) this.close(streamId);
  }

  #drained(streamId: StreamId): void {
    const stream = this.#open.get(streamId);
    if (stream?.isAwaited !== true) return;
    stream.isAwaited = false;
    this.#options.onRead(streamId);
  }

  #cutLargest(): void {
    const readers = [...this.#open.values()].map(({ reader }) => reader);
    this.#queuedAtMost = readers.reduce((sum, { queuedBytes }) => sum + queuedBytes, 0);
    for (const reader of readers.sort((a, b) => b.queuedBytes - a.queuedBytes)) {
      if (this.#queuedAtMost <= ALL_STREAMS_QUEUED_BYTES) return;
      this.#queuedAtMost -= reader.queuedBytes;
      reader.cut();
    }
  }
}
