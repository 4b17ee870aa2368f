/** Reserves disk space, so that the agent keeps working on a full disk. */
import { type ChildProcess, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeDirectory } from "../../system/files.ts";

type ByteRange = { readonly offset: number; readonly length: number };

/** Many times what an agent writes before it has recovered its tasks. */
const START_BYTES = 512 * 1024;
const START_FILE = "start-reserve";
/** The files that an agent creates until then, including its containerizers' probes. */
const START_INODES = 64;
const START_INODES_FOLDER = "start-inodes";

/**
 * Reserves space for appends without changing the file's length. Uses util-linux's `fallocate`,
 * because Node lacks the call, and does not wait for it. If it fails (full disk, unsupported file
 * system, missing program), the file grows as usual.
 */
export function reserveSpace(file: number, range: ByteRange): void {
  fallocate(file, "--keep-size", range).unref();
}

/** Frees the first `length` bytes of a file, which then read as zeros. Resolves on failure too. */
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

/** Reserves space for the next start: if that failed, the tasks would be left unmanaged. */
export function keepStartReserve(metaDirectory: string): void {
  try {
    // Random bytes take up space even on a compressing file system.
    writeFileSync(join(metaDirectory, START_FILE), randomBytes(START_BYTES), { mode: 0o600 });
    const folder = join(metaDirectory, START_INODES_FOLDER);
    makeDirectory(folder, 0o700);
    for (let at = 0; at < START_INODES; at++) writeFileSync(join(folder, String(at)), "");
  } catch {
    // Keep the partial reserve. The next start creates it again.
  }
}

/** Call this at startup, before any write. */
export function releaseStartReserve(metaDirectory: string): void {
  rmSync(join(metaDirectory, START_FILE), { force: true });
  rmSync(join(metaDirectory, START_INODES_FOLDER), { recursive: true, force: true });
}
