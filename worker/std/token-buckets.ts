/** A token bucket for each key. Keys that have long been unused are forgotten, as full buckets. */
import { Recent } from "./recent.ts";

const KEYS = 10_000;

export interface Rate {
  readonly perSecond: number;
  /** How much may be spent at once. */
  readonly burst: number;
}

export class TokenBuckets {
  readonly #rate: Rate;
  readonly #buckets = new Recent<string, { readonly left: number; readonly atMs: number }>(KEYS);

  constructor(rate: Rate) {
    this.#rate = rate;
  }

  /** Whole seconds until the key may spend again; 0 if it may now. */
  waitSeconds(key: string, nowMs: number): number {
    return Math.max(0, Math.ceil((1 - this.#left(key, nowMs)) / this.#rate.perSecond));
  }

  /** May overdraw the bucket, so that an amount above the burst passes now and is paid later. */
  spend(key: string, nowMs: number, amount = 1): void {
    this.#buckets.set(key, { left: this.#left(key, nowMs) - amount, atMs: nowMs });
  }

  #left(key: string, nowMs: number): number {
    const { perSecond, burst } = this.#rate;
    const { left, atMs } = this.#buckets.get(key) ?? { left: burst, atMs: nowMs };
    return Math.min(burst, left + (Math.max(0, nowMs - atMs) * perSecond) / 1_000);
  }
}
