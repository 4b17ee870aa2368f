/**
 * Dates the lines of logs, and merges logs by those times. No byte is changed, added or reordered
 * within a log, and no line is split by a line of another log.
 */
import type { OutputMark } from "../../protocol/files/output-times.ts";
import { type Clock, sleep } from "../clock.ts";
import { bodyOf } from "./bursts.ts";

const LINE_FEED = 0x0a;
/** How many logs `mergeByTime` opens at once. */
const OPENED_AT_ONCE = 16;
const PATIENCE_MS = 3_000;

/** Lines that have the same time. The first and the last may be parts of lines. */
export interface DatedBytes {
  readonly timeMs: number;
  readonly data: Uint8Array;
}

/** In a followed log, this separates what had been written from what arrives later. */
export const CAUGHT_UP: DatedBytes = { timeMs: Infinity, data: new Uint8Array() };

/** Dates one log. A line has the time of its first byte. */
export class LineDates {
  /** The time of the line that has not ended yet. */
  #openMs: number | undefined;

  /** `offset`: where `bytes` begin, as the marks count. Bytes beyond the marks get `nowMs`. */
  cut(
    bytes: Uint8Array,
    at: { readonly offset: number; readonly marks: readonly OutputMark[]; readonly nowMs: number },
  ): readonly DatedBytes[] {
    const { offset, marks, nowMs } = at;
    const pieces: DatedBytes[] = [];
    for (let from = 0, mark = 0; from < bytes.length;) {
      while ((marks[mark]?.size ?? Infinity) <= offset + from) mark++;
      const timeMs = this.#openMs ?? marks[mark]?.timeMs ?? nowMs;
      const last = this.#openMs === undefined ? (marks[mark]?.size ?? Infinity) - offset - 1 : from;
      const to = bytes.indexOf(LINE_FEED, last) + 1 || bytes.length;
      pieces.push({ timeMs, data: bytes.subarray(from, to) });
      this.#openMs = bytes[to - 1] === LINE_FEED ? undefined : timeMs;
      from = to;
    }
    return pieces;
  }
}

/** Oldest first. */
export function byTime<T extends { readonly timeMs?: number }>(a: T, b: T): number {
  return (a.timeMs ?? 0) - (b.timeMs ?? 0);
}

/**
 * Yields the pieces of all logs, oldest first; at equal times, the earlier log goes first. It holds
 * one piece of each log. A followed log is read only up to `CAUGHT_UP`, and is left open.
 */
export async function* mergeByTime<T extends Pick<DatedBytes, "timeMs">>(
  logs: readonly AsyncIterator<T, void>[],
): AsyncGenerator<T, void> {
  const heads: (T | undefined)[] = [];
  const advance = async (at: number): Promise<void> => {
    const next = await logs[at]?.next();
    heads[at] = next?.done || next?.value.timeMs === CAUGHT_UP.timeMs ? undefined : next?.value;
  };
  const unopened = [...logs.keys()];
  const open = async (): Promise<void> => {
    for (let at = unopened.shift(); at !== undefined; at = unopened.shift()) await advance(at);
  };
  await Promise.all(Array.from({ length: OPENED_AT_ONCE }, open));
  for (;;) {
    let first: T | undefined;
    for (const head of heads) if (head && (!first || byTime(head, first) < 0)) first = head;
    if (first === undefined) return;
    yield first;
    await advance(heads.indexOf(first));
  }
}

/** Yields `CAUGHT_UP` early if a followed log stalls, so that it does not hold up the others. */
export async function* withoutStalls(
  clock: Clock,
  log: AsyncGenerator<DatedBytes, void>,
): AsyncGenerator<DatedBytes, void> {
  for (let piece: DatedBytes | undefined; piece !== CAUGHT_UP;) {
    const [next, timer] = [log.next(), new AbortController()];
    const late = sleep(clock, PATIENCE_MS, timer.signal);
    const isLate = !(await Promise.race([next, late]).finally(() => timer.abort()));
    if (isLate) yield CAUGHT_UP;
    const result = await next;
    if (result.done) return;
    piece = result.value;
    yield piece;
    if (isLate) break;
  }
  yield* log;
}

/** Puts a text before each line. */
export async function* withLinePrefix(
  log: AsyncIterable<DatedBytes>,
  prefixOf: (timeMs: number) => string,
): AsyncGenerator<DatedBytes, void> {
  let isLineStart = true;
  for await (const piece of log) {
    const { timeMs, data } = piece;
    if (data.length === 0) {
      yield piece;
      continue;
    }
    const prefix = new TextEncoder().encode(prefixOf(timeMs));
    const parts: Uint8Array[] = [];
    for (let from = 0; from < data.length;) {
      const to = data.indexOf(LINE_FEED, from) + 1 || data.length;
      if (isLineStart) parts.push(prefix);
      parts.push(data.subarray(from, to));
      isLineStart = data[to - 1] === LINE_FEED;
      from = to;
    }
    yield { timeMs, data: bodyOf(parts) };
  }
}
