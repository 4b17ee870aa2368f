/**
 * A container's input, as the bodies of ATTACH_CONTAINER_INPUT requests. Mesos uses one request
 * with an endless body, but proxies hold such a body back, and browsers cannot send one.
 *
 * 1. Each body names the container, and has the parts that arrived while the previous one was sent.
 * 2. At most two bodies are in memory, so a command that reads slowly slows the source down.
 */
import type * as agent from "../protocol/v1/agent.ts";
import { encodeProtobuf } from "../protocol/wire/protobuf.ts";
import { encodeRecord } from "../protocol/wire/record-io.ts";
import { Inbox } from "./inbox.ts";

type Part = agent.CallAttachContainerInput;

/** A full body stays below 1 MiB, which is nginx's default limit. */
const PIECE_BYTES = 64 * 1024;
const PIECES_PER_BODY = 15;

/** Ends early if `signal` aborts. If `input` throws, so does this, after the earlier parts. */
export async function* inputBursts(
  input: AsyncIterable<Part>,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array<ArrayBuffer>, void> {
  const backlog = new Backlog();
  const stop = (): void => backlog.end();
  signal.addEventListener("abort", stop, { once: true });
  try {
    if (signal.aborted) return;
    void backlog.fill(input);
    let isFirst = true;
    for (let records = await backlog.take(); !signal.aborted; records = await backlog.take()) {
      // Even without input, the agent must check that the container exists.
      if (records.length === 0 && !isFirst) return;
      isFirst = false;
      // The DOM's types take only bytes that are known not to be shared.
      const parts = [backlog.head, ...records].map((record) => record.slice());
      yield new Uint8Array(await new Blob(parts).arrayBuffer());
    }
  } finally {
    stop();
    signal.removeEventListener("abort", stop);
  }
}

/** The records that wait for the next request. */
class Backlog {
  /** The first record, which names the container. */
  head: Uint8Array = new Uint8Array();
  readonly #records = new Inbox<Uint8Array>(Number.POSITIVE_INFINITY);
  #bytes = 0;
  #hasEnded = false;
  #onRoom: (() => void) | undefined;

  async fill(input: AsyncIterable<Part>): Promise<void> {
    try {
      for await (const part of input) {
        if (this.head.length === 0) this.head = recordOf(part);
        else for (const piece of piecesOf(part)) await this.#put(recordOf(piece));
        if (this.#hasEnded) break;
      }
      this.end();
    } catch (error) {
      this.end(error instanceof Error ? error : new Error(String(error)));
    }
  }

  /** Waits for a record, and returns all that wait. Returns none after the end. */
  async take(): Promise<Uint8Array[]> {
    const records: Uint8Array[] = [];
    do {
      const record = await this.#records.take();
      if (record !== undefined) records.push(record);
    } while (this.#records.size > 0);
    this.#bytes = 0;
    this.#onRoom?.();
    return records;
  }

  end(error?: Error): void {
    this.#hasEnded = true;
    this.#records.end(error);
    this.#onRoom?.();
  }

  async #put(record: Uint8Array): Promise<void> {
    if (this.#bytes >= (PIECES_PER_BODY - 1) * PIECE_BYTES && !this.#hasEnded) {
      await new Promise<void>((resolve) => {
        this.#onRoom = resolve;
      });
    }
    this.#bytes += record.length;
    this.#records.put(record);
  }
}

/** Splits long data. Drops heartbeats, because no connection has to stay open. */
function* piecesOf(part: Part): Generator<Part, void> {
  const { type, data, control } = part.process_io ?? {};
  if (type === "CONTROL" && control?.type === "HEARTBEAT") return;
  const bytes = data?.data;
  if (bytes === undefined || bytes.length === 0) yield part;
  else {
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      const piece = { ...data, data: bytes.subarray(at, at + PIECE_BYTES) };
      yield { ...part, process_io: { ...part.process_io, data: piece } };
    }
  }
}

function recordOf(attach_container_input: Part): Uint8Array {
  const call = { type: "ATTACH_CONTAINER_INPUT", attach_container_input } as const;
  return encodeRecord(encodeProtobuf("mesos.v1.agent.Call", call));
}
