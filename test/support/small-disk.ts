/** File systems of a few megabytes, or a few inodes, that tests fill on purpose. Need root. */
import { execFileSync, spawnSync } from "node:child_process";
import { closeSync, mkdirSync, openSync, rmSync, statfsSync, writeSync } from "node:fs";
import { join } from "node:path";

const FILLER = "filler";
const mounted: string[] = [];

/** Mounts one at `path`, an empty folder; returns the path. `inodes` undefined: plenty. */
export function smallDisk(
  path: string,
  { megabytes, inodes }: { readonly megabytes: number; readonly inodes?: number },
): string {
  const options = [`size=${megabytes}m`, ...(inodes === undefined ? [] : [`nr_inodes=${inodes}`])];
  execFileSync("mount", ["-t", "tmpfs", "-o", options.join(","), "tmpfs", path]);
  mounted.push(path);
  return path;
}

export function smallDisks(): readonly string[] {
  return mounted;
}

/** After each test. */
export function unmountSmallDisks(): void {
  for (const path of mounted.splice(0)) execFileSync("umount", ["--lazy", path]);
}

/** Uses up every byte. */
export function fill(path: string): void {
  const file = openSync(join(path, FILLER), "a");
  try {
    for (const length of [65_536, 1]) {
      const bytes = Buffer.alloc(length, "x");
      while (works(() => writeSync(file, bytes)));
    }
  } finally {
    closeSync(file);
  }
}

/** False while there is room, or while a deleted file that is still open is about to make some. */
export function isFullOfNamedFiles(path: string): boolean {
  const { blocks, bsize } = statfsSync(path);
  // du fails if a file disappears meanwhile, but still prints the total of the others.
  const { stdout } = spawnSync("du", ["-sk", path], { encoding: "utf8" });
  return Number.parseInt(stdout, 10) * 1024 === blocks * bsize;
}

/** Uses up every inode. */
export function fillWithFiles(path: string): void {
  const folder = join(path, FILLER);
  if (!works(() => mkdirSync(folder, { recursive: true }))) return;
  for (
    let at = 0;
    works(() => closeSync(openSync(join(folder, `${process.hrtime.bigint()}-${at}`), "wx")));
  ) {
    at++;
  }
}

/** Removes the files that either fill function created. */
export function empty(path: string): void {
  rmSync(join(path, FILLER), { recursive: true, force: true });
}

function works(write: () => unknown): boolean {
  try {
    write();
    return true;
  } catch {
    return false;
  }
}
