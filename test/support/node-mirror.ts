/** A mirror of nodejs.org/dist. Tests cannot reach the official build, so they pin another one. */
import { execFileSync } from "node:child_process";
import { copyFileSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { digestOf } from "../../agent/upgrade/installation.ts";
import { PINNED_NODE } from "../../worker/http/install-node.ts";

const BUILD = `node-${process.version}-linux-${process.arch}`;
export const MIRRORED_PATH = `/${process.version}/${BUILD}.tar.gz`;

/** Writes `folder`/node.tar.gz with the program `node` in it, and returns its checksum. */
export function packNode(folder: string, node: string): string {
  mkdirSync(join(folder, BUILD, "bin"), { recursive: true });
  copyFileSync(node, join(folder, BUILD, "bin/node"));
  execFileSync("tar", ["-I", "gzip -1", "-cf", "node.tar.gz", BUILD], { cwd: folder });
  rmSync(join(folder, BUILD), { recursive: true });
  return digestOf(readFileSync(join(folder, "node.tar.gz")));
}

export function pinned(script: string, checksum: string): string {
  const { version, x64, arm64 } = PINNED_NODE;
  return script
    .replaceAll(version, process.version)
    .replace(x64, checksum)
    .replace(arm64, checksum);
}
