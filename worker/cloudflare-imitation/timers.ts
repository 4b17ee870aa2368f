/** Makes timers advance the frozen clock, and reports them to the object that set them. */

import { running } from "./caller.ts";
import { realClearTimeout, realSetTimeout, tick } from "./clock.ts";

/** Stands in for the runtime's timer ID, which is unique only within one object. */
class Timer {
  readonly #id: ReturnType<typeof realSetTimeout>;
  #idle = running.getStore()?.idle;

  constructor(run: () => void, delayMs: number | undefined) {
    this.#idle?.countTimer(1);
    this.#id = realSetTimeout(() => {
      tick();
      try {
        run();
      } finally {
        this.#end();
      }
    }, delayMs);
  }

  cancel(): void {
    realClearTimeout(this.#id);
    this.#end();
  }

  #end(): void {
    this.#idle?.countTimer(-1);
    this.#idle = undefined;
  }
}

export function trackTimers(): void {
  Object.assign(globalThis, {
    setTimeout: (run: (...args: unknown[]) => void, delayMs?: number, ...args: unknown[]) =>
      new Timer(() => run(...args), delayMs),
    clearTimeout: (timer: Timer | undefined) => timer?.cancel(),
  });
}
