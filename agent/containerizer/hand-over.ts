/**
 * Gives a container's sandbox and volumes to the user that its image runs as. Nobody knows him
 * before the image is here: by then the agent has made the sandbox, and fetched into it.
 *
 * 1. Each thing is opened beneath the one before, never by its path, and no link is followed: who
 * owned the sandbox until now may exchange folders meanwhile.
 * 2. A file that has a name outside of the sandbox as well is not the container's, and stays.
 * 3. Of a persistent volume the folder alone changes hands, not what is in it: as in Mesos
 * (`isolators/filesystem/linux.cpp`).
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
import type { Account, ContainerSpec } from "./containerizer.ts";
import { errnoOf } from "./host/files.ts";

const { O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK, O_RDONLY } = constants;
/** After so many the agent does something else for a moment. */
const ENTRIES_AT_ONCE = 500;

/** Throws what the file system says. */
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
  for (const { path, isHandedOver } of agentFolders) {
    // Root can do with it what it likes, and the next one may be who owned it before.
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

/** Everything in a folder but links and sockets, a folder after what is in it. */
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

/** Undefined: it is a link or a socket, or has gone. */
function openIn(folder: number, name: Buffer): number | undefined {
  const path = Buffer.concat([Buffer.from(`/proc/self/fd/${folder}/`), name]);
  try {
    // Not to wait for the writer of a pipe.
    return openSync(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
  } catch (cause) {
    if (["ELOOP", "ENXIO", "ENOENT"].includes(errnoOf(cause))) return undefined;
    throw cause;
  }
}

function identity({ dev, ino }: Stats): string {
  return `${dev}:${ino}`;
}
