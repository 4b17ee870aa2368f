/**
 * Makes batches that grow with load. An item leaves at once while few batches are in flight;
 * otherwise it leaves, in order, with all that arrives until one of them is done. No timer is used.
 */

export interface BatcherOptions<Item> {
  readonly inFlightMax: number;
  readonly itemsMax: number;
  /** Bounds the sum of the items' sizes. A larger item leaves alone. */
  readonly size?: { readonly max: number; of(item: Item): number };
  /** Must call `done` once, and must not throw. */
  send(items: readonly Item[], done: () => void): void;
}

export class Batcher<Item> {
  readonly #options: BatcherOptions<Item>;
  readonly #waiting: Item[] = [];
  #inFlight = 0;

  constructor(options: BatcherOptions<Item>) {
    this.#options = options;
  }

  add(items: readonly Item[]): void {
    for (const item of items) this.#waiting.push(item);
    this.#send();
  }

  #send(): void {
    const { inFlightMax, send } = this.#options;
    while (this.#inFlight < inFlightMax && this.#waiting.length > 0) {
      this.#inFlight++;
      send(this.#waiting.splice(0, this.#nextCount()), () => {
        this.#inFlight--;
        this.#send();
      });
    }
  }

  #nextCount(): number {
    const { itemsMax, size } = this.#options;
    if (size === undefined) return itemsMax;
    let [count, sum] = [0, 0];
    for (const item of this.#waiting) {
      sum += size.of(item);
      if (count === itemsMax || sum > size.max) break;
      count++;
    }
    return Math.max(count, 1);
  }
}

/** Fewer senders never wait, so one task, client or agent meets no delay. */
export const BUSY_SENDERS = 3;
const DISTANCE_PER_SENDER_MS = 2;
export const DISTANCE_MAX_MS = 20;

/**
 * How long the next batch should stay behind one with the items of so many senders. Where batches
 * are answered at once they would stay small under load, and each has a fixed cost. The distance
 * lasts only while it gathers as many senders again, which takes about 500 items a second.
 */
export function distanceMs(senders: number): number {
  return senders < BUSY_SENDERS ? 0 : Math.min(senders * DISTANCE_PER_SENDER_MS, DISTANCE_MAX_MS);
}
