/**
 * Carries the TCP connections of one port forward as two numbered sequences of frames, one each
 * way. The client and the agent both run this; `protocol/link/README.md` says how frames travel.
 *
 * 1. A frame that arrives twice counts once, so a sender repeats whatever may have been lost.
 * 2. A connection sends only as much as its receiver has given it credit for. One that is not read
 *    therefore holds one window of memory, and does not hold up the others.
 * 3. A connection's input ends normally only at the peer's END. Any other end is an error.
 */

import type * as link from "../../protocol/link/messages.ts";
import { describeDecodeError } from "../../protocol/wire/json.ts";
import { decodeProtobuf, encodeProtobuf } from "../../protocol/wire/protobuf.ts";
import { describeRecordError, encodeRecord, RecordDecoder } from "../../protocol/wire/record-io.ts";
import { err, ok, type Result } from "../../std/result.ts";

export type Frame = link.TunnelFrame;

export const TUNNEL_HEARTBEAT_MS = 15_000;
/** A client sends a request at least this often. The agent ends a forward whose client does not. */
export const TUNNEL_RENEW_MS = 60_000;
/** The agent stops reading from the task while this much of its frames is unconfirmed. */
export const UNCONFIRMED_BYTES = 4 * 1024 * 1024;
/** What a frame counts besides its data, so that tiny frames cannot fill the memory. */
export const FRAME_OVERHEAD_BYTES = 256;

const DATA_BYTES = 64 * 1024;
const WINDOWS = {
  // Each credit costs the client a request, so it gives few and large ones.
  CLIENT: { bytes: 2 * 1024 * 1024, creditBytes: 1024 * 1024 },
  AGENT: { bytes: 1024 * 1024, creditBytes: 256 * 1024 },
} as const;

export interface TunnelPorts {
  /** The end that runs here. */
  readonly side: keyof typeof WINDOWS;
  /** Queues an encoded frame for the peer. */
  send(record: Uint8Array): void;
  /** Resolves when the queue has room for more data, or has ended. */
  room(): Promise<void>;
  /** Gets the frames that are not about an open connection's data. */
  handle(frame: Frame): void;
}

/** One TCP connection to a task's port. Make one `read` and one `write` call at a time. */
export interface ForwardedConnection {
  /** Resolves with the next bytes, or undefined after the peer's half-close. Rejects if broken. */
  read(): Promise<Uint8Array | undefined>;
  /** Resolves when there is room for more. Rejects if the connection is broken. */
  write(data: Uint8Array): Promise<void>;
  /** Half-closes the connection: the peer reads the end of the data, and can still respond. */
  end(): void;
  /** Breaks the connection, so that the peer gets a TCP reset. `message` says why. */
  reset(message?: string): void;
  /** Resolves when both directions have ended, or with the reason if the connection breaks. */
  readonly closed: Promise<Error | undefined>;
}

export class Tunnel {
  readonly #ports: TunnelPorts;
  readonly #channels = new Map<number, Channel>();
  #sent = 0;
  #received = 0;

  constructor(ports: TunnelPorts) {
    this.#ports = ports;
  }

  /** The number of the last frame that has arrived. */
  get received(): number {
    return this.#received;
  }

  /** The number of open connections. */
  get size(): number {
    return this.#channels.size;
  }

  send(frame: Frame): void {
    this.#ports.send(encodeFrame({ ...frame, sequence: ++this.#sent }));
  }

  add(connection: number): ForwardedConnection {
    const channel = new Channel({
      side: this.#ports.side,
      send: (frame) => this.send({ ...frame, connection }),
      room: () => this.#ports.room(),
      forget: () => this.#channels.delete(connection),
    });
    this.#channels.set(connection, channel);
    return channel;
  }

