/** A connection to an instance. What it reads goes to its current user, past Node's streams. */

import { Socket } from "node:net";
import type { Address } from "../../worker/protocol/services/endpoints.ts";
import { errnoOf } from "../system/files.ts";

type Written = (error?: Error | null) => void;

/** Few, because a body of tiny chunks queues several objects for each byte. */
const QUEUED_BYTES = 1_024;
/** All connections share it, because each read is copied at once. */
const READ_BUFFER = Buffer.allocUnsafeSlow(64 * 1_024);

export interface SocketUser {
  /** As Latin-1. */
  onBytes(bytes: string): void;
  /** Undefined: the instance has closed the connection in order. */
  onClose(errno: string | undefined): void;
}

export class InstanceSocket extends Socket {
  readonly instance: Address;
  /** STREAM: it has switched protocols, and is read like any socket. */
  user: SocketUser | "STREAM" | undefined;
  isReusable = true;
  /** Set once it has been in the pool. */
  idleTimer: NodeJS.Timeout | undefined;
  /** The kernel reports a reset only once, so reading sees an orderly end after a failed write. */
  #wasReset = false;

  constructor(instance: Address) {
    const options = {
      writable: true,
      writableHighWaterMark: QUEUED_BYTES,
      onread: { buffer: READ_BUFFER, callback: (length: number) => this.#received(length) },
    };
    super(options);
    this.instance = instance;
    this.on("end", () => this.#ended());
    this.on("error", (error) => this.#closed(errnoOf(error)));
    try {
      this.connect(instance.port, instance.ip).setNoDelay().setKeepAlive(true, 15_000);
    } catch (cause) {
      // Node throws on an invalid port, and an agent reports its instances' addresses itself.
      this.destroy(new Error("invalid address", { cause }));
    }
  }

  #received(length: number): boolean {
    if (this.user === "STREAM") return this.push(Buffer.from(READ_BUFFER.subarray(0, length)));
    if (this.user === undefined) this.destroy();
    else this.user.onBytes(READ_BUFFER.toString("latin1", 0, length));
    return true;
  }

  /**
   * libuv reports a reset that arrives with the last bytes as an orderly end. An empty write sends
   * nothing, but fails at once with the connection's error, unless another write is waiting.
   */
  #ended(): void {
    if (this.user === "STREAM") return;
    if (this.user) super._write("", "latin1", (error) => this.#written(error, () => {}));
    this.#closed(this.#wasReset ? "ECONNRESET" : undefined);
  }

  #closed(errno: string | undefined): void {
    if (this.user === "STREAM") return;
    this.destroy();
    this.user?.onClose(errno);
  }

  override _write(chunk: unknown, encoding: BufferEncoding, done: Written): void {
    super._write(chunk, encoding, (error) => this.#written(error, done));
  }

  override _writev(chunks: { chunk: unknown; encoding: BufferEncoding }[], done: Written): void {
    super._writev?.(chunks, (error) => this.#written(error, done));
  }

  /**
   * A server may respond and close before it has read the body (RFC 9112, section 9.5). Node would
   * discard that response with the socket. Reading reaches the connection's end in any case.
   */
  #written(error: Error | null | undefined, done: Written): void {
    const isClosed = error && ["EPIPE", "ECONNRESET"].includes(errnoOf(error));
    if (isClosed) this.isReusable = false;
    // EPIPE means that the instance had closed in order before it reset the connection.
    if (isClosed && errnoOf(error) === "ECONNRESET") this.#wasReset = true;
    done(isClosed ? null : error);
  }
}
