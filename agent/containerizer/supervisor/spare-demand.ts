/**
 * How many spare supervisors to have: a few always, and after a burst of launches enough for
 * another such burst. A spare costs a little more CPU in all than a fresh supervisor, so the extra
 * ones are made only in a pause.
 */

const SPARES_MAX = 32;
/** Lets the burst's commands load, and their updates reach the framework. */
const PAUSE_MS = 100;
/** Covers work that comes once a minute. */
const KEEP_MS = 90_000;

export class SpareDemand {
  readonly #usual: number;
  /** Launches since the last moment at which none was in progress. */
  #launches = 0;
  #burst = 0;
  #isPaused = false;
  #pause: NodeJS.Timeout | undefined;
  #expiry: NodeJS.Timeout | undefined;

  /** A `usual` of 0 disables spares. */
  constructor(usual: number) {
    this.#usual = usual;
  }

  get toKeep(): number {
    return Math.max(this.#usual, this.#burst);
  }

  /** New spares are started until this many wait. */
  get toMake(): number {
    return this.#isPaused ? this.toKeep : this.#usual;
  }

  launched(): void {
    this.#launches++;
    this.#isPaused = false;
    clearTimeout(this.#pause);
  }

  /** No launch is in progress. Calls `adjust` now, and whenever the numbers change. */
  settled(adjust: () => void): void {
    const launches = Math.min(this.#launches, SPARES_MAX);
    this.#launches = 0;
    if (this.#usual === 0) return;
    // Much smaller bursts do not justify the spares of a large one.
    if (launches > Math.max(2 * this.#usual, this.#burst / 2)) {
      this.#burst = Math.max(this.#burst, launches);
      clearTimeout(this.#expiry);
      this.#expiry = setTimeout(() => {
        this.#burst = 0;
        adjust();
      }, KEEP_MS).unref();
    }
    adjust();
    if (this.#burst === 0) return;
    clearTimeout(this.#pause);
    this.#pause = setTimeout(() => {
      this.#isPaused = true;
      adjust();
    }, PAUSE_MS).unref();
  }

  close(): void {
    clearTimeout(this.#pause);
    clearTimeout(this.#expiry);
  }
}
