/** `--since` and `--timestamps`: dates the lines of a log by its agent's samples. */
import { posix } from "node:path";
import {
  OUTPUT_TIMES_BYTES,
  type OutputMark,
  parseMarks,
  timesPathOf,
} from "../../../../worker/protocol/output-times.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { type AgentPlace, listFolder } from "../../../../worker/sdk/task-io/agent-files.ts";
import { rotatedFiles } from "../../../../worker/sdk/task-io/rotated-log.ts";
import type { OutputSink } from "./task-place.ts";

const LINE_FEED = 0x0a;

export interface TimeChoice {
  readonly sinceMs?: number | undefined;
  readonly timestamps?: boolean | undefined;
}

/**
 * Sizes count from the beginning of the oldest rotated file. The last mark is the log as it is now.
 * An empty log has none. Throws a `SchedulerError`.
 */
export async function readMarks(
  operator: Operator,
  { agentId, path: newest }: AgentPlace,
): Promise<readonly OutputMark[]> {
  const files = await listFolder(operator, { agentId, path: posix.dirname(newest) });
  const older = rotatedFiles(newest, files).map((file) => file.path);
  const marks: OutputMark[] = [];
  for (const path of [...older.toReversed(), newest]) {
    const [log, times] = [path, timesPathOf(path)].map((wanted) =>
      files.find((file) => posix.basename(file.path) === posix.basename(wanted)),
    );
    const [base, size] = [marks.at(-1)?.size ?? 0, Number(log?.size ?? 0)];
    if (size === 0) continue;
    const range = { path: timesPathOf(path), offset: 0, length: OUTPUT_TIMES_BYTES };
    const text = times && new TextDecoder().decode((await operator.readFile(agentId, range)).data);
    const earlier = parseMarks(text ?? "").filter((mark) => mark.size < size);
    const now = { size, timeMs: Number((log?.mtime?.nanoseconds ?? 0n) / 1_000_000n) };
    marks.push(...[...earlier, now].map((mark) => ({ ...mark, size: base + mark.size })));
  }
  return marks;
}

/** Where reading starts: on the last older byte, which shows whether a line begins after it. */
export function offsetSince(marks: readonly OutputMark[], sinceMs = 0): number {
  return (marks.findLast(({ timeMs }) => timeMs < sinceMs)?.size ?? 1) - 1;
}

/** A line has the time of its first byte. Bytes beyond the marks are dated as they arrive. */
export function timedSink(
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
