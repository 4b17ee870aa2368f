/** Repeats a read when it is outdated: one at a time, and the slower it is, the less often. */

const PAUSE_MS = { least: 150, most: 5_000 };
/** The pause after a read, in multiples of its duration. */
const PAUSE_FACTOR = 3;
export const RETRY_MS = 5_000;

export interface RefresherOptions {
  /** Never rejects. */
  read(): Promise<"DONE" | "RETRY">;
  /** Call `resume` when this may have become false. */
  isSuspended(): boolean;
  readonly everyMs?: number;
}

export class Refresher {
  readonly #options: RefresherOptions;
  #isOutdated = true;
  #isBusy = false;
  #isStopped = false;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(options: RefresherOptions) {
    this.#options = options;
  }

  readonly outdate = (): void => {
    this.#isOutdated = true;
    this.resume();
  };

  readonly resume = (): void => {
    if (this.#isOutdated && !this.#isBusy && !this.#isStopped && !this.#options.isSuspended())
      void this.#run();
  };

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  async #run(): Promise<void> {
    clearTimeout(this.#timer);
    this.#isOutdated = false;
    this.#isBusy = true;
    const startMs = performance.now();
    const againMs = (await this.#options.read()) === "RETRY" ? RETRY_MS : this.#options.everyMs;
    if (againMs !== undefined) this.#timer = setTimeout(this.outdate, againMs);
    const pauseMs = (performance.now() - startMs) * PAUSE_FACTOR;
    await new Promise((resolve) =>
      setTimeout(resolve, Math.min(Math.max(pauseMs, PAUSE_MS.least), PAUSE_MS.most)),
    );
    this.#isBusy = false;
    this.resume();
  }
}
