/** Reads a log that is on an agent: all of it, a time range or its last lines, and what follows. */
import type { LogPosition } from "../../protocol/files/log-stream.ts";
import { type OutputMark, offsetSince } from "../../protocol/files/output-times.ts";
import { SchedulerError } from "../error.ts";
import type { Operator } from "../operator.ts";
import type { AgentPlace } from "./agent-files.ts";
import { type FirstPiece, filesBefore } from "./log-stream.ts";
import { CAUGHT_UP, type DatedBytes, LineDates } from "./log-times.ts";
import { readPieces } from "./read-pieces.ts";
import { listRotated, type RotatedFile } from "./rotated-log.ts";
import { type FollowOptions, followFile, followFrom, followPushed } from "./sandbox.ts";

const POLL_MS = { initial: 100, max: 1_000 };
/** How long to wait for an unreachable agent after the writer has ended. */
const GRACE_MS = 15_000;
const PIECE_BYTES = 64 * 1024;
const LINE_FEED = 0x0a;

export interface TimeRange {
  readonly sinceMs?: number;
  readonly untilMs?: number;
}

export interface LogOptions extends TimeRange, Pick<FollowOptions, "ended" | "signal" | "onGap"> {
  readonly follow: boolean;
  /** Lines; undefined: all. */
  readonly tail?: number;
  /** From `readMarks`. Bytes beyond them are dated as they arrive. */
  readonly marks?: readonly OutputMark[];
  /** From `readFirstPieces`, with the same `tail` and `sinceMs`. The log continues after it. */
  readonly first?: FirstPiece;
  /** Many logs are read side by side. */
  readonly isOneOfMany?: boolean;
}

/**
 * Reads the log and its rotated files as one. A followed log yields `CAUGHT_UP` at the last mark.
 * Throws a `SchedulerError`.
 */
export async function* readLog(
  operator: Operator,
  place: AgentPlace,
  options: LogOptions,
): AsyncGenerator<DatedBytes, void> {
  const { marks = [], sinceMs = 0, untilMs = Infinity } = options;
  const dates = new LineDates();
  let [offset, isBehind] = [0, options.follow];
  for await (const bytes of logBytes(operator, place, options)) {
    if (typeof bytes === "number") offset = bytes;
    else {
      for (const piece of dates.cut(bytes, { offset, marks, nowMs: operator.clock.now() })) {
        if (piece.timeMs > untilMs) return;
        if (piece.timeMs >= sinceMs) yield piece;
      }
      offset += bytes.length;
    }
    if (!isBehind || offset < (marks.at(-1)?.size ?? 0)) continue;
    isBehind = false;
    yield CAUGHT_UP;
  }
}

