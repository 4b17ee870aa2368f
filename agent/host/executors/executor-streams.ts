/**
 * The open streams of custom executors, which buffer events until they are read.
 *
 * 1. The core knows a stream by a number that is unique within the process.
 * 2. The buffer is bounded: an executor that does not read loses its stream, and catches up when it
 *    resubscribes.
 */
import type * as executor from "../../../worker/protocol/v1/executor.ts";

/** The buffer of one executor holds a few LAUNCH events of the maximum size. */
const WAITING_BYTES = 16 * 1024 * 1024;

/** As in Mesos, the first one comes after this time, not at once. */
const HEARTBEAT_MS = 30 * 60 * 1_000;

/** Encodes an event as one record. */
type Encode = (event: executor.Event) => Uint8Array;

export class ExecutorStreams {
  readonly #streams = new Map<number, Stream>();
  #last = 0;

  /** Calls `ended` once, however the stream ends. */
  open(encode: Encode, ended: () => void): Stream {
    const connection = ++this.#last;
    const stream = new Stream(connection, encode, () => {
      this.#streams.delete(connection);
      ended();
    });
    this.#streams.set(connection, stream);
    return stream;
  }

  /** Drops the event if the stream has ended. */
  send(connection: number, event: executor.Event): void {
    this.#streams.get(connection)?.send(event);
  }

  /** The executor can still read the buffered events. */
  close(connection: number): void {
    this.#streams.get(connection)?.close();
  }

  closeAll(): void {
    for (const stream of [...this.#streams.values()]) stream.close();
  }
}

class Stream {
  readonly connection: number;
  readonly #encode: Encode;
  readonly #ended: () => void;
  readonly #heartbeat: NodeJS.Timeout;
  #waiting: Uint8Array[] = [];
  #bytes = 0;
  #isOpen = true;
  #wake: () => void = () => {};

  constructor(connection: number, encode: Encode, ended: () => void) {
    this.connection = connection;
    this.#encode = encode;
    this.#ended = ended;
    this.#heartbeat = setInterval(() => this.send({ type: "HEARTBEAT" }), HEARTBEAT_MS);
    this.#heartbeat.unref();
  }

  send(event: executor.Event): void {
    if (!this.#isOpen) return;
    const record = this.#encode(event);
    this.#bytes += record.length;
    if (this.#bytes > WAITING_BYTES) {
      this.#waiting = [];
      this.close();
      return;
    }
    this.#waiting.push(record);
    this.#wake();
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    clearInterval(this.#heartbeat);
    this.#wake();
    this.#ended();
  }

  /** Ends when the stream is closed or `signal` aborts. */
  async *records(signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const stop = (): void => this.close();
    signal.addEventListener("abort", stop, { once: true });
    if (signal.aborted) stop();
    for (;;) {
      const record = this.#waiting.shift();
      if (record !== undefined) {
        this.#bytes -= record.length;
        yield record;
      } else if (!this.#isOpen || signal.aborted) {
        return;
      } else {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
    }
  }
}
