/**
 * Sends a stream of records to an agent as one request after another. Proxies hold an endless
 * request body back, and browsers cannot send one.
 *
 * 1. Each body has the records that arrived while the previous one was sent.
 * 2. At most two bodies are in memory, so an agent that reads slowly slows the source down.
 */
import { backOffMs } from "../../std/back-off.ts";
import { sleep, type Timing } from "../clock.ts";
import { SchedulerError } from "../error.ts";

/** With one more record of 64 KiB, a body stays below 1 MiB, which is nginx's default limit. */
const BODY_BYTES = 14 * 64 * 1024;
const BACK_OFF = { initialMs: 100, maxMs: 3_000 };
/** How long a request is repeated. */
const PATIENCE_MS = 60_000;

/** The records that wait for the next request. */
export class Bursts {
  readonly #records: Uint8Array[] = [];
  #bytes = 0;
  #end: { readonly error: Error | undefined } | undefined;
  #waiting: (() => void)[] = [];

  get hasEnded(): boolean {
    return this.#end !== undefined;
  }

  put(record: Uint8Array): void {
    if (this.hasEnded) return;
    this.#records.push(record);
    this.#bytes += record.length;
    this.#wake();
  }

  /** Resolves when the next body has room for a record, or after the end. */
  async room(): Promise<void> {
    while (this.#bytes >= BODY_BYTES && !this.hasEnded) await this.#change();
  }

  /** The queued records still leave. Then `take` returns none, or throws the error. */
  end(error?: Error): void {
    this.#end ??= { error };
    this.#wake();
  }

  /** Waits for a record, and returns as many as fit one body. */
  async take(): Promise<Uint8Array[]> {
    while (this.#records.length === 0 && !this.hasEnded) await this.#change();
    if (this.#records.length === 0 && this.#end?.error) throw this.#end.error;
    let [count, bytes] = [0, 0];
    for (const { length } of this.#records) {
      if (bytes >= BODY_BYTES) break;
      count++;
      bytes += length;
    }
    this.#bytes -= bytes;
    this.#wake();
    return this.#records.splice(0, count);
  }

  #change(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #wake(): void {
    for (const wake of this.#waiting.splice(0)) wake();
  }
}

export function bodyOf(records: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const body = new Uint8Array(records.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const record of records) {
    body.set(record, at);
    at += record.length;
  }
  return body;
}

/** Repeats a request for up to a minute, while it fails in a way that `mayRepeat` accepts. */
export async function repeating<T>(
  { clock, random }: Timing,
  request: (attempt: number) => Promise<T>,
  mayRepeat: (error: SchedulerError) => boolean,
  signal: AbortSignal,
): Promise<T> {
  let deadlineMs: number | undefined;
  for (let attempt = 0; ; attempt++) {
    try {
      return await request(attempt);
    } catch (error) {
      if (!SchedulerError.is(error) || !mayRepeat(error) || signal.aborted) throw error;
      const waitMs = error.retryAfterMs ?? backOffMs(BACK_OFF, attempt, random());
      deadlineMs ??= clock.now() + PATIENCE_MS;
      if (clock.now() + waitMs > deadlineMs) throw error;
      await sleep(clock, waitMs, signal);
    }
  }
}
