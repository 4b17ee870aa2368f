/** Prints a log that is on an agent: all of it or its last lines, and what follows. */
import type { LogPosition } from "../../../../worker/protocol/log-stream.ts";
import type { OutputMark } from "../../../../worker/protocol/output-times.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import type { AgentPlace } from "../../../../worker/sdk/task-io/agent-files.ts";
import { filesBefore } from "../../../../worker/sdk/task-io/log-stream.ts";
import { listRotated, type RotatedFile } from "../../../../worker/sdk/task-io/rotated-log.ts";
import {
  type FollowOptions,
  followFile,
  followPushed,
} from "../../../../worker/sdk/task-io/sandbox.ts";
import type { CommandContext } from "../command.ts";
import { EXIT_INTERRUPTED } from "../exit-code.ts";
import { readPieces } from "./read-pieces.ts";
import type { OutputSink } from "./task-place.ts";

const POLL_MS = { initial: 100, max: 1_000 };
/** How long to wait for an unreachable agent after the writer has ended. */
const GRACE_MS = 15_000;
const PIECE_BYTES = 64 * 1024;
const LINE_FEED = 0x0a;

export interface LogView extends Pick<FollowOptions, "ended" | "signal" | "onGap"> {
  readonly follow: boolean;
  /** Lines; undefined: all. */
  readonly tail: number | undefined;
  readonly sink: OutputSink;
  readonly times?: (TimeChoice & { readonly marks: readonly OutputMark[] }) | undefined;
}

/** `signal` aborts at Ctrl-C, and when `work` is over. Returns the exit code. */
export async function untilInterrupted(
  context: CommandContext,
  work: (signal: AbortSignal) => Promise<number>,
): Promise<number> {
  const leave = new AbortController();
  const offInterrupt = context.onInterrupt(() => leave.abort());
  try {
    const code = await work(leave.signal);
    return leave.signal.aborted ? EXIT_INTERRUPTED : code;
  } finally {
    leave.abort();
    offInterrupt();
  }
}

/** Reads the log and its rotated files as one. Throws a `SchedulerError`. */
export async function printLog(
  operator: Operator,
  place: AgentPlace,
  { follow, tail, sink: plain, times, ...watch }: LogView,
): Promise<void> {
  // Until a task has its own sandbox, `latest` may lead to an earlier task with the same ID.
  const endsAtExit = !place.path.split("/").includes("latest");
  const following = { ...place, ...watch, pollMs: POLL_MS, graceMs: GRACE_MS, endsAtExit };
  let pushed: LogPosition | undefined;
  if (follow && tail === undefined && times === undefined) {
    // The agent pushes the rotated files too, so there is no need to list them first.
    const pieces = followPushed(operator, { ...following, older: [] });
    async function* all(): AsyncGenerator<Uint8Array, void> {
      pushed = yield* pieces;
    }
    for await (const bytes of all()) plain.write(bytes);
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
    : Math.max(last?.offset ?? 0, times ? offsetSince(times.marks, times.sinceMs) : 0);
  const sink = times ? timedSink(plain, { marks: times.marks, offset: start }, times) : plain;
  let offset = start;
  for (const { id, size } of older?.toReversed() ?? []) {
    if (offset < size) {
      // The log may have been rotated again while an older file was printed.
      const { path } = (await listRotated(operator, listed)).find((file) => file.id === id) ?? {};
      const pieces = path ? readPieces(operator, { ...place, path }, { from: offset }) : [];
      for await (const { data } of pieces) {
        if (watch.signal.aborted) return;
        sink.write(data);
        offset += data.length;
      }
      if (offset < size) watch.onGap?.();
    }
    offset = Math.max(0, offset - size);
  }
  const options = { ...following, older };
  if (follow) {
    for await (const bytes of followFile(operator, { ...options, offset })) sink.write(bytes);
    return;
  }
  let end = last?.size;
  const isMoved = older?.length && (await listRotated(operator, listed))[0]?.id !== older[0]?.id;
  for await (const piece of isMoved ? [] : readPieces(operator, place, { from: offset, to: end })) {
    if (watch.signal.aborted) return;
    sink.write(piece.data);
    offset += piece.data.length;
    end ??= piece.size;
  }
  if (end !== undefined && offset >= end) return;
  // A rotation has taken the rest away.
  for await (const bytes of followFile(operator, {
    ...options,
    offset,
    ended: Promise.resolve(),
  })) {
    sink.write(bytes.subarray(0, (end ?? Infinity) - offset));
    offset += bytes.length;
    if (offset >= (end ?? Infinity)) return;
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
    for (let end = Math.min(file.size, total - 1 - base); end > 0; ) {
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

export interface TimeChoice {
  readonly sinceMs?: number | undefined;
  readonly timestamps?: boolean | undefined;
}

/** Where reading starts: on the last older byte, which shows whether a line begins after it. */
function offsetSince(marks: readonly OutputMark[], sinceMs = 0): number {
  return (marks.findLast(({ timeMs }) => timeMs < sinceMs)?.size ?? 1) - 1;
}

/** A line has the time of its first byte. Bytes beyond the marks are dated as they arrive. */
function timedSink(
  sink: OutputSink,
  { marks, offset }: { readonly marks: readonly OutputMark[]; readonly offset: number },
  { sinceMs = 0, timestamps }: TimeChoice,
): OutputSink {
  let position = offset;
  let mark = 0;
  let line: "NEW" | "SHOWN" | "SKIPPED" = "NEW";
  const write = (bytes: Uint8Array): void => {
    const parts: Uint8Array[] = [];
    for (let from = 0; from < bytes.length; ) {
      if (line === "NEW") {
        while ((marks[mark]?.size ?? Infinity) <= position + from) mark++;
        const timeMs = marks[mark]?.timeMs ?? Date.now();
        line = timeMs < sinceMs ? "SKIPPED" : "SHOWN";
        if (timestamps && line === "SHOWN")
          parts.push(Buffer.from(`${new Date(timeMs).toISOString()} `));
      }
      const to = bytes.indexOf(LINE_FEED, from) + 1 || bytes.length;
      if (line === "SHOWN") parts.push(bytes.subarray(from, to));
      if (bytes[to - 1] === LINE_FEED) line = "NEW";
      from = to;
    }
    position += bytes.length;
    if (parts.length > 0) sink.write(Buffer.concat(parts));
  };
  return { write, end: sink.end };
}
