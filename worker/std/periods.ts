/** Divides time into periods of one length, counted from 1970. */

export const MINUTE_MS = 60_000;
export const HOUR_MS = 60 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;

export interface Span {
  readonly fromMs: number;
  readonly toMs: number;
}

export function periodStartMs(timeMs: number, periodMs: number): number {
  return Math.floor(timeMs / periodMs) * periodMs;
}

export function overlapMs(a: Span, b: Span): number {
  return Math.max(0, Math.min(a.toMs, b.toMs) - Math.max(a.fromMs, b.fromMs));
}

/** Visits each period that the span touches, with the length of their overlap. */
export function forPeriods(
  { fromMs, toMs }: Span,
  periodMs: number,
  visit: (startMs: number, lengthMs: number) => void,
): void {
  for (let atMs = fromMs; atMs < toMs;) {
    const startMs = periodStartMs(atMs, periodMs);
    const endMs = Math.min(startMs + periodMs, toMs);
    visit(startMs, endMs - atMs);
    atMs = endMs;
  }
}
