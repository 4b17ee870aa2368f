/**
 * Deletes small files without blocking the agent. Freeing a file's blocks can take milliseconds, as
 * on a disk mounted with `discard`. The kernel does that when the last descriptor is closed,
 * so the name goes at once, and another thread closes a descriptor later.
 */
import { close, constants, openSync, readdirSync, rmdirSync, unlinkSync } from "node:fs";
import { join } from "node:path";
import { errnoOf, ignoreErrors } from "./files.ts";

/** Beyond this, the caller waits, so that a slow disk cannot use up the descriptors. */
const HELD_MAX = 128;
const held: number[] = [];

/** Does nothing if it is missing, and throws other errors. */
export function deleteFile(path: string): void {
  try {
    holding(path, () => unlinkSync(path));
  } catch (cause) {
    if (errnoOf(cause) !== "ENOENT") throw cause;
  }
}

/** For a directory that has only files. Throws if it is missing. */
export function deleteFlatDirectory(path: string): void {
  for (const name of readdirSync(path)) deleteFile(join(path, name));
  holding(path, () => rmdirSync(path));
}

function holding(path: string, remove: () => void): void {
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  const file = held.length < HELD_MAX ? ignoreErrors(() => openSync(path, flags)) : undefined;
  try {
    remove();
  } finally {
    if (file !== undefined && held.push(file) === 1) closeNext();
  }
}

/** One at a time, which leaves Node's other threads free. */
function closeNext(): void {
  const [file] = held;
  if (file === undefined) return;
  close(file, () => {
    held.shift();
    closeNext();
  });
}
