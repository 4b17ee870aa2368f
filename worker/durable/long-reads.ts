/**
 * Answers that are made while they are read: the state documents and the long calls of the operator
 * API.
 *
 * 1. An answer that is soon made and not long is sent in one piece, with its length. 2. At most
 * `READS_AT_ONCE` are being made; who comes later waits in line, and who finds the line full is
 * turned away. 3. A reader that takes nothing for `STALLED_MS` is cut off: what a snapshot refers
 * to stays in memory while it is open.
 */

import type { CancelTimer, Runtime } from "../runtime.ts";
import { joinBytes, type Piece, type Slice, type Slices } from "./slices.ts";

const READS_AT_ONCE = 16;
const READS_WAITING = 500;
const STALLED_MS = 30_000;
/** Beyond either an answer is sent as it is made: its first byte is wanted within 100 ms. */
const WHOLE_LENGTH = 256 * 1024;
const WHOLE_MS = 30;
/** Below this there is more time: a small cluster's answers are whole while the code is cold. */
const SHORT_LENGTH = 16 * 1024;
const SHORT_MS = 70;

/** What is to be read. */
export interface LongRead {
  readonly pieces: Iterable<Piece>;
  /** Called once, when nobody reads on. */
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

  /**
   * The body of an answer; `begin` is called when the read may begin, between two turns. Undefined:
   * too many are waiting.
   */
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

  /** What comes of the work, which is done in slices. Undefined: too many are waiting. */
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

  /** Waits in line; false: the line is full. Whoever was let in has to `leave`, once. */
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

  /** The whole, or as much of it as is soon made. */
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
        fail(new Error("the reader of this answer has stopped reading; ask again")),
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

class LifeOver extends Error {
  override readonly message = "the master starts afresh; ask again";
}
