/**
 * Virtual time: what is to happen when. Things of the same moment happen in the order in which they
 * were asked for.
 */

export interface Timer {
  cancelled: boolean;
}

interface Entry extends Timer {
  readonly atMs: number;
  readonly order: number;
  readonly action: () => void;
}

export class Clock {
  /** ms since 1970. */
  nowMs = 1_000_000_000_000;
  /** Runs when an action is scheduled for the present moment. */
  onDueNow: (() => void) | undefined;
  #heap: Entry[] = [];
  #order = 0;
  #failure: { readonly thrown: unknown } | undefined;

  after(delayMs: number, action: () => void): Timer {
    return this.at(this.nowMs + delayMs, action);
  }

  /** A time in the past counts as now. */
  at(atMs: number, action: () => void): Timer {
    const due = Math.max(Math.ceil(atMs), this.nowMs);
    const entry: Entry = { atMs: due, order: this.#order++, action, cancelled: false };
    const heap = this.#heap;
    let at = heap.push(entry) - 1;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      const other = heap[parent] as Entry;
      if (isBefore(other, entry)) break;
      heap[at] = other;
      heap[parent] = entry;
      at = parent;
    }
    if (due === this.nowMs) this.onDueNow?.();
    return entry;
  }

  /** Makes `runUntil` throw. For code in promises, whose exceptions would not reach it. */
  fail(thrown: unknown): void {
    this.#failure ??= { thrown };
  }

  /**
   * Runs every action that is due by `endMs`, or stops early once `until` holds. Promises take no
   * virtual time: all that an action resolves runs before the next action.
   */
  async runUntil(endMs: number, until: () => boolean = () => false): Promise<void> {
    // `#drain` must be called from a microtask.
    await undefined;
    await this.#drain();
    for (let first = this.#heap[0]; first !== undefined; first = this.#heap[0]) {
      if (first.atMs > endMs) break;
      this.#pop();
      if (first.cancelled) continue;
      this.nowMs = first.atMs;
      first.action();
      await this.#drain();
      if (until()) return;
    }
    this.nowMs = endMs;
  }

  /** When the next action is due. Infinite if there is none. */
  get nextMs(): number {
    while (this.#heap[0]?.cancelled) this.#pop();
    return this.#heap[0]?.atMs ?? Number.POSITIVE_INFINITY;
  }

  /** Runs one action if it is due now. For a caller that moves `nowMs` itself. */
  runDue(): boolean {
    if (this.nextMs > this.nowMs) return false;
    const first = this.#heap[0];
    this.#pop();
    first?.action();
    return true;
  }

  /** Returns what `fail` was given, and forgets it. */
  takeFailure(): { readonly thrown: unknown } | undefined {
    const failure = this.#failure;
    this.#failure = undefined;
    return failure;
  }

  /** Node runs a tick that a microtask has queued only when no microtask is left. */
  #drain(): Promise<void> {
    return new Promise((resolve, reject) => {
      process.nextTick(() => (this.#failure ? reject(this.#failure.thrown) : resolve()));
    });
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop();
    if (last === undefined || heap.length === 0) return;
    let at = 0;
    for (;;) {
      const left = heap[2 * at + 1];
      const right = heap[2 * at + 2];
      if (left === undefined) break;
      const child = right !== undefined && isBefore(right, left) ? 2 * at + 2 : 2 * at + 1;
      const smaller = heap[child] as Entry;
      if (isBefore(last, smaller)) break;
      heap[at] = smaller;
      at = child;
    }
    heap[at] = last;
  }
}

function isBefore(a: Entry, b: Entry): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}
