/** Prints a log that is on an agent: all of it or its last lines, and what follows. */
import type { OutputMark } from "../../../worker/protocol/output-times.ts";
import type { AgentPlace } from "../../../worker/sdk/agent-files.ts";
import type { Operator } from "../../../worker/sdk/operator.ts";
import { type FollowOptions, followFile } from "../../../worker/sdk/sandbox.ts";
import type { CommandContext } from "./command.ts";
import { EXIT_INTERRUPTED } from "./exit-code.ts";
import { offsetSince, type TimeChoice, timedSink } from "./log-times.ts";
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

/** Throws a `SchedulerError`. */
export async function printLog(
  operator: Operator,
  place: AgentPlace,
  { follow, tail, sink: plain, times, ...watch }: LogView,
): Promise<void> {
  const { offset: tailOffset, size } =
    tail === undefined ? { offset: 0, size: undefined } : await findTail(operator, place, tail);
  const offset = Math.max(tailOffset, times ? offsetSince(times.marks, times.sinceMs) : 0);
  const sink = times ? timedSink(plain, { marks: times.marks, offset }, times) : plain;
  if (follow) {
    const options = { ...place, ...watch, offset, pollMs: POLL_MS, graceMs: GRACE_MS };
    for await (const bytes of followFile(operator, options)) sink.write(bytes);
    return;
  }
  for await (const { data } of readPieces(operator, place, { from: offset, to: size })) {
    if (watch.signal.aborted) break;
    sink.write(data);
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
  /** Bytes before the last lines. */
  readonly offset: number;
  /** The file's size at the time of the search. */
  readonly size: number;
  /** How many lines the file is short of. */
  readonly missing: number;
}

/** Finds the last `lines` lines. An unterminated last line counts too. */
export async function findTail(
  operator: Operator,
  { agentId, path }: AgentPlace,
  lines: number,
): Promise<Tail> {
  const { size } = await operator.readFile(agentId, { path, offset: 0, length: 0 });
  let left = lines;
  // A newline in the last byte does not start another line.
  let end = size - 1;
  if (lines === 0) return { offset: size, size, missing: 0 };
  while (end > 0) {
    const offset = Math.max(0, end - PIECE_BYTES);
    const { data } = await operator.readFile(agentId, { path, offset, length: end - offset });
    for (let at = data.length - 1; at >= 0; at--) {
      if (data[at] !== LINE_FEED) continue;
      left--;
      if (left === 0) return { offset: offset + at + 1, size, missing: 0 };
    }
    end = offset;
  }
  return { offset: 0, size, missing: size === 0 ? left : left - 1 };
}
