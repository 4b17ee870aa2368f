/**
 * Rotates a task's `stdout` and `stderr`: an oversized log becomes `stdout.1`, that one `stdout.2`,
 * and so on. The newest `filesMax` times `bytesMax` bytes are always kept.
 *
 * The logger holds the file open for appending, so we copy and truncate it, and pause the logger
 * for the end of the copy. A task that opens the file itself, or that an earlier release started,
 * is not paused, and loses what it writes between the last read and the truncation. Once the task
 * has ended, `stdout` keeps the tail.
 *
 * The task controls its sandbox, so symlinks, FIFOs and hard-linked files are left alone.
 */
import { randomUUID } from "node:crypto";
import { constants, fstatSync, ftruncateSync, lstatSync, readSync, writeSync } from "node:fs";
import { type FileHandle, open, realpath, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { rotatedFileId } from "../../../worker/protocol/files/log-stream.ts";
import { timesPathOf } from "../../../worker/protocol/files/output-times.ts";
import { Recent } from "../../../worker/std/recent.ts";
import { withLoggerPaused } from "../../containerizer/supervisor/logger-pause.ts";
import { errnoOf, ignoreErrors, withFile } from "../../system/files.ts";
import type { Log } from "../log.ts";
import { releaseBeginning } from "../stored/reserve-space.ts";
import { forgetTimes } from "./log-times.ts";

export interface LogRotationOptions {
  /** A larger log is rotated. */
  readonly bytesMax: number;
  /** How many rotated files to keep; at least 1. */
  readonly filesMax: number;
  readonly log: Log;
  /** Awaited before the start of a log is deleted, together with all of its rotated files. */
  readonly beforeDrop?: (drop: LogDrop) => Promise<void>;
}

export interface LogDrop {
  /** Of the log's newest file. */
  readonly inode: bigint;
  readonly bytes: number;
}

const NAMES = ["stdout", "stderr"] as const;
const CHUNK_BYTES = 1024 * 1024;
/** The most to leave for the final copy, which blocks the event loop. */
const REST_BYTES = 4 * CHUNK_BYTES;
/** Give up catching up with a fast writer after this many rounds. */
const ROUNDS_MAX = 10;
const { O_CREAT, O_EXCL, O_NOFOLLOW, O_NONBLOCK, O_RDWR, O_WRONLY } = constants;

/** By a log's real path: the ID of the deleted file that its oldest file continues. */
const lastDeleted = new Recent<string, string>(1_000);

/** Whether nothing is missing between this deleted file and the log's oldest one. */
export function continuesDeleted(realPath: string, id: string): boolean {
  return lastDeleted.get(realPath) === id;
}

/** Rotates a sandbox's oversized logs. Failures are logged. */
export async function rotateLogs(sandbox: string, options: LogRotationOptions): Promise<void> {
  await eachTooLarge(sandbox, options, rotate);
}

/** The same after the task has ended; no log then exceeds the limit. */
export async function cutEndedLogs(sandbox: string, options: LogRotationOptions): Promise<void> {
  await eachTooLarge(sandbox, { ...options, above: keptBytesMax(options) }, dropBeginning);
  await eachTooLarge(sandbox, options, cutEnded);
}

async function eachTooLarge(
  sandbox: string,
  options: LogRotationOptions & { readonly above?: number },
  work: (log: OpenLog, options: LogRotationOptions) => Promise<void>,
): Promise<void> {
  for (const name of NAMES) {
    const path = join(sandbox, name);
    if (sizeOf(path) <= (options.above ?? options.bytesMax)) continue;
    try {
      await withLog(path, (log) => work(log, options));
      forgetTimes(path);
    } catch (cause) {
      options.log(
        `cannot rotate ${path}: ${errnoOf(cause)}; this task log may grow beyond its size limit`,
      );
    }
  }
}

/** Synchronous: with thousands of tasks, a promise for each costs many times more. */
function sizeOf(path: string): number {
  const facts = ignoreErrors(() => lstatSync(path, { throwIfNoEntry: false }));
  return facts?.isFile() ? facts.size : 0;
}

interface OpenLog {
  readonly path: string;
  readonly file: FileHandle;
  /** At the time of opening. */
  readonly size: number;
  /** An empty sibling with the same owner. `withLog` removes it if `work` fails. */
  readonly copy: FileHandle;
  readonly copyPath: string;
}

async function withLog(path: string, work: (log: OpenLog) => Promise<void>): Promise<void> {
  await withFile(open(path, O_RDWR | O_NOFOLLOW | O_NONBLOCK), async (file) => {
    const facts = await file.stat();
    // A hard link could lead to another user's file.
    if (!facts.isFile() || facts.nlink !== 1) return;
    const copyPath = `${path}.${randomUUID()}`;
    const flags = O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW;
    const copy = await open(copyPath, flags, facts.mode & 0o777);
    try {
      if (process.geteuid?.() === 0) await copy.chown(facts.uid, facts.gid);
      await work({ path, file, size: facts.size, copy, copyPath });
    } catch (cause) {
      await rm(copyPath, { force: true });
      throw cause;
    } finally {
      await copy.close();
    }
  });
}

/** Of a larger log, only `filesMax` times `bytesMax` bytes are kept. */
function keptBytesMax({ bytesMax, filesMax }: LogRotationOptions): number {
  return (filesMax + 1) * bytesMax;
}

async function rotate(log: OpenLog, options: LogRotationOptions): Promise<void> {
  const { path, file, size, copy, copyPath } = log;
  const from = size > keptBytesMax(options) ? size - options.filesMax * options.bytesMax : 0;
  // On a full disk, this frees the space for the copy.
  if (from > 0) await release(log, from, options);
  const most = await copyMost(log, { from, bytesMax: keptBytesMax(options) });
  await withLoggerPaused(await file.stat(), async ({ hasWriter }) => {
    if (hasWriter)
      options.log(`cannot pause all writers of ${path} for its rotation; some output may be lost`);
    const { size: end } = await file.stat();
    // A task that outpaces the copy must not make it grow without limit.
    const isOutpaced = end - most > keptBytesMax(options);
    const copied = await copyRange(log, isOutpaced ? end - options.bytesMax : most, end);
    await makeRoomForOlder(path, {
      ...options,
      newBytes: end - from,
      isCut: from > 0 || isOutpaced,
    });
    await rename(copyPath, `${path}.1`);
    if (from === 0 && !isOutpaced) await moveIfExists(timesPathOf(path), timesPathOf(`${path}.1`));
    copyRestAndCut(file.fd, copy.fd, copied);
  });
}

async function dropBeginning(log: OpenLog, options: LogRotationOptions): Promise<void> {
  const { path, size, copyPath } = log;
  const newBytes = options.filesMax * options.bytesMax;
  await release(log, size - newBytes, options);
  await copyRange(log, size - newBytes, size);
  await makeRoomForOlder(path, { ...options, newBytes, isCut: true });
  await rename(copyPath, path);
}

async function release({ file }: OpenLog, bytes: number, options: LogRotationOptions) {
  await options.beforeDrop?.({ inode: (await file.stat({ bigint: true })).ino, bytes });
  await releaseBeginning(file.fd, bytes);
}

async function cutEnded(log: OpenLog, options: LogRotationOptions): Promise<void> {
  const { path, file, size, copyPath } = log;
  const from = Math.max(options.bytesMax, size - options.bytesMax);
  await copyRange(log, from, size);
  await makeRoomForOlder(path, { ...options, newBytes: from });
  await moveIfExists(timesPathOf(path), timesPathOf(`${path}.1`));
  await rename(path, `${path}.1`);
  await file.truncate(from);
  await rename(copyPath, path);
}

/** Copies until little is left or `bytesMax` is reached. Returns the offset reached. */
async function copyMost(
  log: OpenLog,
  { from, bytesMax }: { readonly from: number; readonly bytesMax: number },
): Promise<number> {
  let at = from;
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const { size } = await log.file.stat();
    if (round > 0 && size - at <= REST_BYTES) break;
    at = await copyRange(log, at, Math.min(size, from + bytesMax));
  }
  return at;
}

