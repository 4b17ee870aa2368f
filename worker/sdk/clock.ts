/** The SDK's only source of time and randomness, so that a test can replace both. */

/**
 * The time and timers of a `Scheduler` or an `Operator`. Use `scheduler.clock` for your framework's
 * own timers too, so that they follow the virtual time of a `TestCluster`.
 */
export interface Clock {
  /** Returns the time in milliseconds since 1970, like `Date.now`. */
  now(): number;
  /** Calls `callback` once, after `ms` milliseconds. Returns a function that cancels the call. */
  after(ms: number, callback: () => void): () => void;
}

/** The options that make a client's timing reproducible. `TestCluster.connection` has both. */
export interface ClockOptions {
  /** The source of all times and timers. Default: `systemClock`. */
  readonly clock?: Clock;
  /**
   * Returns a number from 0 up to 1, for the jitter of retries and for the keys by which the master
   * recognizes a repeated request. Default: the platform's random numbers.
   */
  readonly random?: () => number;
}

/** `setTimeout` fires at once if the delay is longer than this, about 25 days. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;

/** The real time, and the platform's timers. */
export const systemClock: Clock = {
  now: () => Date.now(),
  after(ms, callback) {
    const start = (leftMs: number): ReturnType<typeof setTimeout> =>
      leftMs > TIMEOUT_MS_MAX
        ? setTimeout(() => {
            timer = start(leftMs - TIMEOUT_MS_MAX);
          }, TIMEOUT_MS_MAX)
        : setTimeout(callback, leftMs);
    let timer = start(ms);
    return () => clearTimeout(timer);
  },
};

/** Resolves after `ms` milliseconds on `clock`, or at once when `signal` aborts. Never rejects. */
export function sleep(clock: Clock, ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve();
    const end = (): void => {
      cancel();
      signal?.removeEventListener("abort", end);
      resolve();
    };
    const cancel = clock.after(ms, end);
    signal?.addEventListener("abort", end, { once: true });
  });
}

/** `ClockOptions` with the defaults filled in. */
export interface Timing extends Required<ClockOptions> {
  readonly uuid: () => string;
}

export function timingOf({ clock = systemClock, random }: ClockOptions): Timing {
  // A page on plain HTTP has no `crypto.randomUUID`.
  const next = random ?? (() => (crypto.getRandomValues(new Uint8Array(1))[0] ?? 0) / 256);
  const digit = (place: string): string =>
    (place === "x" ? Math.floor(next() * 16) : 8 + Math.floor(next() * 4)).toString(16);
  const uuid = (): string => "xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx".replace(/[xy]/g, digit);
  if (random) return { clock, random, uuid };
  return { clock, random: () => Math.random(), uuid: () => crypto.randomUUID?.() ?? uuid() };
}
