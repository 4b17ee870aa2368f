/**
 * Batches calls whose senders wait for the response, with one batch in flight.
 *
 * A busy sender makes its next call as soon as it has a response. If the next batch left at that
 * moment, the senders would form two groups that take turns, and need twice the batches. So after
 * a large batch, the next waits until as many calls have come again, but at most `waitMs`.
 */
import { Batcher, type BatcherOptions } from "../std/batcher.ts";

interface Options<Call> extends Pick<BatcherOptions<Call>, "itemsMax" | "size"> {
  /** Resolves when every call has its response. Must not reject. */
  send(calls: readonly Call[]): Promise<void>;
  /** Asked after each batch. */
  waitMs(calls: { readonly answered: number; readonly waiting: number }): number;
  pause(durationMs: number): Promise<void>;
  /** No call waits or is in flight any more. */
  onIdle?(): void;
}

export class CallBatcher<Call> {
  readonly #options: Options<Call>;
  readonly #batcher: Batcher<Call>;
  #waiting = 0;
  #awaited: { readonly calls: number; resolve(): void } | undefined;

  constructor(options: Options<Call>) {
    this.#options = options;
    this.#batcher = new Batcher<Call>({
      ...options,
      // The master has one thread, so a second batch would only wait there.
      inFlightMax: 1,
      send: (calls, done) => void this.#send(calls, done),
    });
  }

  add(call: Call): void {
    if (++this.#waiting === this.#awaited?.calls) this.#awaited.resolve();
    this.#batcher.add([call]);
  }

  async #send(batch: readonly Call[], done: () => void): Promise<void> {
    const { send, pause, itemsMax, onIdle } = this.#options;
    this.#waiting -= batch.length;
    await send(batch);
    const waitMs = this.#options.waitMs({ answered: batch.length, waiting: this.#waiting });
    const calls = Math.min(this.#waiting + batch.length, itemsMax);
    if (waitMs > 0 && this.#waiting < calls) {
      await new Promise<void>((resolve) => {
        this.#awaited = { calls, resolve };
        pause(waitMs).then(resolve, resolve);
      });
    }
    if (this.#waiting === 0) onIdle?.();
    done();
  }
}
