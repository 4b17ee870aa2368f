/**
 * Reads files on an agent from their ends, and follows them with short reads.
 *
 * A dated log is in the order of its times. Text is only ever added to, or cut at its beginning: a
 * failure never empties the view.
 */
import type { OutputMark } from "../../../protocol/files/output-times.ts";
import { pause } from "../../../sdk/back-off.ts";
import { SchedulerError } from "../../../sdk/error.ts";
import type { AgentPlace } from "../../../sdk/task-io/agent-files.ts";
import { byTime, LineDates } from "../../../sdk/task-io/log-times.ts";
import { RotatedLog, readMarks } from "../../../sdk/task-io/rotated-log.ts";
import type { FoundOutput } from "../../../sdk/task-io/task-output.ts";
import { operator } from "../../client/operator.ts";
import { errorOf } from "../../client/read.ts";
import { Store } from "../../client/store.ts";
import { LineSplitter } from "../../text/log-lines.ts";

export interface LogFile {
  readonly name: string;
  /** In a merged log: the task. */
  readonly source?: string;
  /** When the task's state last changed, which dates the bucket's copy. */
  readonly endedMs?: number;
  find(): Promise<FoundOutput>;
}

export interface Chunk {
  readonly key: number | string;
  readonly name: string;
  readonly lines: readonly string[];
  /** In a dated log: when the lines were written. The bucket's copy has no times. */
  readonly timeMs?: number;
  /** In a merged log: the task that wrote them. */
  readonly source?: string;
}

/** What a view needs of a log. */
export type ShownLog = Pick<
  Log,
  "version" | "arrived" | "isFollowing" | "hasEarlier" | "readEarlier" | "unfinished"
> & { readonly chunks: readonly Chunk[] };

interface LogOptions {
  readonly openingBytes?: number;
  readonly isDated?: boolean;
}

interface Reader extends LogFile {
  readonly splitter: LineSplitter;
  place?: { readonly agentId: string; readonly path: string };
  log?: RotatedLog;
  /** Where the shown text begins in the file; 0 once nothing fits before it. */
  start: number;
  isOpen: boolean;
  /** In a dated log: when the last bytes that were read were written. */
  timeMs?: number;
  readonly dates: LineDates;
  /** In a dated log: the times of the bytes that existed at the opening. */
  marks: readonly OutputMark[];
  readMs: number;
}

/** What is read within this time of the last read was written just now. */
const CURRENT_MS = 1_000;
const PIECE_BYTES = 64 * 1024;
const PAUSE_MS = { least: 300, most: 3_000 };
/** While the view is at the end, older lines go. Otherwise reading stops at the larger bound. */
const KEPT_LINES = { following: 3_000, reading: 20_000 };
const CHUNK_LINES = 200;

export class Log {
  readonly version = new Store(0);
  chunks: Chunk[] = [];
  /** Lines that have arrived in all. */
  arrived = 0;
  isKept = false;
  problem: { readonly error: Error; readonly sinceMs: number } | undefined;
  /** The view sets these two. */
  isFollowing = true;
  hasEnded = false;
  readonly #readers: readonly Reader[];
  readonly #openingBytes: number;
  readonly #isDated: boolean;
  #keys = 0;
  /** New lines never go before those that are shown, even if this browser's clock is behind. */
  #floorMs = 0;

