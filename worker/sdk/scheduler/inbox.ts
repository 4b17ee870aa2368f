/**
 * Buffers events between the stream and the framework's code.
 *
 * Invariants:
 * 1. Events leave in the order they came; discarded ones never leave.
 * 2. After `end`, queued events still leave, then `take` returns undefined or throws the error.
 * 3. `room` is resolved exactly while fewer than `limit` events wait: otherwise the reader stops
 *    reading, which slows the master.
 */
export class Inbox<T> {
  readonly #limit: number;
  #queue: T[] = [];
  #end: { readonly error: Error | undefined } | undefined;
  #wakeTaker: (() => void) | undefined;
  #wakeReader: (() => void) | undefined;

  constructor(limit: number) {
    this.#limit = limit;
  }

  get size(): number {
    return this.#queue.length;
  }

  put(event: T): void {
    if (this.#end !== undefined) return;
    this.#queue.push(event);
    this.#wakeTaker?.();
  }

  /** Throws away the waiting events for which `isVoid` holds. */
  discard(isVoid: (event: T) => boolean): void {
    this.amend((event) => (isVoid(event) ? undefined : event));
  }

  /** Replaces each queued event with the result of `change`; undefined removes it. */
  amend(change: (event: T) => T | undefined): void {
    this.#queue = this.#queue.flatMap((event) => change(event) ?? []);
    if (this.#queue.length < this.#limit) this.#wakeReader?.();
  }

  /** Marks the end of the events. Only the first call counts. */
  end(error?: Error): void {
    this.#end ??= { error };
    this.#wakeTaker?.();
    this.#wakeReader?.();
  }

  /** The next event; undefined after the end. One taker at a time. */
  async take(): Promise<T | undefined> {
    while (this.#queue.length === 0) {
      if (this.#end?.error !== undefined) throw this.#end.error;
      if (this.#end !== undefined) return undefined;
      await new Promise<void>((resolve) => {
        this.#wakeTaker = resolve;
      });
      this.#wakeTaker = undefined;
    }
    const event = this.#queue.shift();
    if (this.#queue.length < this.#limit) this.#wakeReader?.();
    return event;
  }

  /** Waits until there is room for one more event, or the end. One waiter at a time. */
  async room(): Promise<void> {
    while (this.#queue.length >= this.#limit && this.#end === undefined) {
      await new Promise<void>((resolve) => {
        this.#wakeReader = resolve;
      });
      this.#wakeReader = undefined;
    }
  }
}
