/**
 * Changes the owner of a sandbox and its volumes to the image's user. That user is known only after
 * the pull, when the agent has already created the sandbox and fetched into it.
 *
 * 1. Entries are opened through their parent's descriptor and symlinks are not followed, because
 *    the previous owner may swap directories meanwhile.
 * 2. A file with a hard link outside the sandbox keeps its owner.
 * 3. Only the top directory of a persistent volume changes owner, as in Mesos
 *    (`isolators/filesystem/linux.cpp`).
 */
import {
  closeSync,
  constants,
  fchownSync,
  fstatSync,
  openSync,
  readdirSync,
  type Stats,
} from "node:fs";
import { setImmediate as nextTurn } from "node:timers/promises";
import { errnoOf, isEmptyDirectory } from "../system/files.ts";
import type { Account } from "../system/types.ts";
import type { ContainerSpec } from "./containerizer.ts";

const { O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK, O_RDONLY } = constants;
/** Yield to the event loop after this many entries. */
const ENTRIES_AT_ONCE = 500;

/** Throws file system errors. */
export async function handOver(
  spec: Pick<ContainerSpec, "sandboxDirectory" | "agentFolders" | "streams">,
  account: Account,
): Promise<void> {
  const { sandboxDirectory, agentFolders = [], streams } = spec;
  const sandbox = openSync(sandboxDirectory, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
  try {
    const names = new Map<string, number>();
    for await (const { file, stat } of contentOf(sandbox)) {
      if (stat.isDirectory()) continue;
      if (stat.nlink > 1) names.set(identity(stat), (names.get(identity(stat)) ?? 0) + 1);
      else give(file, account);
    }
    for await (const { file, stat } of contentOf(sandbox)) {
      if (stat.isDirectory() || names.get(identity(stat)) === stat.nlink) give(file, account);
    }
    give(sandbox, account);
  } finally {
    closeSync(sandbox);
  }
  for (const { path, isHandedOver, fill } of agentFolders) {
    // Another container may have filled it during the pull.
    if (fill !== undefined && !isEmptyDirectory(path)) continue;
    // Root needs no ownership, and the next task may run as the previous owner.
    if (isHandedOver === true && account.userId !== 0) giveFolder(path, account);
  }
  for (const file of streams === undefined ? [] : [streams.stdout, streams.stderr]) {
    give(file, account);
  }
}

function give(file: number, { userId, groupId }: Account): void {
  fchownSync(file, userId, groupId);
}

function giveFolder(path: string, account: Account): void {
  const folder = openSync(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
  try {
    give(folder, account);
  } finally {
    closeSync(folder);
  }
}

/** Walks a directory, children first. Skips symlinks and sockets. */
async function* contentOf(folder: number): AsyncGenerator<{ file: number; stat: Stats }> {
  // Bytes: not every name is UTF-8.
  const names = readdirSync(`/proc/self/fd/${folder}`, { encoding: "buffer" });
  for (const [index, name] of names.entries()) {
    if (index % ENTRIES_AT_ONCE === ENTRIES_AT_ONCE - 1) await nextTurn();
    const file = openIn(folder, name);
    if (file === undefined) continue;
    try {
      const stat = fstatSync(file);
      if (stat.isDirectory()) yield* contentOf(file);
      yield { file, stat };
    } finally {
      closeSync(file);
    }
  }
}

/** Undefined for a symlink, a socket, or an entry that has vanished. */
function openIn(folder: number, name: Buffer): number | undefined {
  const path = Buffer.concat([Buffer.from(`/proc/self/fd/${folder}/`), name]);
  try {
    // O_NONBLOCK: opening a FIFO would wait for a writer.
    return openSync(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
  } catch (cause) {
    if (["ELOOP", "ENXIO", "ENOENT"].includes(errnoOf(cause))) return undefined;
    throw cause;
  }
}

function identity({ dev, ino }: Stats): string {
  return `${dev}:${ino}`;
}
