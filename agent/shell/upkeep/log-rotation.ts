/**
 * Keeps the `stdout` and `stderr` of tasks within a bound: one that has grown beyond it becomes
 * `stdout.1` (what that was `stdout.2`, and so on), and starts anew. Of one that is more than
 * twice as large by the time that somebody looks, the end is kept.
 *
 * The task keeps its open file, so its content is copied away and the file cut to nothing; as the
 * file is open for appending, the task goes on at its new end. What it writes in the microseconds
 * between the last look and the cut is lost, as with every rotation by copying; the alternative is
 * a process beside every task that its output goes through. Of a task that writes faster than we
 * copy more is lost: its log is cut all the same.
 *
 * Once the task has ended nobody writes: then `stdout` keeps the end of it, for who looks there.
 *
 * A sandbox is its task's own: a link, a pipe or a file with a second name in place of a log is
 * left alone.
 */
import { randomUUID } from "node:crypto";
import { constants, fstatSync, ftruncateSync, lstatSync, readSync, writeSync } from "node:fs";
import { type FileHandle, open, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { ignoreErrors, withFile } from "../../containerizer/host/files.ts";
import { errnoOf } from "../errno.ts";
import type { Log } from "../log.ts";
import { releaseBeginning } from "../reserve-space.ts";

export interface LogRotationOptions {
  /** A log is rotated when it is larger, bytes. */
  readonly bytesMax: number;
  /** How many older files stay beside it, at least 1. */
  readonly filesMax: number;
  readonly log: Log;
}

const NAMES = ["stdout", "stderr"] as const;
const CHUNK_BYTES = 1024 * 1024;
/** What the last copy, during which nothing else is done here, may have left to it; bytes. */
const REST_BYTES = 4 * CHUNK_BYTES;
/** A task that writes faster than we copy is not waited for. */
const ROUNDS_MAX = 10;
const { O_CREAT, O_EXCL, O_NOFOLLOW, O_NONBLOCK, O_RDWR, O_WRONLY } = constants;

/** Rotates the logs in a sandbox that are too large. What cannot be done is logged. */
export async function rotateLogs(sandbox: string, options: LogRotationOptions): Promise<void> {
  await eachTooLarge(sandbox, options, rotate);
}

/** Likewise, when nobody writes to them any more: none of them is longer than allowed then. */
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
    } catch (cause) {
      options.log(`cannot rotate ${path}: ${errnoOf(cause)}`);
    }
  }
}

/** At once: for thousands of tasks a promise for each would cost many times as much. */
function sizeOf(path: string): number {
  const facts = ignoreErrors(() => lstatSync(path, { throwIfNoEntry: false }));
  return facts?.isFile() ? facts.size : 0;
}

interface OpenLog {
  readonly path: string;
  readonly file: FileHandle;
  /** When it was opened. */
  readonly size: number;
  /** Empty, beside it, with the same owner; its maker removes it when `work` fails. */
  readonly copy: FileHandle;
  readonly copyPath: string;
}

async function withLog(path: string, work: (log: OpenLog) => Promise<void>): Promise<void> {
  await withFile(open(path, O_RDWR | O_NOFOLLOW | O_NONBLOCK), async (file) => {
    const facts = await file.stat();
    // A second name would be somebody else's file.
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
  // On a full disk there is no other room for the copy.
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

/** Copies from byte `from` on until little is left, or it is enough; up to which byte. */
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

/** Where it ended: before `to` when the file was cut meanwhile. */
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

/** In one go: the task has as little time as can be between the last look and the cut. */
function copyRestAndCut(file: number, copy: number, from: number): void {
  const chunk = Buffer.allocUnsafe(CHUNK_BYTES);
  // Of what came faster than it could be copied, the end.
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
    // Also on a full disk, which this is what makes room on.
    ftruncateSync(file, 0);
  }
}

/** What is `.1` becomes `.2`, and so on; the oldest goes. */
async function makeRoomForOlder(path: string, filesMax: number): Promise<void> {
  for (let number = filesMax - 1; number >= 1; number--) {
    await rename(`${path}.${number}`, `${path}.${number + 1}`).catch((cause) => {
      if (errnoOf(cause) !== "ENOENT") throw cause;
    });
  }
}
