/**
 * Cloudflare evicts an object after 70 to 140 s without events, even if it has timers. workerd
 * keeps such an object for ever, and evicts only those without timers, after 10 s.
 */

import { realNowMs, tick } from "./clock.ts";
import { strict } from "./meter.ts";
import { realClearTimeout, realSetTimeout } from "./timers.ts";

const LOOK_EVERY_MS = 500;

export class IdleWatch {
  readonly #evict: () => void;
  #timers = 0;
  #openEvents = 0;
  #lastEventMs = realNowMs();
  /** Runs only beside the object's own timers: alone it would keep the object awake. */
  #watch: ReturnType<typeof realSetTimeout> | undefined;

  constructor(evict: () => void) {
    this.#evict = evict;
  }

  countTimer(change: number): void {
    this.#timers += change;
    if (this.#timers > 0) this.#watch ??= realSetTimeout(() => this.#look(), LOOK_EVERY_MS);
    else if (this.#watch !== undefined) {
      realClearTimeout(this.#watch);
      this.#watch = undefined;
    }
  }

  /** Returns the function that ends the event. */
  open(): () => void {
    let isOpen = true;
    this.#openEvents++;
    return () => {
      if (isOpen) this.#openEvents--;
      isOpen = false;
      this.#lastEventMs = realNowMs();
    };
  }

  /** A request is in progress until its streamed response has ended. */
  follow(response: Response): Response {
    if (response.body === null || !scriptStreams.has(response.body)) return response;
    const reader = response.body.getReader();
    const end = this.open();
    reader.closed.then(end, end);
    const source: UnderlyingSource = {
      pull: async (controller) => {
        tick();
        const { done, value } = await reader.read();
        if (done) controller.close();
        else controller.enqueue(value);
      },
      cancel: (reason) => {
        tick();
        return reader.cancel(reason);
      },
    };
    return new Response(new ReadableStream(source, { highWaterMark: 0 }), response);
  }

  #look(): void {
    const { evictAfterMs } = strict.settings;
    const isIdle = this.#openEvents === 0 && realNowMs() - this.#lastEventMs >= evictAfterMs;
    if (evictAfterMs > 0 && isIdle) this.#evict();
    else this.#watch = realSetTimeout(() => this.#look(), LOOK_EVERY_MS);
  }
}

/** Other bodies are complete, and would lose their Content-Length if they were followed. */
const scriptStreams = new WeakSet<object>();

export function trackStreams(): void {
  const tracked = new Proxy(ReadableStream, {
    construct: (target, args) => {
      const stream: object = Reflect.construct(target, args);
      scriptStreams.add(stream);
      return stream;
    },
  });
  Object.assign(globalThis, { ReadableStream: tracked });
}
