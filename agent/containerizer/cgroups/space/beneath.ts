/**
 * Opens paths under a directory that a task may change at any time: one component at a time,
 * through the parent's descriptor, never following a symlink.
 */
import {
  closeSync,
  constants,
  fchmodSync,
  fchownSync,
  fstatSync,
  mkdirSync,
  openSync,
  readlinkSync,
  symlinkSync,
  unlinkSync,
} from "node:fs";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { errnoOf, ignoreErrors } from "../../../system/files.ts";
import type { Account } from "../../../system/types.ts";

const { O_RDONLY, O_NOFOLLOW, O_DIRECTORY, O_NONBLOCK, O_CREAT, O_EXCL } = constants;

export interface Found {
  /** `<device>:<inode>`, as stat(1) shows it with `%d:%i`. */
  readonly identity: string;
  readonly isFolder: boolean;
}

export interface Creation {
  readonly kind: "FOLDER" | "FILE";
  /** The owner. Default: the agent. */
  readonly account: Account | undefined;
  readonly mode: number;
}

/** A relative path's components; undefined if it is invalid or could escape. */
export function namesOf(path: string): readonly string[] | undefined {
  const names = path.split("/").filter((name) => name !== "" && name !== ".");
  if (path.startsWith("/") || names.includes("..") || path.includes("\0")) return undefined;
  return names;
}

/**
 * Looks up `names` under `folder`. With `creation`, creates what is missing, including parents. The
 * error is an errno, like "ELOOP" for a symlink.
 */
export function findBeneath(
  folder: string,
  names: readonly string[],
  creation?: Creation,
): Result<Found, string> {
  return withOpened(folder, names, creation, (at) => {
    const { dev, ino, ...stat } = fstatSync(at);
    return { identity: `${dev}:${ino}`, isFolder: (stat.mode & 0o170000) === 0o040000 };
  });
}

/**
 * Makes a symlink at `names` under `folder`, and the folders above it. Replaces another symlink,
 * but nothing else. The error is an errno.
 */
export function linkBeneath(
  folder: string,
  names: readonly string[],
  { target, account }: { readonly target: string; readonly account: Account | undefined },
): Result<void, string> {
  return withOpened(folder, names.slice(0, -1), { kind: "FOLDER", account, mode: 0o755 }, (at) => {
    const path = `/proc/self/fd/${at}/${names.at(-1)}`;
    // A restarted task has the link already, perhaps from before its work directory was moved.
    const found = ignoreErrors(() => readlinkSync(path));
    if (found === target) return;
    if (found !== undefined) unlinkSync(path);
    symlinkSync(target, path);
  });
}

/** Like `findBeneath`, but returns a descriptor for the caller to close, and throws errors. */
export function openBeneath(folder: string, names: readonly string[], creation?: Creation): number {
  let at = openSync(folder, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
  for (const [index, name] of names.entries()) {
    const parent = at;
    try {
      at = openIn(parent, name, { isLast: index === names.length - 1, creation });
    } finally {
      closeSync(parent);
    }
  }
  return at;
}

function withOpened<Value>(
  folder: string,
  names: readonly string[],
  creation: Creation | undefined,
  use: (descriptor: number) => Value,
): Result<Value, string> {
  let at: number | undefined;
  try {
    at = openBeneath(folder, names, creation);
    return ok(use(at));
  } catch (cause) {
    return err(errnoOf(cause));
  } finally {
    if (at !== undefined) closeSync(at);
  }
}

function openIn(
  folder: number,
  name: string,
  step: { readonly isLast: boolean; readonly creation: Creation | undefined },
): number {
  const { isLast, creation } = step;
  const path = `/proc/self/fd/${folder}/${name}`;
  // O_NONBLOCK: opening a FIFO would wait for a writer.
  const flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | (isLast ? 0 : O_DIRECTORY);
  try {
    return openSync(path, flags);
  } catch (cause) {
    if (creation === undefined || errnoOf(cause) !== "ENOENT") throw cause;
  }
  const isFile = isLast && creation.kind === "FILE";
  if (!isFile) mkdirSync(path, { mode: 0o755 });
  const made = openSync(path, isFile ? flags | O_CREAT | O_EXCL : flags | O_DIRECTORY, 0o644);
  if (creation.account !== undefined) {
    fchownSync(made, creation.account.userId, creation.account.groupId);
  }
  // Override the agent's umask.
  fchmodSync(made, isLast ? creation.mode : 0o755);
  return made;
}
