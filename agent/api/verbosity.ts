/** Level 0 logs task events; level 1 adds API requests. A raised level expires. */
const TIMER_MAX_MS = 2 ** 31 - 1;

export class Verbosity {
  #level = 0;
  #timer: NodeJS.Timeout | undefined;

  get level(): number {
    return this.#level;
  }

  /** A later call replaces both level and duration. */
  raise({ level, durationMs }: { readonly level: number; readonly durationMs: number }): void {
    clearTimeout(this.#timer);
    this.#level = level;
    const delayMs = Math.min(Math.max(durationMs, 0), TIMER_MAX_MS);
    this.#timer = setTimeout(() => {
      this.#level = 0;
    }, delayMs);
    this.#timer.unref();
  }
}
