/**
 * The agent's rows on disk: a snapshot, and a journal of the Changes since.
 *
 *   <directory>/snapshot            one line: every row, and the number of the journal after it
 *   <directory>/journal-<number>    one line per commit: the rows put and deleted
 *
 * A line is `<crc32 in hex> <JSON>`.
 *
 * 1. A commit is one write, so it is atomic even under SIGKILL. Changes that must survive a power
 *    failure are committed with `sync`; the rest reach the disk within a second.
 * 2. A torn last line comes from a crash during a commit and was never acted on, so it is cut off.
 *    A bad line before a good one is damage, and an error.
 * 3. A new snapshot replaces the old by rename and names an empty journal, so a crash always leaves
 *    a matching pair.
 * 4. A commit that fails on a full or read-only disk may be retried. Space is reserved ahead,
 *    so that the agent can still end tasks and report them.
 *
 * Synchronous on purpose: no step may run before the last one is committed, and a commit takes a
 * few tenths of a millisecond. Does not know what the rows mean.
 */
import {
  closeSync,
  existsSync,
  fdatasyncSync,
  ftruncateSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { assert } from "../../../worker/std/assert.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { Change, Row } from "../../../worker/std/table.ts";
import { keyOf, type Rows, rowsByTable, type StoredRows, type TableName } from "../../core/rows.ts";
import { noRows } from "../../core/state.ts";
import { errnoOf, ignoreErrors } from "../../system/files.ts";
import { syncPath } from "../../system/whole-file.ts";
import { reserveSpace } from "./reserve-space.ts";

type CheckpointError =
  | {
      readonly code: "FILE_FAILED";
      readonly path: string;
      readonly operation: string;
      readonly errno: string;
    }
  /** `line`: counted from 1. */
  | { readonly code: "DAMAGED"; readonly path: string; readonly line: number }
  | { readonly code: "OTHER_FORMAT"; readonly path: string; readonly format: number };

const FORMAT = 1;
/** The errors of a full disk and of an exhausted quota. */
const DISK_FULL = ["ENOSPC", "EDQUOT"];
/** Enough for a few hundred commits. */
const RESERVE_BYTES = 1024 * 1024;
/** Commits without `sync` are on disk after this time. */
const SYNC_LATEST_MS = 1_000;
/** A journal shorter than this is not worth replacing. */
const COMPACT_MIN_BYTES = 1024 * 1024;
/** Compact at this multiple of the snapshot's size, so the cost is proportional to the Changes. */
const COMPACT_FACTOR = 4;

interface Snapshot {
  readonly format: number;
  readonly journal: number;
  /** A snapshot from an older agent lacks the newer tables. */
  readonly rows: Partial<StoredRows>;
}

/** One Change as it is written: [table, key, row or null]. */
type Entry = readonly [table: TableName, key: string, row: Row | null];

export class Checkpoint {
  readonly #directory: string;
  #journal: number;
  #file: number;
  #journalBytes: number;
  /** The journal is compacted when it reaches this length. */
  #compactAtBytes: number;
  /** Disk space is reserved for the journal up to this length, where that is possible. */
  #reservedBytes = 0;
  #mayBeTorn = false;
  /** Runs while the last commits are not synced. */
  #syncTimer: NodeJS.Timeout | undefined;

  private constructor(
    directory: string,
    place: { journal: number; file: number; journalBytes: number; snapshotBytes: number },
  ) {
    this.#directory = directory;
    this.#journal = place.journal;
    this.#file = place.file;
    this.#journalBytes = place.journalBytes;
    this.#compactAtBytes = compactAt(place.snapshotBytes);
    this.#reserve();
  }

  /** Opens or creates the checkpoint. The directory must exist, and no other process may use it. */
  static open(
    directory: string,
  ): Result<{ checkpoint: Checkpoint; rows: StoredRows }, CheckpointError> {
    const snapshotPath = join(directory, "snapshot");
    return guarded(snapshotPath, "open", () => {
      if (!existsSync(snapshotPath)) {
        writeSnapshot(directory, { journal: 0, rows: noRows });
        syncPath(directory);
      }
      const text = readFileSync(snapshotPath, "utf8");
      const [line] = readLines(text);
      if (line === undefined || !line.whole) return err(damaged(snapshotPath, 1));
      // The checksum shows that an agent wrote this, and `format` gives its shape.
      const snapshot = line.value as Snapshot;
      const { format, journal } = snapshot;
      if (format !== FORMAT) return err({ code: "OTHER_FORMAT", path: snapshotPath, format });
      const replayed = replay(journalPath(directory, journal), snapshot.rows);
      if (!replayed.ok) return replayed;
      removeOtherJournals(directory, journal);
      const { file, journalBytes, rows } = replayed.value;
      const place = { journal, file, journalBytes, snapshotBytes: text.length };
      return ok({ checkpoint: new Checkpoint(directory, place), rows });
    });
  }

  /**
   * Writes the Changes. After an error, no effect may be performed. With a `diskTrouble`, it may
   * be retried. Otherwise the process must exit, and the next one sees the state before these
   * Changes (or after them, if only the sync failed).
   *
   * `sync`: this commit and all earlier ones must survive a power failure.
   * `save`: returns all rows, including these Changes; called for a compaction.
   */
  commit(
    changes: readonly Change[],
    { sync, save }: { readonly sync: boolean; readonly save: () => StoredRows },
  ): Result<void, CheckpointError> {
    assert(changes.length > 0, "a commit has changes");
    const path = journalPath(this.#directory, this.#journal);
    const entries = changes.map(({ table, key, after }) => [table, key, after ?? null]);
    const written = guarded(path, "write", () => ok(this.#append(encodeLine(entries))));
    if (!written.ok) return written;
    return guarded(path, "sync", () => {
      if (sync) this.#sync();
      else this.#syncTimer ??= setTimeout(() => this.#syncLate(), SYNC_LATEST_MS).unref();
      if (this.#journalBytes > this.#compactAtBytes) this.#compact(save());
      else if (this.#journalBytes > this.#reservedBytes - RESERVE_BYTES / 2) this.#reserve();
      return ok(undefined);
    });
  }

  close(): void {
    clearTimeout(this.#syncTimer);
    closeSync(this.#file);
  }

  /** Appends the whole line or nothing. */
  #append(line: Buffer): void {
    try {
      if (this.#mayBeTorn) this.#cutOff();
      writeAll(this.#file, line);
    } catch (cause) {
      // A file system that has just become read-only refuses this too.
      this.#mayBeTorn = true;
      this.#cutOff();
      throw cause;
    }
    this.#journalBytes += line.length;
  }

  #cutOff(): void {
    ftruncateSync(this.#file, this.#journalBytes);
    this.#mayBeTorn = false;
  }

  #reserve(): void {
    this.#reservedBytes = this.#journalBytes + RESERVE_BYTES;
    reserveSpace(this.#file, { offset: this.#journalBytes, length: RESERVE_BYTES });
  }

  #sync(): void {
    fdatasyncSync(this.#file);
    clearTimeout(this.#syncTimer);
    this.#syncTimer = undefined;
  }

  /** Ignores a failure: the disk is full or broken, and the next commit reports that. */
  #syncLate(): void {
    guarded(journalPath(this.#directory, this.#journal), "sync", () => ok(this.#sync()));
  }

  /** If disk space or descriptors are short, the journal keeps growing instead. */
  #compact(rows: StoredRows): void {
    const journal = this.#journal + 1;
    const path = journalPath(this.#directory, journal);
    let file: number | undefined;
    try {
      // Open the new journal first: once the snapshot names it, the old one must not be written.
      rmSync(path, { force: true });
      file = openSync(path, "a", 0o600);
      this.#compactAtBytes = compactAt(writeSnapshot(this.#directory, { journal, rows }));
    } catch {
      if (file !== undefined) closeSync(file);
      ignoreErrors(() => rmSync(path, { force: true }));
      this.#compactAtBytes = this.#journalBytes + COMPACT_MIN_BYTES;
      return;
    }
    syncPath(this.#directory);
    clearTimeout(this.#syncTimer);
    this.#syncTimer = undefined;
    closeSync(this.#file);
    this.#file = file;
    rmSync(journalPath(this.#directory, this.#journal), { force: true });
    this.#journal = journal;
    this.#journalBytes = 0;
    this.#reserve();
  }
}

/** Set if the same commit may succeed later, once an operator has seen to the disk. */
export function diskTrouble(error: CheckpointError): "full" | "read-only" | undefined {
  if (error.code !== "FILE_FAILED" || error.operation !== "write") return undefined;
  if (error.errno === "EROFS") return "read-only";
  return DISK_FULL.includes(error.errno) ? "full" : undefined;
}

function compactAt(snapshotBytes: number): number {
  return Math.max(COMPACT_MIN_BYTES, COMPACT_FACTOR * snapshotBytes);
}

export function describeCheckpointError(error: CheckpointError): string {
  switch (error.code) {
    case "FILE_FAILED":
      return `cannot ${error.operation} ${error.path}: ${error.errno}`;
    case "DAMAGED":
      return (
        `${error.path} is corrupt at line ${error.line}; ` +
        "restore it, or give the agent an empty --work-dir (its tasks are then reported lost)"
      );
    case "OTHER_FORMAT":
      return (
        `${error.path} has format ${error.format}, but this agent reads format ${FORMAT}; ` +
        "run the version that wrote it, or give the agent an empty --work-dir"
      );
  }
}

function journalPath(directory: string, journal: number): string {
  return join(directory, `journal-${journal}`);
}

/** Applies the journal's complete lines, and leaves the file open at their end. */
function replay(
  path: string,
  snapshot: Partial<StoredRows>,
): Result<{ rows: StoredRows; file: number; journalBytes: number }, CheckpointError> {
  const file = openSync(path, "a+", 0o600);
  const bytes = readFileSync(path);
  const lines = readLines(bytes.toString("utf8"));
  const bad = lines.findIndex((line) => !line.whole);
  if (bad >= 0 && bad < lines.length - 1) {
    closeSync(file);
    return err(damaged(path, bad + 1));
  }
  const entries: Entry[] = [];
  let journalBytes = 0;
  for (const line of lines) {
    if (!line.whole) break;
    journalBytes += line.bytes;
    // The checksum shows that an agent wrote this.
    entries.push(...(line.value as readonly Entry[]));
  }
  if (journalBytes < bytes.length) ftruncateSync(file, journalBytes);
  const rows = rowsByTable((name) => replayTable(name, snapshot, entries));
  return ok({ rows, file, journalBytes });
}

function replayTable<T extends TableName>(
  name: T,
  snapshot: Partial<StoredRows>,
  entries: readonly Entry[],
): Rows[T][] {
  const before: readonly Rows[T][] = snapshot[name] ?? [];
  const rows = new Map(before.map((row) => [keyOf[name](row), row]));
  for (const [table, key, row] of entries) {
    if (table !== name) continue;
    // `commit` wrote each row with the name of its table.
    if (row !== null) rows.set(key, row as Rows[T]);
    else rows.delete(key);
  }
  return [...rows.values()];
}

/** Replaces the snapshot atomically, or throws. Returns its length. Does not sync the directory. */
function writeSnapshot(
  directory: string,
  { journal, rows }: { journal: number; rows: StoredRows },
): number {
  const snapshot: Snapshot = { format: FORMAT, journal, rows };
  const fresh = join(directory, "snapshot.new");
  const file = openSync(fresh, "w", 0o600);
  try {
    const bytes = writeAll(file, encodeLine(snapshot));
    fdatasyncSync(file);
    renameSync(fresh, join(directory, "snapshot"));
    return bytes;
  } catch (cause) {
    rmSync(fresh, { force: true });
    throw cause;
  } finally {
    closeSync(file);
  }
}

function removeOtherJournals(directory: string, journal: number): void {
  for (const name of readdirSync(directory)) {
    if (name.startsWith("journal-") && name !== `journal-${journal}`) {
      rmSync(join(directory, name), { force: true });
    }
  }
}

function encodeLine(value: unknown): Buffer {
  const json = JSON.stringify(value);
  return Buffer.from(`${checksum(json)} ${json}\n`);
}

type Line =
  | { readonly whole: true; readonly value: unknown; readonly bytes: number }
  | { readonly whole: false };

function readLines(text: string): Line[] {
  const parts = text.split("\n");
  const isTorn = parts.pop() !== "";
  const lines = parts.map(readLine);
  return isTorn ? [...lines, { whole: false }] : lines;
}

function readLine(line: string): Line {
  const json = line.slice(CHECKSUM_LENGTH + 1);
  if (line.slice(0, CHECKSUM_LENGTH) !== checksum(json)) return { whole: false };
  const bytes = Buffer.byteLength(line) + 1;
  return { whole: true, value: JSON.parse(json), bytes };
}

const CHECKSUM_LENGTH = 8;

function checksum(json: string): string {
  return crc32(json).toString(16).padStart(CHECKSUM_LENGTH, "0");
}

/** Returns the number of bytes. Continues after a short write, so the next write throws. */
function writeAll(file: number, bytes: Buffer): number {
  let written = 0;
  while (written < bytes.length) written += writeSync(file, bytes, written);
  return bytes.length;
}

function damaged(path: string, line: number): CheckpointError {
  return { code: "DAMAGED", path, line };
}

/** File operations throw; here they become values. */
function guarded<T>(
  path: string,
  operation: string,
  work: () => Result<T, CheckpointError>,
): Result<T, CheckpointError> {
  try {
    return work();
  } catch (cause) {
    return err({ code: "FILE_FAILED", path, operation, errno: errnoOf(cause) });
  }
}
