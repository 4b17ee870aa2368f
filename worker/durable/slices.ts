/**
 * Runs long work in short slices, between which the platform delivers new requests.
 *
 * 1. A call waits for at most one slice, however many readers there are.
 * 2. Readers take turns in the order in which they ask.
 */

import { encodeUtf8 } from "../protocol/wire/utf8.ts";
import type { Runtime } from "../runtime/runtime.ts";
import { joinBytes } from "../std/binary.ts";

/** A slice ends after this much, whichever comes first. */
const SLICE_MS = 1.5;
const SLICE_LENGTH = 64 * 1024;
/**
 * The cost of a piece beyond its characters: visiting rows takes time even without output. This
 * bounds a slice on the edge, where the clock stands still while code runs.
 */
const PIECE_LENGTH = 64;
const PAUSE_LENGTH = 512;

export type Piece = string | Uint8Array;

export interface Slice {
  readonly bytes: Uint8Array;
  readonly isLast: boolean;
}

const encoder = new TextEncoder();

function join(pieces: readonly Piece[]): Uint8Array {
  const isText = pieces.every((piece) => typeof piece === "string");
  if (isText) return encoder.encode(pieces.join(""));
  return joinBytes(pieces.map((piece) => (typeof piece === "string" ? encodeUtf8(piece) : piece)));
}

/** How many recent slices the metrics cover. */
const SLICES_MEASURED = 1_000;

export class Slices {
  /** A ring of the latest durations. */
  readonly #tookMs: number[] = [];
  #taken = 0;
  readonly #waiting: (() => void)[] = [];
  readonly #runtime: Runtime;
  #running = false;

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
  }

  /** Runs `work` after the waiting slices, or at once if there are none. */
  async next<T>(work: () => T): Promise<T> {
    if (this.#running) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    this.#running = true;
    const began = this.#runtime.monotonicMs();
    try {
      return work();
    } finally {
      this.#tookMs[this.#taken++ % SLICES_MEASURED] = this.#runtime.monotonicMs() - began;
      // A promise would resume before the platform delivers any request; a timer does not.
      this.#runtime.after(0, () => this.#pass());
    }
  }

  /** Takes pieces until a slice is full. Pieces of one iterator are either texts or bytes. */
  takeSlice(pieces: Iterator<Piece>): Slice {
    const endMs = this.#runtime.monotonicMs() + SLICE_MS;
    const taken: Piece[] = [];
    let length = 0;
    while (length < SLICE_LENGTH) {
      const { done, value } = pieces.next();
      if (done === true) return { bytes: join(taken), isLast: true };
      if (value.length > 0) taken.push(value);
      length += value.length > 0 ? value.length + PIECE_LENGTH : PAUSE_LENGTH;
      if (this.#runtime.monotonicMs() >= endMs) break;
    }
    return { bytes: join(taken), isLast: false };
  }

  /** Advances work without output for the length of one slice. */
  takeSteps<T>(work: Generator<undefined, T>): IteratorResult<undefined, T> {
    const endMs = this.#runtime.monotonicMs() + SLICE_MS;
    for (let length = 0; length < SLICE_LENGTH; length += PAUSE_LENGTH) {
      const step = work.next();
      if (step.done === true || this.#runtime.monotonicMs() >= endMs) return step;
    }
    return { done: false, value: undefined };
  }

  /** How long slices have blocked the object. */
  metrics(): Readonly<Record<string, number>> {
    const sorted = this.#tookMs.toSorted((a, b) => a - b);
    return {
      "rimrock/reads/slices": this.#taken,
      "rimrock/reads/slice_ms/p99": sorted[Math.floor(sorted.length * 0.99)] ?? 0,
      "rimrock/reads/slice_ms/max": sorted.at(-1) ?? 0,
    };
  }

  #pass(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#running = false;
    else next();
  }
}
