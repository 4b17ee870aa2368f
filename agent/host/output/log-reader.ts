/**
 * Reads a log and its rotated files as one, with the file API's guards.
 *
 * 1. No method may run while the log is being rotated: see `LogWatch.betweenRotations`.
 * 2. No file stays open between calls, so a reader holds no disk space.
 * 3. Only the folder of the first read is ever read. The caller was authorized for that one, and
 *    `latest` may lead to another run later.
 */
import { createHash } from "node:crypto";
import type { FileHandle } from "node:fs/promises";
import { dirname } from "node:path";
import {
  LOG_PIECE_BYTES,
  type LogPosition,
  type LogRecord,
  type LogView,
  rotatedFileId,
} from "../../../worker/protocol/files/log-stream.ts";
import {
  joinMarks,
  marksText,
  OUTPUT_TIMES_BYTES,
  offsetSince,
  type SampledFile,
  timesPathOf,
} from "../../../worker/protocol/files/output-times.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf } from "../../system/files.ts";
import { type FilesError, type FilesRoot, openedPath, openSandboxFile } from "../files.ts";
import { continuesDeleted, type LogDrop } from "../upkeep/log-rotation.ts";

/** How many bytes a position's `check` covers: a few lines. */
const CHECKED_BYTES = 256;
/** A task can create any number of files that look rotated. */
const FILES_MAX = 1_000;
/** No log is rotated while `readStart` runs, so it leaves larger searches to the client. */
const START_MAX = { files: 10, tailBytes: 4 * 1024 * 1024 };
const LINE_FEED = 0x0a;

export interface LogFile {
  /** The real path. */
  readonly path: string;
  readonly inode: bigint;
  readonly size: number;
}

export interface LogPiece extends Omit<LogRecord, "state"> {
  readonly isAtEnd: boolean;
  /** The file that is being written, as this read saw it. */
  readonly newest: LogFile;
}

interface OpenLogFile extends LogFile {
  readonly handle: FileHandle;
  readonly id: string;
  /** The path in the file API. */
  readonly name: string;
  readonly mtimeNs: bigint;
}

/** The files from a position on. */
interface Chain {
  /** The ID of the file before them, or "". */
  readonly after: string;
  /** Oldest first. */
  readonly rotated: readonly OpenLogFile[];
  readonly newest: OpenLogFile;
}

export class LogReader {
  readonly #root: FilesRoot;
  readonly #path: string;
  #position: LogPosition;
  /** The ID of the file that has the position, if that file was already rotated. */
  #within: string | undefined;
  #folder: string | undefined;
  #hasGap = false;

  constructor(root: FilesRoot, path: string, position: LogPosition) {
    this.#root = root;
    this.#path = path;
    this.#position = position;
  }

  /** Reads the next piece, which is empty at the end of the log. */
  read(): Promise<Result<LogPiece, FilesError>> {
    return this.#withChain((chain) => this.#readPiece(chain));
  }

  /**
   * Moves to the start of `view`, and reads the piece there. The position must be the log's start.
   * Undefined if the search would be long, or the samples cannot be read.
   */
  readStart({ tail, sinceMs }: LogView): Promise<Result<LogPiece | undefined, FilesError>> {
    return this.#withChain(async (chain, handles) => {
      const files = [...chain.rotated, chain.newest];
      if (files.length > START_MAX.files) return undefined;
      const tailOffset = tail === undefined ? 0 : await findTail(files, tail);
      if (tailOffset === undefined) return undefined;
      const sampled: SampledFile[] = [];
      for (const file of files) {
        const times = await this.#open(timesPathOf(file.name), handles);
        if (!times.ok && times.error.code === "FAILED") return undefined;
        const text = times.ok ? await readRange([times.value], 0, OUTPUT_TIMES_BYTES) : "";
        sampled.push({ ...file, times: text.toString() });
      }
      const marks = joinMarks(sampled);
      const offset = Math.max(tailOffset, offsetSince(marks, sinceMs));
      // A client takes a single mark to mean that the log has no samples, so two earlier ones stay.
      const needed = marks.filter((_, at) => (marks[at + 2]?.size ?? Infinity) > offset);
      this.#position = { after: "", offset };
      return { ...(await this.#readPiece(chain)), start: { offset, times: marksText(needed) } };
    });
  }

  async #readPiece(chain: Chain): Promise<LogPiece> {
    const files = [...chain.rotated, chain.newest];
    let { offset } = this.#position;
    let bytes = await readAround(files, offset);
    if (!this.#isIntact(chain, bytes)) {
      this.#hasGap = true;
      offset = 0;
      bytes = await readAround(files, offset);
    }
    const data = bytes.subarray(Math.min(offset, CHECKED_BYTES));
    const end = offset + data.length;
    this.#moveTo(chain, end, bytes);
    const hasGap = this.#hasGap;
    this.#hasGap = false;
    const { path, inode, size } = chain.newest;
    const newest = { path, inode, size };
    return { data, position: this.#position, hasGap, isAtEnd: end >= sizeOf(files), newest };
  }

