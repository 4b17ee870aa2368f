/**
 * Reads a rotated log as one file. The agent moves the content to `<path>.1`, that to `<path>.2`,
 * and removes the oldest.
 *
 * To detect a rotation, each read fetches the bytes before our offset again. If they differ or are
 * missing, we read the new numbered files, oldest first: that file continues ours. (This cannot
 * work for a log whose lines are all identical.)
 */

import { rotatedFileId } from "../../protocol/files/log-stream.ts";
import {
  joinMarks,
  OUTPUT_TIMES_BYTES,
  type OutputMark,
  type SampledFile,
  timesPathOf,
} from "../../protocol/files/output-times.ts";
import type { FileInfo } from "../../protocol/v1/mesos.ts";
import { sleep } from "../clock.ts";
import { SchedulerError } from "../error.ts";
import type { Operator } from "../operator.ts";
import { type AgentPlace, listFolder } from "./agent-files.ts";

/** One answer of READ_FILE is never longer. */
const PIECE_BYTES = 64 * 1024;
/** How many bytes to compare: a few lines. */
const TAIL_BYTES = 256;
/** A file that was just moved may still get its last bytes. */
const SETTLE_MS = 50;

export interface RotatedLogOptions {
  readonly agentId: string;
  readonly path: string;
  readonly offset: number;
  readonly signal: AbortSignal;
  /** The rotated files that precede `offset`. Default: those that exist at the first read. */
  readonly older?: readonly RotatedFile[] | undefined;
  /** Something was removed before it could be read. */
  readonly onGap: () => void;
}

export interface RotatedFile {
  readonly path: string;
  readonly size: number;
  /** Stays the same when the file gets its next number. */
  readonly id: string;
}

interface Piece {
  readonly data: Uint8Array;
  /** The agent has found no numbered file after reading. Older agents do not look. */
  readonly isUnrotated: boolean;
}

/** The numbered files of a log among the files of its folder, newest first. */
export function rotatedFiles(path: string, folder: readonly FileInfo[]): readonly RotatedFile[] {
  const name = (of: string): string => of.slice(of.lastIndexOf("/") + 1);
  const files = new Map(folder.map((file) => [name(file.path), file]));
  const rotated: RotatedFile[] = [];
  for (let number = 1; ; number++) {
    const file = files.get(`${name(path)}.${number}`);
    if (file === undefined) return rotated;
    const { size = 0n, mtime } = file;
    const id = rotatedFileId({ mtimeNs: mtime?.nanoseconds ?? 0n, size });
    rotated.push({ path: `${path}.${number}`, size: Number(size), id });
  }
}

/** Throws a `SchedulerError`. */
export async function listRotated(
  operator: Operator,
  { agentId, path, signal }: Pick<RotatedLogOptions, "agentId" | "path" | "signal">,
): Promise<readonly RotatedFile[]> {
  const folder = path.slice(0, path.lastIndexOf("/"));
  const call = { type: "LIST_FILES", list_files: { path: folder } } as const;
  const answer = await operator.askAgent(agentId, call, { signal }).catch(noFolder);
  return rotatedFiles(path, answer?.list_files?.file_infos ?? []);
}

export class RotatedLog {
  readonly #operator: Operator;
  readonly #options: RotatedLogOptions;
  /** The position in the newest file. */
  #offset: number;
  /** The bytes before `#offset`, as far as they are known. */
  #tail: Uint8Array = new Uint8Array();
  /** Numbered files that were read or are too old; undefined before the first listing. */
  #known: ReadonlySet<string> | undefined;
  #isAtEnd = false;
  #isInNewest = false;

  constructor(operator: Operator, options: RotatedLogOptions) {
    this.#operator = operator;
    this.#options = options;
    this.#offset = options.offset;
    this.#known = options.older && new Set(options.older.map(({ id }) => id));
  }

  /** Where the last piece ends in the newest file. 0 if it was from a rotated one. */
  get newestOffset(): number {
    return this.#isInNewest ? this.#offset : 0;
  }

  /** Whether the last read reached the end. */
  get isAtEnd(): boolean {
    return this.#isAtEnd;
  }

