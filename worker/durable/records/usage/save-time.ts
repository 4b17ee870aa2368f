/** When to save what has accrued in memory: seldom, but before the object is evicted. */
import { MINUTE_MS } from "../../../std/periods.ts";

/** The longest wait, and so the most that a crash loses. */
export const SAVE_MS = 5 * MINUTE_MS;
/** The platform evicts an object 70 to 140 s after its last request, even with a timeout set. */
const QUIET_MS = 50_000;

export class SaveTime {
  #latestMs: number | undefined;
  #quietMs = Number.POSITIVE_INFINITY;

  get dueMs(): number | undefined {
    return this.#latestMs === undefined ? undefined : Math.min(this.#latestMs, this.#quietMs);
  }

  changed(nowMs: number): void {
    this.#latestMs ??= nowMs + SAVE_MS;
    this.#quietMs = nowMs + QUIET_MS;
  }

  /** Forgets the changes so far. `nextMs`: when to save even without a further one. */
  reset(nextMs?: number): void {
    this.#latestMs = nextMs;
    this.#quietMs = Number.POSITIVE_INFINITY;
  }
}
