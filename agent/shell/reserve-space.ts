/** Room on the disk that is kept for the day on which there is none. */
import { type ChildProcess, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

type ByteRange = { readonly offset: number; readonly length: number };

/** What an agent writes until it has found its tasks, many times over. */
const START_BYTES = 512 * 1024;
const START_FILE = "start-reserve";
/** As many files as an agent makes until then, the trials of its containerizers among them. */
const START_INODES = 64;
const START_INODES_FOLDER = "start-inodes";

/**
 * For what will be appended to a file: fallocate(2) by the tool of util-linux, for Node has no such
 * call. The file's length stays as it is. Does not wait. Where it is not to be had (a full disk, a
 * file system that cannot, no such tool) the file grows as it would have.
 */
export function reserveSpace(file: number, range: ByteRange): void {
  fallocate(file, "--keep-size", range).unref();
}

/**
 * Gives back the room of what a file has from its beginning up to `length`, which then reads as
 * zeros; its length stays. Resolves when it is done, or cannot be.
 */
export function releaseBeginning(file: number, length: number): Promise<void> {
  const child = fallocate(file, "--punch-hole", { offset: 0, length });
  return new Promise((resolve) => {
    child.once("error", () => resolve());
    child.once("close", () => resolve());
  });
}

function fallocate(file: number, mode: string, { offset, length }: ByteRange): ChildProcess {
  const range = ["--offset", String(offset), "--length", String(length)];
  const child = spawn("fallocate", [mode, ...range, "/proc/self/fd/3"], {
    stdio: ["ignore", "ignore", "ignore", file],
  });
  return child.on("error", () => {});
}

/** For the next start: an agent that cannot start on a full disk would leave its tasks alone. */
export function keepStartReserve(metaDirectory: string): void {
  try {
    // What looks like noise takes its room on file systems that compress as well.
    writeFileSync(join(metaDirectory, START_FILE), randomBytes(START_BYTES), { mode: 0o600 });
    const folder = join(metaDirectory, START_INODES_FOLDER);
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    for (let at = 0; at < START_INODES; at++) writeFileSync(join(folder, String(at)), "");
  } catch {
    // What of it could be written is kept, and the next start makes it again.
  }
}

/** At the start, before anything is written. */
export function releaseStartReserve(metaDirectory: string): void {
  rmSync(join(metaDirectory, START_FILE), { force: true });
  rmSync(join(metaDirectory, START_INODES_FOLDER), { recursive: true, force: true });
}
