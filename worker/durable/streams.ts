/**
 * The open RecordIO event streams of frameworks and operators.
 *
 * 1. The core sends a framework no more than it reads, so only a stalled reader is cut off.
 * 2. As a last resort against huge events, what frameworks leave unread counts toward the memory
 *    budget. The reader with the largest backlog is cut off first.
 */

import type { RelayEffect } from "../core/relay/exchange.ts";
import type { StreamId } from "../protocol/ids.ts";
import type * as scheduler from "../protocol/v1/scheduler.ts";
import type { MessageEncoding } from "../protocol/wire/encoding.ts";
import { encodeRecord } from "../protocol/wire/record-io.ts";
import { accountOf, EventReader } from "../runtime/event-reader.ts";
import type { QueueAccount } from "../runtime/queue-account.ts";
import { unreachable } from "../std/assert.ts";
import { encodeMessage } from "./encode-message.ts";
import { OperatorStreams, type StreamOptions } from "./operator-streams.ts";
import type { Delivery } from "./outbox.ts";

interface FrameworkStream {
  readonly encoding: MessageEncoding;
  readonly reader: EventReader;
  /** The core waits for `onRead`. */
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
  readonly #account: QueueAccount;

  constructor(options: Options) {
    this.#options = options;
    this.#account = accountOf(options.runtime, () =>
      [...this.#open.values()].map(({ reader }) => reader),
    );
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

  deliver(delivery: Exclude<Delivery, { readonly type: "EVENTS_STORED" } | RelayEffect>): void {
    switch (delivery.type) {
      case "SEND_EVENT":
        this.send(delivery.streamId, delivery.event);
        return;
      case "AWAIT_READER":
        this.awaitReader(delivery.streamId);
        return;
      case "SEND_SNAPSHOT":
        this.operators.begin(delivery.streamId, delivery.snapshot);
        return;
      case "PUBLISH":
        this.operators.publish(delivery.event, delivery.hiddenFrom);
        return;
      case "SEND_OPERATOR_EVENT":
        this.operators.send(delivery.streamId, delivery.event);
        return;
      case "CLOSE_STREAM":
        this.close(delivery.streamId);
        return;
      default:
        unreachable(delivery);
    }
  }

  /** Drops the event if the stream is gone: the framework catches up when it resubscribes. */
  send(streamId: StreamId, event: scheduler.Event): void {
    const stream = this.#open.get(streamId);
    if (stream === undefined) return;
    const record = encodeRecord(encodeMessage("mesos.v1.scheduler.Event", event, stream.encoding));
    stream.reader.write(record);
    this.#account.added(record.byteLength);
  }

  /** Calls `onRead` once the reader has consumed everything, which may be at once. */
  awaitReader(streamId: StreamId): void {
    const stream = this.#open.get(streamId);
    if (stream === undefined) return;
    if (stream.reader.queuedBytes === 0) this.#options.onRead(streamId);
    else stream.isAwaited = true;
  }

  /** The front door reports that the client has gone. */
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
}