  /**
   * Yields new content, with at most one piece from the newest file. `hasEnded`: the writer has
   * exited. Throws a `SchedulerError`, after which it may be called again.
   */
  async *next(hasEnded: boolean): AsyncGenerator<Uint8Array, void> {
    this.#isAtEnd = false;
    this.#isInNewest = false;
    this.#known ??= new Set(await this.#older());
    const piece = await this.#read(0, this.#offset, this.#tail);
    if (piece === undefined) return yield* this.#moved();
    const { data: live, isUnrotated } = piece;
    // With no bytes to compare, the agent or else a listing shows whether the file was rotated.
    const isSure = this.#tail.length > 0 || isUnrotated || (live.length === 0 && !hasEnded);
    if (!isSure && (await this.#hasFresh())) return yield* this.#moved();
    this.#isAtEnd = live.length === 0;
    this.#isInNewest = true;
    this.#advance(live);
    if (live.length > 0) yield live;
  }

  /** Reads the newly rotated files, then moves to the start of the newest. */
  async *#moved(): AsyncGenerator<Uint8Array, void> {
    const { onGap, signal } = this.#options;
    let isFirst = true;
    for (;;) {
      await sleep(this.#operator.clock, SETTLE_MS, signal);
      const older = await this.#older();
      const fresh = older.filter((id) => this.#known?.has(id) !== true);
      const id = fresh.at(-1);
      if (id === undefined) {
        // The log was truncated without a copy.
        if (isFirst) onGap();
        this.#known = new Set(older);
        break;
      }
      if (isFirst && !(await this.#continues(id))) {
        if (await this.#skips(id)) return;
        if (this.#offset > 0) onGap();
        this.#restart();
      }
      isFirst = false;
      yield* this.#rest(id);
      this.#known = new Set([...(this.#known ?? []), id]);
      this.#restart();
    }
    this.#restart();
  }

  /** Whether our place is in this file. */
  async #continues(id: string): Promise<boolean> {
    const number = (await this.#older()).indexOf(id) + 1;
    return number > 0 && (await this.#read(number, this.#offset, this.#tail)) !== undefined;
  }

  /** Moves our place to the newest file if it is there: an ended log is split, not moved whole. */
  async #skips(id: string): Promise<boolean> {
    const older = await listRotated(this.#operator, this.#options);
    const offset = this.#offset - (older[0]?.id === id ? older[0].size : Infinity);
    const tail = this.#tail.slice(-offset);
    if (offset <= 0 || (await this.#read(0, offset, tail)) === undefined) return false;
    this.#known = new Set(older.map((file) => file.id));
    this.#offset = offset;
    this.#tail = tail;
    return true;
  }

  /** Reads a numbered file from our position to its end. */
  async *#rest(id: string): AsyncGenerator<Uint8Array, void> {
    for (;;) {
      const number = (await this.#older()).indexOf(id) + 1;
      if (number === 0) return this.#options.onGap();
      const data = (await this.#read(number, this.#offset, this.#tail))?.data;
      // The file was rotated again meanwhile.
      if (data === undefined) continue;
      if (data.length === 0) return;
      // A file that we have not read from yet may have been rotated before this read.
      if (this.#tail.length === 0 && (await this.#older())[number - 1] !== id) continue;
      this.#advance(data);
      yield data;
    }
  }

  #advance(data: Uint8Array): void {
    this.#offset += data.length;
    const all = new Uint8Array(this.#tail.length + data.length);
    all.set(this.#tail);
    all.set(data, this.#tail.length);
    this.#tail = all.slice(-TAIL_BYTES);
  }

  #restart(): void {
    this.#offset = 0;
    this.#tail = new Uint8Array();
  }

  /** Reads from `offset`; undefined unless `tail` precedes it. `number` 0 is the newest file. */
  async #read(number: number, offset: number, tail: Uint8Array): Promise<Piece | undefined> {
    const { agentId, path, signal } = this.#options;
    const from = offset - tail.length;
    const file = { path: number === 0 ? path : `${path}.${number}`, offset: from };
    const read = { ...file, length: PIECE_BYTES };
    const options = { signal, checksRotation: number === 0 && tail.length === 0 };
    const { data, size, isUnrotated } = await this.#operator.readFile(agentId, read, options);
    if (size < offset || !tail.every((byte, at) => data[at] === byte)) return undefined;
    return { data: data.subarray(tail.length), isUnrotated: isUnrotated === true };
  }

  async #hasFresh(): Promise<boolean> {
    return (await this.#older()).some((id) => this.#known?.has(id) !== true);
  }

  /** A fingerprint of each numbered file, newest first. */
  async #older(): Promise<readonly string[]> {
    return (await listRotated(this.#operator, this.#options)).map(({ id }) => id);
  }
}

/** A task that has not begun yet. */
function noFolder(error: unknown): undefined {
  if (SchedulerError.is(error) && error.code === "NOT_FOUND") return undefined;
  throw error;
}

const nameOf = (path: string): string => path.slice(path.lastIndexOf("/") + 1);

/**
 * When the parts of a log were written, as its agent has sampled it.
 * Sizes count from the beginning of the oldest file that `scope` includes. The last mark is the log
 * as it is now. An empty log has none. Throws a `SchedulerError`.
 */
export async function readMarks(
  operator: Operator,
  { agentId, path: newest }: AgentPlace,
  scope: "WITH_ROTATED" | "NEWEST" = "WITH_ROTATED",
): Promise<readonly OutputMark[]> {
  const folder = newest.slice(0, newest.lastIndexOf("/"));
  const files = await listFolder(operator, { agentId, path: folder });
  const older = scope === "NEWEST" ? [] : rotatedFiles(newest, files).map((file) => file.path);
  const sampled: SampledFile[] = [];
  for (const path of [...older.toReversed(), newest]) {
    const [log, times] = [path, timesPathOf(path)].map((wanted) =>
      files.find((file) => nameOf(file.path) === nameOf(wanted)),
    );
    const size = Number(log?.size ?? 0);
    const text = times && size > 0 ? await readTimes(operator, { agentId, path }) : "";
    sampled.push({ size, mtimeNs: log?.mtime?.nanoseconds ?? 0n, times: text });
  }
  return joinMarks(sampled);
}

async function readTimes(operator: Operator, { agentId, path }: AgentPlace): Promise<string> {
  const range = { path: timesPathOf(path), offset: 0, length: OUTPUT_TIMES_BYTES };
  try {
    return new TextDecoder().decode((await operator.readFile(agentId, range)).data);
  } catch (error) {
    // An older agent lets viewers read only the logs. Callers report a log without samples.
    if (SchedulerError.is(error, "FORBIDDEN")) return "";
    throw error;
  }
}
