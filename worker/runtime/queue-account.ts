/** Keeps one set of stream queues within its part of the memory budget. */

import { type Lease, RENEW_MS } from "./memory.ts";
import type { CancelTimer, Runtime } from "./runtime.ts";

/** Counting visits every queue, so it waits for this many new bytes. Less needs no lease. */
const STEP_BYTES = 256 * 1024;
/** A timer keeps an object awake, so queues that nobody reads or writes lose their lease. */
const IDLE_RENEWALS = 600_000 / RENEW_MS;

interface Queues {
  queuedBytes(): number;
  /** Cuts off the reader that is furthest behind. */
  cutSlowest(): void;
}

export class QueueAccount {
  readonly #runtime: Runtime;
  readonly #queues: Queues;
  readonly #lease: Lease = Symbol();
  /** What may be added before the next count. */
  #uncountedBytes = STEP_BYTES;
  #countedBytes = 0;
  #idleRenewals = 0;
  #cancelRenewal: CancelTimer | undefined;

  constructor(runtime: Runtime, queues: Queues) {
    this.#runtime = runtime;
    this.#queues = queues;
  }

  /** Call after each write. May cut readers off. */
  added(bytes: number): void {
    this.#uncountedBytes -= bytes;
    if (this.#uncountedBytes < 0) this.#count();
  }

  #count(): void {
    const { memory } = this.#runtime;
    const limit = memory.queueLimit(this.#lease, this.#runtime.nowMs());
    let bytes = this.#queues.queuedBytes();
    for (let before = Number.POSITIVE_INFINITY; bytes > limit && bytes < before;) {
      memory.counts.streamsCut++;
      this.#queues.cutSlowest();
      [before, bytes] = [bytes, this.#queues.queuedBytes()];
    }
    this.#uncountedBytes = Math.min(STEP_BYTES, limit - bytes);
    this.#idleRenewals = bytes === this.#countedBytes ? this.#idleRenewals + 1 : 0;
    this.#countedBytes = bytes;
    this.#cancelRenewal?.();
    if (bytes < STEP_BYTES || this.#idleRenewals > IDLE_RENEWALS) {
      memory.release(this.#lease);
      return;
    }
    memory.hold(this.#lease, { lane: "QUEUE", bytes });
    this.#cancelRenewal = this.#runtime.after(RENEW_MS, () => this.#count());
  }
}
