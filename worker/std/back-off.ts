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

/** The wait that a Retry-After header asks for, as seconds or a date. Source: RFC 9110, 10.2.3. */
export function parseRetryAfterMs(text: string, nowMs: number): number | undefined {
  const ms = /^[\d.]+$/.test(text) ? Number(text) * 1_000 : Date.parse(text) - nowMs;
  if (Number.isNaN(ms)) return undefined;
  return Math.min(Math.max(ms, RETRY_AFTER_MS.least), RETRY_AFTER_MS.most);
}