  /** Returns the problem if the peer has violated the protocol. */
  receive(frame: Frame): string | undefined {
    const { sequence = 0, connection = 0, type } = frame;
    // A heartbeat has no number.
    if (sequence <= this.#received) return undefined;
    if (sequence !== this.#received + 1) return `frame ${this.#received + 1} is missing`;
    this.#received = sequence;
    const channel = this.#channels.get(connection);
    if (type === "OPEN" && channel) return `connection ${connection} is already open`;
    if (type === "DATA" || type === "END" || type === "CREDIT" || type === "RESET")
      return channel?.receive(frame);
    this.#ports.handle(frame);
    return undefined;
  }

  /** Breaks all connections without sending anything. */
  fail(error: Error): void {
    for (const channel of [...this.#channels.values()]) channel.fail(error);
  }
}

export function encodeFrame(frame: Frame): Uint8Array {
  return encodeRecord(encodeProtobuf("rimrock.link.TunnelFrame", frame));
}

/** Omits a last frame that is cut off, because its sender repeats it. */
export async function* decodeFrames(
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<Result<Frame, string>, void> {
  const decoder = new RecordDecoder(2 * DATA_BYTES);
  for await (const chunk of chunks) {
    const { records, error } = decoder.push(chunk);
    for (const record of records) {
      const frame = decodeProtobuf("rimrock.link.TunnelFrame", record);
      yield frame.ok ? ok(frame.value) : err(describeDecodeError(frame.error));
    }
    if (error !== undefined) yield err(describeRecordError(error));
  }
}

interface ChannelPorts extends Pick<TunnelPorts, "side" | "room"> {
  send(frame: Frame): void;
  forget(): void;
}

class Channel implements ForwardedConnection {
  readonly closed: Promise<Error | undefined>;
  readonly #ports: ChannelPorts;
  readonly #unread: Uint8Array[] = [];
  /** How much this end may still send, and how much the peer may. */
  #credit: number;
  #peerCredit: number;
  /** Read, and not yet credited to the peer. */
  #owedBytes = 0;
  #hasSentEnd = false;
  #hasReceivedEnd = false;
  #outcome: { readonly error: Error | undefined } | undefined;
  #resolveClosed: (error: Error | undefined) => void = () => {};
  #waiting: (() => void)[] = [];

  constructor(ports: ChannelPorts) {
    this.#ports = ports;
    this.#credit = WINDOWS[ports.side === "AGENT" ? "CLIENT" : "AGENT"].bytes;
    this.#peerCredit = WINDOWS[ports.side].bytes;
    this.closed = new Promise((resolve) => {
      this.#resolveClosed = resolve;
    });
  }

  async read(): Promise<Uint8Array | undefined> {
    for (;;) {
      const data = this.#unread.shift();
      if (data !== undefined) {
        this.#giveCredit(data.length + FRAME_OVERHEAD_BYTES);
        return data;
      }
      if (this.#hasReceivedEnd) return undefined;
      if (this.#outcome?.error) throw this.#outcome.error;
      await this.#change();
    }
  }

  async write(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length; at += DATA_BYTES) {
      const data = bytes.subarray(at, at + DATA_BYTES);
      const cost = data.length + FRAME_OVERHEAD_BYTES;
      while (this.#credit < cost && this.#outcome === undefined) await this.#change();
      if (this.#outcome === undefined) await this.#ports.room();
      if (this.#outcome?.error) throw this.#outcome.error;
      if (this.#hasSentEnd) throw new Error("cannot write to a connection after end()");
      this.#credit -= cost;
      this.#ports.send({ type: "DATA", data });
    }
  }

  end(): void {
    if (this.#hasSentEnd || this.#outcome !== undefined) return;
    this.#hasSentEnd = true;
    this.#ports.send({ type: "END" });
    if (this.#hasReceivedEnd) this.#close(undefined);
  }

  reset(message?: string): void {
    if (this.#outcome !== undefined) return;
    this.#ports.send({ type: "RESET", message });
    this.fail(new Error(message ?? "the connection was reset"));
  }

  fail(error: Error): void {
    if (this.#outcome === undefined) this.#close(error);
  }

  receive({ type, data = new Uint8Array(), credit = 0, message }: Frame): string | undefined {
    if (type === "CREDIT") this.#credit += credit;
    else if (type === "RESET") this.fail(new Error(message ?? "the connection was reset"));
    else if (this.#hasReceivedEnd) return "a connection has sent data after its end";
    else if (type === "END") {
      this.#hasReceivedEnd = true;
      if (this.#hasSentEnd) this.#close(undefined);
    } else {
      this.#peerCredit -= data.length + FRAME_OVERHEAD_BYTES;
      if (this.#peerCredit < 0) return "a connection has sent more data than its credit allows";
      // A view would keep the whole chunk in which it arrived.
      if (data.length > 0) this.#unread.push(new Uint8Array(data));
    }
    this.#wake();
    return undefined;
  }

  #giveCredit(bytes: number): void {
    this.#owedBytes += bytes;
    if (this.#owedBytes < WINDOWS[this.#ports.side].creditBytes) return;
    if (this.#hasReceivedEnd || this.#outcome !== undefined) return;
    this.#ports.send({ type: "CREDIT", credit: this.#owedBytes });
    this.#peerCredit += this.#owedBytes;
    this.#owedBytes = 0;
  }

  #close(error: Error | undefined): void {
    this.#outcome = { error };
    this.#ports.forget();
    this.#resolveClosed(error);
    this.#wake();
  }

  #change(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #wake(): void {
    for (const wake of this.#waiting.splice(0)) wake();
  }
}
