/** Exponential back-off with an upper bound and jitter. */

export interface BackOffOptions {
  readonly initialMs: number;
  readonly maxMs: number;
}

/**
 * The pause before attempt number `attempt` (0 = the first repetition), in ms.
 *
 * Uniform between half of and the whole doubled bound: never at once, never in step. `random` is in
 * [0, 1).
 */
export function backOffMs(options: BackOffOptions, attempt: number, random: number): number {
  const boundMs = Math.min(options.maxMs, options.initialMs * 2 ** Math.min(attempt, 30));
  return boundMs / 2 + (random * boundMs) / 2;
}

/** Bounds what a proxy can ask for. */
const RETRY_AFTER_MS = { least: 100, most: 3_600_000 };

/** The wait that a 429 asks for, given as seconds or as a date. Source: RFC 9110, 10.2.3. */
export function retryAfterMsOf({ status, headers }: Response): number | undefined {
  if (status !== 429) return undefined;
  const text = headers.get("Retry-After") ?? "";
  const ms = /^[\d.]+$/.test(text) ? Number(text) * 1_000 : Date.parse(text) - Date.now();
  if (Number.isNaN(ms)) return undefined;
  return Math.min(Math.max(ms, RETRY_AFTER_MS.least), RETRY_AFTER_MS.most);
}

/** Resolves after `ms`, or at once when `signal` aborts; never rejects. */
export function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve();
    const end = (): void => {
      clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    signal.addEventListener("abort", end, { once: true });
  });
}