/** Returns the offset reached, which is before `to` if the file was truncated. */
async function copyRange({ file, copy }: OpenLog, from: number, to: number): Promise<number> {
  const chunk = Buffer.allocUnsafe(CHUNK_BYTES);
  let at = from;
  while (at < to) {
    const { bytesRead } = await file.read(chunk, 0, Math.min(CHUNK_BYTES, to - at), at);
    if (bytesRead === 0) break;
    await copy.appendFile(chunk.subarray(0, bytesRead));
    at += bytesRead;
  }
  return at;
}

/** Synchronous, to minimize the gap between the last read and the truncation. */
function copyRestAndCut(file: number, copy: number, from: number): void {
  const chunk = Buffer.allocUnsafe(CHUNK_BYTES);
  // If the task outpaced the copy, keep only the tail.
  let at = Math.max(from, fstatSync(file).size - REST_BYTES);
  let end = fstatSync(copy).size;
  const enough = at + 2 * REST_BYTES;
  try {
    while (at < enough) {
      const length = readSync(file, chunk, 0, CHUNK_BYTES, at);
      for (let written = 0; written < length;) {
        written += writeSync(copy, chunk, written, length - written, end + written);
      }
      at += length;
      end += length;
      if (length < CHUNK_BYTES) break;
    }
  } finally {
    // Truncate even if the disk is full: that is what frees space.
    ftruncateSync(file, 0);
  }
}

/** Renames `.1` to `.2`, and so on. Removes the files that `newBytes` more make too many. */
async function makeRoomForOlder(
  path: string,
  {
    bytesMax,
    filesMax,
    newBytes,
    isCut,
  }: LogRotationOptions & { readonly newBytes: number; readonly isCut?: boolean },
): Promise<void> {
  let kept = 0;
  for (let bytes = newBytes; kept < filesMax - 1 && bytes < filesMax * bytesMax;) {
    bytes += sizeOf(`${path}.${++kept}`);
  }
  const newest = lstatSync(`${path}.${kept + 1}`, { bigint: true, throwIfNoEntry: false });
  if (isCut) lastDeleted.delete(await realpath(path));
  else if (newest) lastDeleted.set(await realpath(path), rotatedFileId(newest));
  for (let number = filesMax; number >= 1; number--) {
    const [from, to] = [`${path}.${number}`, `${path}.${number + 1}`];
    if (number > kept) {
      await rm(from, { force: true });
      forgetTimes(from);
    } else {
      await moveIfExists(from, to);
      await moveIfExists(timesPathOf(from), timesPathOf(to));
    }
  }
}

async function moveIfExists(from: string, to: string): Promise<void> {
  await rename(from, to).catch((cause) => {
    if (errnoOf(cause) !== "ENOENT") throw cause;
  });
}
