/** The memory of one request, from the first bytes of its body until its response. */

import type { Amount, Lane, Reserved } from "../api/reserved.ts";
import { REQUEST_JSON } from "../protocol/limits.ts";
import { type Lease, RENEW_MS } from "./memory.ts";
import type { CancelTimer, Runtime } from "./runtime.ts";

/** A body up to this size costs no more than the request itself: polls, acknowledgements. */
export const UNCOUNTED_BYTES = 4 * 1024;
export const SMALL_BYTES = 128 * 1024;

/** Some Mesos clients never retry, so a request waits. The SDK gives up after 15 s. */
export const ROOM_WAIT_MS = 8_000;
const POLL_MS = { first: 2, last: 50 };
/** Each may hold a small body. */
const LARGE_BODIES_WAITING = 64;

/** While others wait, a body must arrive at 256 KB a second. */
const SLOW = { renewals: 2_000 / RENEW_MS, bytes: 512 * 1024 };
/** A request that waits for something else, such as a container's exit, must not block others. */
const DECODED_RENEWALS = 30_000 / RENEW_MS;

/** The completion of "too many …" in the error of a request that finds no room. */
export const NO_ROOM = { what: "large requests at the same time", waitSeconds: 1 } as const;

/** Names the isolate whose memory budget already includes the body of the request. */
export const COUNTED_IN_HEADER = "Rimrock-Counted-In";

export class Reservation {
  readonly #runtime: Runtime;
  readonly #lease: Lease = Symbol();
  #held: Amount | undefined;
  #cancelRenewal: CancelTimer | undefined;
  #waitedMs = 0;
  #isWaiting = false;
  /** Since the last change of lane, or check of the speed. */
  #renewals = 0;
  #bytesAtCheck = 0;
  isRejected = false;
  /** Called when the body arrives slowly while others wait for its lane. */
  onTooSlow: (() => void) | undefined;

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
  }

  get reserved(): Reserved | undefined {
    return this.#held && { ...this.#held, isolate: this.#runtime.memory.isolate };
  }

  /** For a request that is already decoded, and so would gain nothing by waiting. */
  takeNow(wanted: Amount): boolean {
    return this.#take(wanted) || this.reject();
  }

  /** Replaces the reservation, after a wait if necessary. False: it holds nothing any more. */
  async take(wanted: Amount): Promise<boolean> {
    const { memory } = this.#runtime;
    if (this.#take(wanted)) return true;
    if (wanted.lane === "LARGE_BODY") {
      if (memory.waitingIn(wanted.lane) > LARGE_BODIES_WAITING) return this.reject();
      // A body that turns out to be large must not wait at the expense of small ones.
      if (this.#held !== undefined) this.#hold({ ...this.#held, lane: wanted.lane });
    }
    if (this.#waitedMs === 0) memory.counts.waits++;
    this.#isWaiting = true;
    for (let pollMs = POLL_MS.first; this.#waitedMs < ROOM_WAIT_MS;) {
      const fromMs = this.#runtime.nowMs();
      await new Promise<void>((resolve) => this.#runtime.after(pollMs, resolve));
      this.#waitedMs += Math.max(pollMs, this.#runtime.nowMs() - fromMs);
      this.#isWaiting = !this.#take(wanted);
      if (!this.#isWaiting) return true;
      pollMs = Math.min(2 * pollMs, POLL_MS.last);
    }
    return this.reject();
  }

  reject(): false {
    this.isRejected = true;
    this.#runtime.memory.counts.rejections++;
    this.release();
    return false;
  }

  /** Idempotent. */
  release(): void {
    this.#cancelRenewal?.();
    this.#cancelRenewal = undefined;
    this.#held = undefined;
    this.#waitedMs = 0;
    this.#runtime.memory.release(this.#lease);
  }

  #take(wanted: Amount): boolean {
    const isTaken = this.#runtime.memory.take(this.#lease, wanted, this.#runtime.nowMs());
    if (isTaken) this.#hold(wanted);
    return isTaken;
  }

  #hold(amount: Amount): void {
    if (amount.lane !== this.#held?.lane) [this.#renewals, this.#bytesAtCheck] = [0, amount.bytes];
    this.#held = amount;
    this.#runtime.memory.hold(this.#lease, amount);
    this.#cancelRenewal ??= this.#runtime.after(RENEW_MS, () => this.#renew());
  }

  #renew(): void {
    const held = this.#held;
    this.#cancelRenewal = undefined;
    if (held === undefined) return;
    this.#hold(held);
    if (!this.#isWaiting) this.#renewals++;
    if (!isBody(held.lane)) {
      if (this.#renewals >= DECODED_RENEWALS) this.release();
    } else if (this.#renewals >= SLOW.renewals) {
      const isSlow = held.bytes - this.#bytesAtCheck < SLOW.bytes;
      if (!isSlow) [this.#renewals, this.#bytesAtCheck] = [0, held.bytes];
      else if (!this.#isWaiting && this.#runtime.memory.waitingIn(held.lane) > 0)
        this.onTooSlow?.();
    }
  }
}

function isBody(lane: Lane): boolean {
  return lane === "SMALL_BODY" || lane === "LARGE_BODY";
}

/**
 * The peak while a request is decoded and applied. Its content exists as bytes, text, parsed
 * strings, an RPC message, the object's copy and a stored row. Each JSON value takes 80 bytes.
 */
export function decodedBytes({ length, values }: { length: number; values: number }): number {
  return 6 * length + 80 * Math.min(values, REQUEST_JSON.values);
}

/** For an agent's report of this length, which has a JSON value every twelve bytes or so. */
export function reportMemory(length: number, isolate = ""): Reserved | undefined {
  if (length <= UNCOUNTED_BYTES) return undefined;
  return {
    lane: "REPORT",
    bytes: decodedBytes({ length, values: Math.ceil(length / 12) }),
    isolate,
  };
}

/** Runs `work` on a request that an object has received, or returns undefined for lack of room. */
export function ifRoom<T>(
  runtime: Runtime,
  wanted: Reserved | undefined,
  work: () => Promise<T>,
): Promise<T> | undefined {
  if (wanted === undefined || wanted.isolate === runtime.memory.isolate) return work();
  const reservation = new Reservation(runtime);
  if (!reservation.takeNow({ lane: wanted.lane, bytes: wanted.bytes })) return undefined;
  return (async () => await work())().finally(() => reservation.release());
}
