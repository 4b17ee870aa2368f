/** `--since` and `--timestamps`: dates the lines of a log by its agent's samples. */
import type { OutputMark } from "../../../../worker/protocol/output-times.ts";
import type { OutputSink } from "./task-place.ts";

const LINE_FEED = 0x0a;

export interface TimeChoice {
  readonly sinceMs?: number | undefined;
  readonly timestamps?: boolean | undefined;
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
