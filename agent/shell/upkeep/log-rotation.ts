/**
 * Rotates a task's `stdout` and `stderr`: an oversized log becomes `stdout.1`, that one `stdout.2`,
 * and so on. If it has more than twice the limit, only its tail is kept.
 *
 * The task holds the file open for appending, so we copy and truncate it. That loses output written
 * in the microseconds before the truncation, and more if the task outpaces the copy. Avoiding this
 * would take a logger process per task. Once the task has ended, `stdout` keeps the tail.
 *
 * The task controls its sandbox, so symlinks, FIFOs and hard-linked files are left alone.
 */
import { randomUUID } from "node:crypto";
import { constants, fstatSync, ftruncateSync, lstatSync, readSync, writeSync } from "node:fs";
import { type FileHandle, open, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { errnoOf, ignoreErrors, withFile } from "../../containerizer/host/files.ts";
import type { Log } from "../log.ts";
import { releaseBeginning } from "../reserve-space.ts";
import { forgetTimes } from "./log-times.ts";

export interface LogRotationOptions {
  /** A larger log is rotated. */
  readonly bytesMax: number;
  /** How many rotated files to keep; at least 1. */
  readonly filesMax: number;
  readonly log: Log;
}

const NAMES = ["stdout", "stderr"] as const;
const CHUNK_BYTES = 1024 * 1024;
/** The most to leave for the final copy, which blocks the event loop. */
const REST_BYTES = 4 * CHUNK_BYTES;
/** Give up catching up with a fast writer after this many rounds. */
const ROUNDS_MAX = 10;
const { O_CREAT, O_EXCL, O_NOFOLLOW, O_NONBLOCK, O_RDWR, O_WRONLY } = constants;

/** Rotates a sandbox's oversized logs. Failures are logged. */
export async function rotateLogs(sandbox: string, options: LogRotationOptions): Promise<void> {
  await eachTooLarge(sandbox, options, rotate);
}

/** The same after the task has ended; no log then exceeds the limit. */
export async function cutEndedLogs(sandbox: string, options: LogRotationOptions): Promise<void> {
  await eachTooLarge(sandbox, options, cutEnded);
}

async function eachTooLarge(
  sandbox: string,
  options: LogRotationOptions,
  work: (log: OpenLog, options: LogRotationOptions) => Promise<void>,
): Promise<void> {
  for (const name of NAMES) {
    const path = join(sandbox, name);
    if (sizeOf(path) <= options.bytesMax) continue;
    try {
      await withLog(path, (log) => work(log, options));
      forgetTimes(path);
    } catch (cause) {
      options.log(`cannot rotate ${path}: ${errnoOf(cause)}`);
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

async function rotate(log: OpenLog, { bytesMax, filesMax }: LogRotationOptions): Promise<void> {
  const { path, file, size, copy, copyPath } = log;
  const from = size > 2 * bytesMax ? size - bytesMax : 0;
  // On a full disk, this frees the space for the copy.
  if (from > 0) await releaseBeginning(file.fd, from);
  const copied = await copyMost(log, { from, bytesMax: 2 * bytesMax });
  await makeRoomForOlder(path, filesMax);
  await rename(copyPath, `${path}.1`);
  copyRestAndCut(file.fd, copy.fd, copied);
}

async function cutEnded(log: OpenLog, { bytesMax, filesMax }: LogRotationOptions): Promise<void> {
  const { path, file, size, copyPath } = log;
  const isTwice = size > 2 * bytesMax;
  const from = isTwice ? size - bytesMax : bytesMax;
  if (isTwice) await releaseBeginning(file.fd, from);
  await copyRange(log, from, size);
  if (!isTwice) {
    await makeRoomForOlder(path, filesMax);
    await rename(path, `${path}.1`);
    await file.truncate(from);
  }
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
      for (let written = 0; written < length; ) {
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

/** Renames `.1` to `.2`, and so on, overwriting the oldest. */
async function makeRoomForOlder(path: string, filesMax: number): Promise<void> {
  for (let number = filesMax - 1; number >= 1; number--) {
    await rename(`${path}.${number}`, `${path}.${number + 1}`).catch((cause) => {
      if (errnoOf(cause) !== "ENOENT") throw cause;
    });
  }
}
