/**
 * One budget for the memory that traffic takes in an isolate. The platform's 128 MB are for the
 * isolate, which the edge and the objects of all clusters may share. Their state needs the rest.
 *
 * 1. Caches give way first. Requests wait next. Stream queues may fill two thirds of the budget,
 *    and no request cuts a stream off, because a framework may lose its tasks with it.
 * 2. Each lane serves its waiting requests in order, and admits one of any size while it is nearly
 *    empty. So every request passes eventually, and no lane can starve another.
 * 3. The platform cancels requests and evicts objects without running their `finally`. So memory
 *    is leased, and a lease ends unless a timer of its holder renews it.
 * 4. A request or object may not resolve another's promises or touch its streams. So this holds
 *    only numbers and caches, and holders poll it.
 */

import type { Amount, Lane } from "../api/reserved.ts";

const MB = 1024 * 1024;

export const BUDGET_BYTES = 48 * MB;
/** For the queues of all streams. */
export const QUEUED_BYTES = 32 * MB;
const CACHED_BYTES = 16 * MB;
/** For the large bodies that are still arriving, or wait to be decoded. */
const RECEIVED_BYTES = 16 * MB;
/** A lane that holds no more than this is nearly empty. */
const FLOOR_BYTES = 4 * MB;

export const RENEW_MS = 500;
/** A lease ends after so many sweeps without a renewal. A long computation counts as one. */
const SWEEPS_MISSED = 3;
const SWEEP_MS = 1_000;

/** Identifies one holder. It must not refer to the holder's data, which it may outlive. */
export type Lease = symbol;

/** Plain data, which any request or object may clear. */
export interface Cache {
  clear(): void;
}

interface LaneState {
  bytes: number;
  readonly held: Map<Lease, number>;
  /** The bytes that each waits for, oldest first. */
  readonly waiting: Map<Lease, number>;
}

export class MemoryBudget {
  readonly #lanes = new Map<Lane, LaneState>();
  /** The sweeps since each lease's renewal. */
  readonly #missed = new Map<Lease, number>();
  readonly #caches = new Map<Cache, number>();
  /** The one large body that may exceed the budget, or else all could wait half received. */
  #finisher: Lease | undefined;
  #leasedBytes = 0;
  #cachedBytes = 0;
  #sweptMs = 0;
  #isolate: string | undefined;
  readonly counts = { waits: 0, rejections: 0, streamsCut: 0 };

  /** Lets an object see whether the edge has counted a request in the same budget. */
  get isolate(): string {
    // The platform offers no randomness while it loads modules.
    this.#isolate ??= crypto.randomUUID();
    return this.#isolate;
  }

  /**
   * Replaces what the lease holds with `wanted`, if there is room. If not, it keeps a place in the
   * lane until it asks again or is released.
   */
  take(lease: Lease, wanted: Amount, nowMs: number): boolean {
    this.#missed.set(lease, 0);
    this.#sweep(nowMs);
    const { waiting } = this.#lane(wanted.lane);
    if (!this.#admits(lease, wanted)) {
      waiting.set(lease, wanted.bytes);
      return false;
    }
    waiting.delete(lease);
    this.hold(lease, wanted);
    return true;
  }

  /** Counts memory that is already in use, and renews the lease. */
  hold(lease: Lease, { lane, bytes }: Amount): void {
    this.#missed.set(lease, 0);
    this.#drop(lease);
    if (lane !== "LARGE_BODY" && this.#finisher === lease) this.#finisher = undefined;
    const state = this.#lane(lane);
    state.held.set(lease, bytes);
    state.bytes += bytes;
    this.#leasedBytes += bytes;
    for (const cache of this.#caches.keys()) {
      if (this.#leasedBytes + this.#cachedBytes > BUDGET_BYTES) this.clearCache(cache);
    }
  }

  release(lease: Lease): void {
    if (!this.#missed.delete(lease)) return;
    this.#drop(lease);
    for (const { waiting } of this.#lanes.values()) waiting.delete(lease);
    if (this.#finisher === lease) this.#finisher = undefined;
  }

  waitingIn(lane: Lane): number {
    return this.#lane(lane).waiting.size;
  }

  /** What one set of queues may hold: all that the others leave, and at least an equal share. */
  queueLimit(lease: Lease, nowMs: number): number {
    this.#sweep(nowMs);
    const { bytes, held } = this.#lane("QUEUE");
    const sharers = held.size + (held.has(lease) ? 0 : 1);
    return Math.max(QUEUED_BYTES - bytes + (held.get(lease) ?? 0), QUEUED_BYTES / sharers);
  }

  /** Whether the cache may keep `bytes` more. Other caches make room: their objects may be gone. */
  growCache(cache: Cache, bytes: number): boolean {
    const room = Math.min(CACHED_BYTES, BUDGET_BYTES - this.#leasedBytes) - bytes;
    if (this.#cachedBytes > room) {
      for (const other of this.#caches.keys()) if (other !== cache) this.clearCache(other);
      if (this.#cachedBytes > room) return false;
    }
    this.#caches.set(cache, (this.#caches.get(cache) ?? 0) + bytes);
    this.#cachedBytes += bytes;
    return true;
  }

  clearCache(cache: Cache): void {
    this.#cachedBytes -= this.#caches.get(cache) ?? 0;
    this.#caches.delete(cache);
    cache.clear();
  }

  metrics(nowMs: number): Readonly<Record<string, number>> {
    this.#sweep(nowMs);
    const queued = this.#lane("QUEUE").bytes;
    return {
      "rimrock/memory/budget_bytes": BUDGET_BYTES,
      "rimrock/memory/requests_bytes": this.#leasedBytes - queued,
      "rimrock/memory/streams_bytes": queued,
      "rimrock/memory/caches_bytes": this.#cachedBytes,
      "rimrock/memory/waits": this.counts.waits,
      "rimrock/memory/rejections": this.counts.rejections,
      "rimrock/memory/streams_cut": this.counts.streamsCut,
    };
  }

  #admits(lease: Lease, { lane, bytes }: Amount): boolean {
    const state = this.#lane(lane);
    let ahead = 0;
    for (const [other, wanted] of state.waiting) {
      if (other === lease || ahead > BUDGET_BYTES) break;
      ahead += wanted;
    }
    const own = state.held.get(lease) ?? 0;
    const fits = this.#leasedBytes - own + ahead + bytes <= BUDGET_BYTES;
    if (lane !== "LARGE_BODY") return fits || state.bytes - own + ahead <= FLOOR_BYTES;
    if (fits && state.bytes - own + ahead + bytes <= RECEIVED_BYTES) return true;
    if (ahead === 0) this.#finisher ??= lease;
    return this.#finisher === lease;
  }

  #drop(lease: Lease): void {
    for (const state of this.#lanes.values()) {
      const bytes = state.held.get(lease) ?? 0;
      state.held.delete(lease);
      state.bytes -= bytes;
      this.#leasedBytes -= bytes;
    }
  }

  #sweep(nowMs: number): void {
    // The clock may jump backwards.
    if (Math.abs(nowMs - this.#sweptMs) < SWEEP_MS) return;
    this.#sweptMs = nowMs;
    for (const [lease, missed] of this.#missed) {
      if (missed + 1 >= SWEEPS_MISSED) this.release(lease);
      else this.#missed.set(lease, missed + 1);
    }
  }

  #lane(lane: Lane): LaneState {
    const state = this.#lanes.get(lane) ?? { bytes: 0, held: new Map(), waiting: new Map() };
    this.#lanes.set(lane, state);
    return state;
  }
}