  /** Keeps the position when a rotation deletes the start of a log, and all files before it. */
  async beforeDrop({ inode, bytes }: LogDrop): Promise<void> {
    // If the files cannot be opened, the next read finds that out too.
    await this.#withChain(async ({ rotated, newest }) => {
      if (newest.inode !== inode) return;
      const offset = this.#position.offset - sizeOf(rotated) - bytes;
      this.#hasGap ||= offset < 0;
      this.#position = { after: "", offset: Math.max(0, offset) };
      this.#within = undefined;
    });
  }

  /** Whether the position still means the same place. `bytes` are those around it. */
  #isIntact({ after, rotated, newest }: Chain, bytes: Uint8Array): boolean {
    const { after: previous, offset, check } = this.#position;
    // A reader that has finished a deleted file has no bytes left to compare.
    if (offset === 0 && check !== undefined && previous && previous !== after)
      return continuesDeleted(newest.path, previous);
    if (offset > sizeOf([...rotated, newest])) return false;
    if (this.#within !== undefined && this.#within !== rotated[0]?.id) return false;
    const before = bytes.subarray(0, Math.min(offset, CHECKED_BYTES));
    return check === undefined || check === digest(before);
  }

  /** Counts from the file that has the byte after `bytes`, which end at `end`. */
  #moveTo(chain: Chain, end: number, bytes: Uint8Array): void {
    let [after, offset] = [chain.after, end];
    this.#within = undefined;
    for (const { id, size } of chain.rotated) {
      if (offset < size) {
        this.#within = id;
        break;
      }
      after = id;
      offset -= size;
    }
    const check = digest(bytes.subarray(bytes.length - Math.min(offset, CHECKED_BYTES)));
    this.#position = { after, offset, check };
  }

  async #withChain<T>(
    work: (chain: Chain, handles: FileHandle[]) => Promise<T>,
  ): Promise<Result<T, FilesError>> {
    const handles: FileHandle[] = [];
    try {
      const newest = await this.#open(this.#path, handles);
      if (!newest.ok) return newest;
      const rotated: OpenLogFile[] = [];
      let after = "";
      while (rotated.length < FILES_MAX) {
        const file = await this.#open(`${this.#path}.${rotated.length + 1}`, handles);
        if (!file.ok && file.error.code === "FAILED") return file;
        // The agent renames its own log at any time, so we may have opened one file twice.
        if (!file.ok || file.value.inode === newest.value.inode) break;
        if (file.value.id === (this.#position.after ?? file.value.id)) {
          after = file.value.id;
          break;
        }
        rotated.unshift(file.value);
      }
      return ok(await work({ after, rotated, newest: newest.value }, handles));
    } catch (cause) {
      return err({ code: "FAILED", path: this.#path, errno: errnoOf(cause) });
    } finally {
      await Promise.allSettled(handles.map((handle) => handle.close()));
    }
  }

  /** Adds the file to `handles`, which the caller closes. */
  async #open(name: string, handles: FileHandle[]): Promise<Result<OpenLogFile, FilesError>> {
    const opened = await openSandboxFile(this.#root, name);
    if (!opened.ok) return opened;
    const handle = opened.value.file;
    handles.push(handle);
    const path = Buffer.from(await openedPath(handle), "latin1").toString();
    this.#folder ??= dirname(path);
    if (dirname(path) !== this.#folder) return err({ code: "NOT_FOUND", path: name });
    const facts = await handle.stat({ bigint: true });
    const { ino: inode, size, mtimeNs } = facts;
    return ok({ handle, name, path, inode, size: Number(size), mtimeNs, id: rotatedFileId(facts) });
  }
}

/** Reads the checked bytes before `offset`, and one piece after it. */
function readAround(files: readonly OpenLogFile[], offset: number): Promise<Uint8Array> {
  return readRange(files, Math.max(0, offset - CHECKED_BYTES), offset + LOG_PIECE_BYTES);
}

/** The offset of the last `lines` lines, as the SDK counts them. Undefined if they are too long. */
async function findTail(files: readonly OpenLogFile[], lines: number): Promise<number | undefined> {
  const total = sizeOf(files);
  if (lines === 0) return total;
  // A newline in the last byte does not start another line.
  for (let end = total - 1, left = lines; end > 0; end -= LOG_PIECE_BYTES) {
    if (total - end > START_MAX.tailBytes) return undefined;
    const from = Math.max(0, end - LOG_PIECE_BYTES);
    const data = await readRange(files, from, end);
    for (let at = data.length - 1; at >= 0; at--)
      if (data[at] === LINE_FEED && --left === 0) return from + at + 1;
  }
  return 0;
}

async function readRange(files: readonly OpenLogFile[], from: number, to: number): Promise<Buffer> {
  const bytes = Buffer.alloc(Math.max(0, Math.min(to, sizeOf(files)) - from));
  let filled = 0;
  for (const { handle, size } of files) {
    const length = Math.min(size - from, bytes.length - filled);
    if (length > 0) {
      const { bytesRead } = await handle.read(bytes, filled, length, from);
      filled += bytesRead;
      // The task has truncated the file meanwhile.
      if (bytesRead < length) break;
    }
    from = Math.max(0, from - size);
  }
  return bytes.subarray(0, filled);
}

function sizeOf(files: readonly LogFile[]): number {
  return files.reduce((sum, { size }) => sum + size, 0);
}

function digest(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("hex").slice(0, 16);
}
