/** Reads the files in `releases/`, which its README describes. */
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliDecompressSync } from "node:zlib";
import { newFolder, ROOT } from "../e2e/harness.ts";

export const storedPath = (name: string): string => join(ROOT, `test/compat/releases/${name}.br`);

export const stored = (name: string): Buffer =>
  brotliDecompressSync(readFileSync(storedPath(name)));

/** Returns the path of the bundle, in a new folder. */
export function unpackBundle(release: string, name: "agent" | "worker"): string {
  const path = join(newFolder(), `${name}.mjs`);
  writeFileSync(path, stored(`${release}-${name}.mjs`));
  return path;
}

/** Returns a new folder with the archive's files. */
export function unpackArchive(name: string, parent?: string): string {
  const folder = newFolder(parent);
  execFileSync("tar", ["-x", "-C", folder], { input: stored(`${name}.tar`) });
  return folder;
}
