/**
 * Generates long answers on demand: the state documents and the long operator calls.
 *
 * 1. A short, quick answer is sent whole, with its length.
 * 2. At most `READS_AT_ONCE` are in progress. Later reads queue, or are refused if the queue is
 *    full.
 * 3. A reader that stalls for `STALLED_MS` is cut off, because its snapshot pins memory.
 */

import type { CancelTimer, Runtime } from "../runtime/runtime.ts";
import { joinBytes } from "../std/binary.ts";
import type { Piece, Slice, Slices } from "./slices.ts";

const READS_AT_ONCE = 16;
const READS_WAITING = 500;
const STALLED_MS = 30_000;
/** Beyond either limit the answer is streamed, so that its first byte leaves within 100 ms. */
const WHOLE_LENGTH = 256 * 1024;
const WHOLE_MS = 30;
/**
 * Shorter answers get more time, so that a small cluster's are whole even while the code is cold.
 */
const SHORT_LENGTH = 16 * 1024;
const SHORT_MS = 70;

export interface LongRead {
  readonly pieces: Iterable<Piece>;
  /** Called once, when the read finishes or is abandoned. */
  close(): void;
}

export class LongReads {
  readonly #slices: Slices;
  readonly #runtime: Runtime;
  /** The functions that fail each streamed answer. */
  readonly #open = new Set<(error: unknown) => void>();
  readonly #waiting: (() => void)[] = [];
  #reading = 0;
  /** How many lives of the master have ended. */
  #life = 0;

  constructor(slices: Slices, runtime: Runtime) {
    this.#runtime = runtime;
    this.#slices = slices;
  }

  /** Calls `begin` between two turns, once the read is admitted. Undefined: the queue is full. */
  async body(begin: () => LongRead): Promise<Uint8Array | ReadableStream<Uint8Array> | undefined> {
    if (!(await this.enter())) return undefined;
    let read: LongRead | undefined;
    try {
      const life = this.#life;
      read = begin();
      const pieces = read.pieces[Symbol.iterator]();
      const head = await this.#headOf(pieces);
      if (this.#life !== life) throw new LifeOver();
      if (!head.isLast) return this.#stream(read, pieces, head.bytes);
      read.close();
      this.leave();
      return head.bytes;
    } catch (error) {
      read?.close();
      this.leave();
      throw error;
    }
  }

  /** Runs the work in slices and returns its result. Undefined: the queue is full. */
  async work<T>(begin: () => Generator<undefined, T>): Promise<{ readonly value: T } | undefined> {
    if (!(await this.enter())) return undefined;
    try {
      const life = this.#life;
      const work = begin();
      for (;;) {
        const { done, value } = await this.#slices.next(() => this.#slices.takeSteps(work));
        if (done === true) return { value };
        if (this.#life !== life) throw new LifeOver();
      }
    } finally {
      this.leave();
    }
  }

  /** False: the queue is full. After true, call `leave` exactly once. */
  async enter(): Promise<boolean> {
    if (this.#reading < READS_AT_ONCE) {
      this.#reading++;
      return true;
    }
    if (this.#waiting.length >= READS_WAITING) return false;
    await new Promise<void>((resolve) => this.#waiting.push(resolve));
    return true;
  }

  leave(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#reading--;
    else next();
  }

  /** Every read ends with an error: the life whose state they show is over. */
  closeAll(): void {
    this.#life++;
    for (const fail of [...this.#open]) fail(new LifeOver());
  }

  /** As much of the answer as the limits on length and time allow. */
  async #headOf(pieces: Iterator<Piece>): Promise<Slice> {
    const beganMs = this.#runtime.nowMs();
    const slices: Uint8Array[] = [];
    let length = 0;
    for (;;) {
      const { bytes, isLast } = await this.#slices.next(() => this.#slices.takeSlice(pieces));
      slices.push(bytes);
      length += bytes.length;
      const tookMs = this.#runtime.nowMs() - beganMs;
      const isLate = tookMs >= (length < SHORT_LENGTH ? SHORT_MS : WHOLE_MS);
      if (isLast || length >= WHOLE_LENGTH || isLate) {
        return { bytes: joinBytes(slices), isLast };
      }
    }
  }

  /** Sends `head`, then one slice each time the reader asks for more. */
  #stream(read: LongRead, pieces: Iterator<Piece>, head: Uint8Array): ReadableStream<Uint8Array> {
    let controller: ReadableStreamDefaultController<Uint8Array>;
    let cancelStall: CancelTimer | undefined;
    const end = (): void => {
      cancelStall?.();
      if (!this.#open.delete(fail)) return;
      read.close();
      this.leave();
    };
    const fail = (error: unknown): void => {
      end();
      controller.error(error);
    };
    const watch = (): void => {
      cancelStall?.();
      cancelStall = this.#runtime.after(STALLED_MS, () =>
        fail(new Error("the client stopped reading this response; send the request again")),
      );
    };
    const start = (started: typeof controller): void => {
      controller = started;
      if (head.length > 0) controller.enqueue(head);
      watch();
    };
    const pull = async (): Promise<void> => {
      watch();
      while (this.#open.has(fail)) {
        const slice = await this.#slices.next(() => this.#slices.takeSlice(pieces)).catch(fail);
        if (slice === undefined || !this.#open.has(fail)) return;
        const { bytes, isLast } = slice;
        if (bytes.length > 0) controller.enqueue(bytes);
        if (isLast) {
          end();
          controller.close();
        }
        if (bytes.length > 0) return;
      }
    };
    this.#open.add(fail);
    return new ReadableStream<Uint8Array>({ start, pull, cancel: end }, { highWaterMark: 0 });
  }
}

export class LifeOver extends Error {
  override readonly message = "the master is restarting; send the request again";
}
