/** The lines of a time range, from one task or several. They are read once. */
import { mergeByTime } from "../../../sdk/task-io/log-times.ts";
import type { TimeRange } from "../../../sdk/task-io/read-log.ts";
import { Store } from "../../client/store.ts";
import { LineSplitter } from "../../text/log-lines.ts";
import { datedBytes } from "./files.ts";
import type { Chunk, LogFile, ShownLog } from "./log.ts";

export const RANGE_LINES = 5_000;

export class RangeLog implements ShownLog {
  readonly version = new Store(0);
  readonly unfinished = [];
  readonly hasEarlier = false;
  readonly arrived = 0;
  readonly chunks: Chunk[] = [];
  readonly problems = new Set<string>();
  isFollowing = false;
  /** The range has more than `RANGE_LINES` lines. */
  isCut = false;

  async readEarlier(): Promise<void> {}

  async read(files: readonly LogFile[], range: TimeRange, signal: AbortSignal): Promise<void> {
    const { problems } = this;
    async function* linesOf(file: LogFile) {
      const [splitter, { name, source }] = [new LineSplitter(), file];
      let timeMs = 0;
      for await (const piece of datedBytes(file, { ...range, signal, problems })) {
        timeMs = piece.timeMs;
        yield { name, source, timeMs, lines: splitter.push(piece.data) };
      }
      if (splitter.rest) yield { name, source, timeMs, lines: [splitter.rest] };
    }
    const chunks: Chunk[] = [];
    let left = RANGE_LINES;
    for await (const chunk of mergeByTime(files.map(linesOf))) {
      if (signal.aborted) return;
      const lines = chunk.lines.slice(0, left);
      if (lines.length > 0) chunks.push({ ...chunk, key: chunks.length, lines });
      left -= lines.length;
      this.isCut = lines.length < chunk.lines.length;
      if (this.isCut) break;
    }
    this.chunks.push(...chunks);
    this.version.set(1);
  }
}
