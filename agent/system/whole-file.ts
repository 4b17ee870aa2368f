/** Writes small files atomically, even across a crash or a power failure. */
import {
  closeSync,
  fchmodSync,
  fchownSync,
  fsyncSync,
  openSync,
  renameSync,
  writeFileSync,
} from "node:fs";

/**
 * Replaces `path` with a file that only its owner can read. Throws file system errors. Processes
 * that may write at the same time each need their own temporary file `fresh`. `access` opens
 * the file to others.
 */
export function writeWholeFile(
  path: string,
  data: string | Uint8Array,
  fresh = `${path}.new`,
  access?: { readonly mode: number; readonly uid?: number; readonly gid?: number },
): void {
  const file = openSync(fresh, "w", 0o600);
  try {
    if (access && process.geteuid?.() === 0) fchownSync(file, access.uid ?? -1, access.gid ?? -1);
    if (access) fchmodSync(file, access.mode);
    writeFileSync(file, data);
    // Otherwise the rename could reach the disk before the data.
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
  renameSync(fresh, path);
}

/** Waits until a file's content, or the names in a directory, are on disk. Throws likewise. */
export function syncPath(path: string): void {
  const file = openSync(path, "r");
  try {
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}