/** A number is the offset of the bytes after it, from the beginning of the oldest file. */
async function* logBytes(
  operator: Operator,
  place: AgentPlace,
  { follow, tail, marks = [], sinceMs, first, isOneOfMany, ...watch }: LogOptions,
): AsyncGenerator<Uint8Array | number, void> {
  // Until a task has its own sandbox, `latest` may lead to an earlier task with the same ID.
  const endsAtExit = !place.path.split("/").includes("latest");
  const following = { ...place, ...watch, pollMs: POLL_MS, graceMs: GRACE_MS, endsAtExit };
  if (first !== undefined) {
    const { offset, data, position, state } = first;
    yield offset;
    yield data;
    if (state === "EXITED" && endsAtExit) return;
    if (follow) return yield* followFrom(operator, following, position);
    const rest = followFrom(operator, { ...following, ended: Promise.resolve() }, position);
    return yield* upTo(rest, (first.marks.at(-1)?.size ?? 0) - offset - data.length);
  }
  let pushed: LogPosition | undefined;
  if (follow && tail === undefined && sinceMs === undefined) {
    // The agent pushes the rotated files too, so there is no need to list them first.
    yield 0;
    pushed = yield* followPushed(operator, { ...following, older: [] });
    if (pushed === undefined) return;
  }
  const listed = { ...place, signal: watch.signal };
  // Following waits for an unreachable agent, and then looks for rotated files again.
  const older = await listRotated(operator, listed).catch((error) => {
    if (follow && SchedulerError.is(error) && error.retryable) return undefined;
    throw error;
  });
  const last = tail === undefined ? undefined : await findTail(operator, place, tail, older);
  const start = pushed
    ? filesBefore(pushed, older ?? []).reduce((sum, { size }) => sum + size, pushed.offset)
    : Math.max(last?.offset ?? 0, offsetSince(marks, sinceMs));
  yield start;
  let offset = start;
  for (const { id, size } of older?.toReversed() ?? []) {
    if (offset < size) {
      // The log may have been rotated again while an older file was printed.
      const { path } = (await listRotated(operator, listed)).find((file) => file.id === id) ?? {};
      const pieces = path
        ? readPieces(operator, { ...place, path }, { from: offset, isOneOfMany })
        : [];
      for await (const { data } of pieces) {
        if (watch.signal.aborted) return;
        yield data;
        offset += data.length;
      }
      if (offset < size) watch.onGap?.();
    }
    offset = Math.max(0, offset - size);
  }
  const options = { ...following, older };
  if (follow) return yield* followFile(operator, { ...options, offset });
  let end = last?.size;
  const isMoved = older?.length && (await listRotated(operator, listed))[0]?.id !== older[0]?.id;
  const range = { from: offset, to: end, isOneOfMany };
  for await (const piece of isMoved ? [] : readPieces(operator, place, range)) {
    if (watch.signal.aborted) return;
    yield piece.data;
    offset += piece.data.length;
    end ??= piece.size;
  }
  // A rotation may have taken the rest away.
  const rest = followFile(operator, { ...options, offset, ended: Promise.resolve() });
  yield* upTo(rest, (end ?? Infinity) - offset);
}

/** A growing log has no other end. Sends no request if no byte is left. */
async function* upTo(
  log: AsyncIterable<Uint8Array>,
  bytesLeft: number,
): AsyncGenerator<Uint8Array, void> {
  if (bytesLeft <= 0) return;
  for await (const bytes of log) {
    yield bytes.subarray(0, bytesLeft);
    bytesLeft -= bytes.length;
    if (bytesLeft <= 0) return;
  }
}

/** Counts lines as `findTail` does. */
export function lastLines(data: Uint8Array, lines: number | undefined): Uint8Array {
  if (lines === undefined) return data;
  let start = data.length;
  for (let left = lines; left > 0 && start > 0; left--) {
    start = data.subarray(0, start - 1).lastIndexOf(LINE_FEED) + 1;
  }
  return data.subarray(start);
}

interface Tail {
  /** Bytes before the last lines, from the beginning of the oldest file. */
  readonly offset: number;
  /** The size of the newest file at the time of the search. */
  readonly size: number;
}

/** Finds the last `lines` lines. An unterminated last line counts too. */
export async function findTail(
  operator: Operator,
  { agentId, path }: AgentPlace,
  lines: number,
  older: readonly RotatedFile[] = [],
): Promise<Tail> {
  const { size } = await operator.readFile(agentId, { path, offset: 0, length: 0 });
  const files = [{ path, size }, ...older];
  const total = files.reduce((sum, file) => sum + file.size, 0);
  if (lines === 0) return { offset: total, size };
  let [left, base] = [lines, total];
  for (const file of files) {
    base -= file.size;
    // A newline in the last byte does not start another line.
    for (let end = Math.min(file.size, total - 1 - base); end > 0;) {
      const offset = Math.max(0, end - PIECE_BYTES);
      const range = { path: file.path, offset, length: end - offset };
      const { data } = await operator.readFile(agentId, range);
      for (let at = data.length - 1; at >= 0; at--) {
        if (data[at] === LINE_FEED && --left === 0) return { offset: base + offset + at + 1, size };
      }
      end = offset;
    }
  }
  return { offset: 0, size };
}
