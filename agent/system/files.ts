/** File operations that the agent's parts share, with failures as values. */

import {
  accessSync,
  mkdirSync,
  opendirSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { dirname } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { FileError } from "./types.ts";

export const WRITABLE_POLL_MS = 1_000;

/** The error's code, like "ENOENT", or its message if it has no code. */
export function errnoOf(cause: unknown): string {
  if (!(cause instanceof Error)) return String(cause);
  return "code" in cause && typeof cause.code === "string" ? cause.code : cause.message;
}

export function fileError(operation: string, path: string, cause: unknown): FileError {
  return { code: "FILE_FAILED", operation, path, errno: errnoOf(cause) };
}

/** Runs `action`; an exception becomes "Failed to `operation` `path`". */
export function tryFile<T>(operation: string, path: string, action: () => T): Result<T, FileError> {
  try {
    return ok(action());
  } catch (cause) {
    return err(fileError(operation, path, cause));
  }
}

/** Repeats `action` for as long as it finds the file system read-only. */
export async function onceWritable(action: () => Promise<void>): Promise<void> {
  for (;;) {
    try {
      return await action();
    } catch (cause) {
      if (errnoOf(cause) !== "EROFS") throw cause;
      await sleep(WRITABLE_POLL_MS);
    }
  }
}

/** Undefined if `action` throws. Only for callers that treat every failure alike. */
export function ignoreErrors<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}

/** Undefined if the file is missing. Other failures throw, such as running out of descriptors. */
export function readIfExists(path: string): string | undefined {
  try {
    return readFileSync(path, "utf8");
  } catch (cause) {
    if (errnoOf(cause) === "ENOENT") return undefined;
    throw cause;
  }
}

export function readIfReadable(path: string): string | undefined {
  return ignoreErrors(() => readFileSync(path, "utf8"));
}

/** `mode`: as for access(2). */
export function canAccess(path: string, mode: number): boolean {
  return tryFile("access", path, () => accessSync(path, mode)).ok;
}

/** Writes a file that only the agent's user can read. */
export function writePrivate(path: string, text: string): Result<void, FileError> {
  return tryFile("write", path, () => writeFileSync(path, text, { mode: 0o600 }));
}

/** Like `writePrivate`, but atomic: writes `<path><suffix>` and renames it. Does not sync. */
export function replacePrivate(
  path: string,
  text: string,
  suffix: string,
): Result<void, FileError> {
  return tryFile("write", path, () => {
    writeFileSync(path + suffix, text, { mode: 0o600 });
    renameSync(path + suffix, path);
  });
}

/**
 * Makes the directory with its parents; one that exists stays as it is. Throws what `mkdir` throws.
 *
 * Not `mkdirSync` with `recursive`: Node 20 reports a read-only file system as ENOENT, and where
 * the kernel answers ENOENT below an existing directory (as in /proc) it tries for ever.
 */
export function makeDirectory(path: string, mode?: number): void {
  try {
    makeUnlessPresent(path, mode);
  } catch (cause) {
    if (errnoOf(cause) !== "ENOENT" || dirname(path) === path) throw cause;
    makeDirectory(dirname(path), mode);
    makeUnlessPresent(path, mode);
  }
}

function makeUnlessPresent(path: string, mode: number | undefined): void {
  try {
    mkdirSync(path, { mode });
  } catch (cause) {
    if (errnoOf(cause) === "ENOENT") throw cause;
    if (!ignoreErrors(() => statSync(path).isDirectory())) throw cause;
  }
}

export function makePrivateDirectory(path: string): Result<void, FileError> {
  return tryFile("create", path, () => makeDirectory(path, 0o700));
}

/** Closes the file after `use`, even if that throws. */
export async function withFile<T>(
  opening: Promise<FileHandle>,
  use: (file: FileHandle) => Promise<T>,
): Promise<T> {
  const file = await opening;
  try {
    return await use(file);
  } finally {
    await file.close();
  }
}

/** Decodes a path in /proc/self/mountinfo, which writes a space as `\040`. */
export function unescapePath(path: string): string {
  return path.replace(/\\([0-7]{3})/g, (_match, octal: string) =>
    String.fromCharCode(Number.parseInt(octal, 8)),
  );
}

/** Why a download into a file failed, as a clause. */
export function describeTransferError(cause: unknown): string {
  const errno = errnoOf(cause);
  const isCut = errno === "ECONNRESET" || errno === "ERR_STREAM_PREMATURE_CLOSE";
  return isCut ? "the connection closed before the transfer was complete" : errno;
}

/** Reads one entry at most. Throws file system errors. */
export function isEmptyDirectory(path: string): boolean {
  const directory = opendirSync(path);
  try {
    return directory.readSync() === null;
  } finally {
    directory.closeSync();
  }
}