  constructor(
    files: readonly LogFile[],
    { openingBytes = PIECE_BYTES, isDated = false }: LogOptions = {},
  ) {
    this.#isDated = isDated;
    this.#readers = files.map((file) => ({
      ...file,
      splitter: new LineSplitter(),
      start: 0,
      isOpen: false,
      dates: new LineDates(),
      marks: [],
      readMs: 0,
    }));
    this.#openingBytes = openingBytes;
  }

  get unfinished(): readonly Chunk[] {
    return this.#readers.flatMap(({ name, timeMs, splitter: { rest } }, at) =>
      rest ? { key: -1 - at, name, lines: [rest], timeMs } : [],
    );
  }

  get hasEarlier(): boolean {
    return this.#readers.some(({ start }) => start > 0);
  }

  async follow(signal: AbortSignal): Promise<void> {
    for (let pauseMs = PAUSE_MS.least; !signal.aborted; await pause(pauseMs, signal)) {
      if (document.hidden || (!this.isFollowing && this.#lineCount > KEPT_LINES.reading)) continue;
      const { hasEnded, arrived } = this;
      try {
        for (const reader of this.#readers) await this.#read(reader, signal);
        this.problem = undefined;
      } catch (thrown) {
        this.problem = { sinceMs: Date.now(), ...this.problem, error: errorOf(thrown) };
      }
      this.#floorMs = Math.max(...this.#readers.map(({ timeMs = 0 }) => timeMs));
      this.#changed();
      const { error } = this.problem ?? {};
      const isDone = error
        ? SchedulerError.is(error) && !error.retryable
        : this.#readers.every(({ log }) => log?.isAtEnd ?? true);
      if (hasEnded && isDone) return;
      pauseMs = this.arrived > arrived ? PAUSE_MS.least : Math.min(pauseMs * 1.3, PAUSE_MS.most);
    }
  }

  async readEarlier(): Promise<void> {
    for (const reader of this.#readers.toReversed()) {
      const { place, start, name } = reader;
      if (!place || start === 0) continue;
      const offset = Math.max(0, start - PIECE_BYTES);
      const { data, size } = await operator.readFile(place.agentId, {
        path: place.path,
        offset,
        length: start - offset,
      });
      if (size < start)
        throw new Error("The log was rotated. Its earlier parts are in the Files tab.");
      if (reader.start !== start) continue;
      const splitter = new LineSplitter();
      const whole = fromWholeLine(reader, offset, data);
      const at = { offset: reader.start, marks: reader.marks, nowMs: 0 };
      const pieces = new LineDates().cut(whole, at);
      const chunks = pieces.flatMap(({ timeMs, data }, index) => {
        const lines = splitter
          .push(data)
          .concat((index === pieces.length - 1 && splitter.rest) || []);
        return this.#chunked({ name, timeMs: this.#isDated ? timeMs : undefined }, lines);
      });
      this.chunks.unshift(...chunks);
    }
    this.#changed();
  }

  async #read(reader: Reader, signal: AbortSignal): Promise<void> {
    if (reader.isOpen) return this.#readMore(reader);
    const found = await reader.find();
    if (found.source === "BUCKET") {
      this.isKept = true;
      this.#take(reader, found.data, undefined);
    } else {
      const offset = Math.max(0, found.size - this.#openingBytes);
      const { data } = await operator.readFile(
        found.agentId,
        { path: found.path, offset, length: PIECE_BYTES },
        { signal },
      );
      reader.marks = data.length > 0 ? await this.#marksOf(found) : [];
      const onGap = (): void =>
        this.#add(reader, [
          "[some output is missing: the log was rotated before it could be read]",
        ]);
      reader.place = found;
      reader.log = new RotatedLog(operator, {
        ...found,
        offset: offset + data.length,
        signal,
        onGap,
      });
      const whole = fromWholeLine(reader, offset, data);
      this.#takeDated(reader, whole, { offset: reader.start, marks: reader.marks });
    }
    reader.isOpen = true;
    reader.readMs = Date.now();
  }

  async #readMore(reader: Reader): Promise<void> {
    const { log, place } = reader;
    if (!log || !place) return;
    const isCurrent = Date.now() - reader.readMs <= CURRENT_MS;
    let marks: readonly OutputMark[] | undefined;
    let size = 0;
    for await (const bytes of log.next(this.hasEnded)) {
      size += bytes.length;
      // These bytes cannot be read again, so without marks they get the time of their arrival.
      marks ??= isCurrent ? [] : await this.#marksOf(place).catch(() => []);
      this.#takeDated(reader, bytes, { offset: log.newestOffset - bytes.length, marks });
    }
    // The rest of a backlog is as old as its beginning.
    if (size < PIECE_BYTES / 2 || isCurrent) reader.readMs = Date.now();
  }

  async #marksOf(place: AgentPlace): Promise<readonly OutputMark[]> {
    return this.#isDated ? await readMarks(operator, place, "NEWEST") : [];
  }

  /** `offset` is in the newest file. Earlier bytes get the time of its first mark. */
  #takeDated(
    reader: Reader,
    bytes: Uint8Array,
    at: { readonly offset: number; readonly marks: readonly OutputMark[] },
  ): void {
    for (const { timeMs, data } of reader.dates.cut(bytes, { ...at, nowMs: Date.now() }))
      this.#take(reader, data, timeMs);
  }

  #take(reader: Reader, bytes: Uint8Array, timeMs: number | undefined): void {
    if (bytes.length === 0) return;
    if (this.#isDated && timeMs !== undefined)
      reader.timeMs = Math.max(timeMs, reader.timeMs ?? 0, reader.isOpen ? this.#floorMs : 0);
    this.#add(reader, reader.splitter.push(bytes));
  }

  #add(reader: Reader, lines: readonly string[]): void {
    this.chunks.push(...this.#chunked(reader, lines));
    this.arrived += lines.length;
    // The opening is kept whole, or a long stderr would push stdout out.
    if (!this.isFollowing || this.version.get() === 0) return;
    for (let count = this.#lineCount; count > KEPT_LINES.following;) {
      count -= this.chunks.shift()?.lines.length ?? count;
      for (const reader of this.#readers) reader.start = 0;
    }
  }

  #chunked({ name, timeMs }: Pick<Reader, "name" | "timeMs">, lines: readonly string[]): Chunk[] {
    return Array.from({ length: Math.ceil(lines.length / CHUNK_LINES) }, (_, at) => ({
      key: this.#keys++,
      name,
      timeMs,
      lines: lines.slice(at * CHUNK_LINES, (at + 1) * CHUNK_LINES),
    }));
  }

  get #lineCount(): number {
    return this.chunks.reduce((sum, { lines }) => sum + lines.length, 0);
  }

  #changed(): void {
    this.chunks.sort(byTime);
    this.version.set(this.version.get() + 1);
  }
}

/** Drops the line that `offset` cuts, and notes where the rest begins. */
function fromWholeLine(reader: Reader, offset: number, data: Uint8Array): Uint8Array {
  const skipped = offset === 0 ? 0 : data.subarray(0, -1).indexOf(0x0a) + 1;
  reader.start = offset + skipped;
  return data.subarray(skipped);
}
