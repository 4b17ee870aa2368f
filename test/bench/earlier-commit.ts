/** The sources of another commit, to run its control plane beside this checkout's. */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../e2e/harness.ts";

/** Returns a folder that lasts as long as this process. It uses this checkout's packages. */
export function unpackCommit(commit: string): string {
  const root = mkdtempSync(join(tmpdir(), "rimrock-bench-"));
  process.once("exit", () => rmSync(root, { recursive: true, force: true }));
  const archive = join(root, "sources.tar");
  execFileSync("git", ["archive", "--output", archive, "--end-of-options", commit], { cwd: ROOT });
  execFileSync("tar", ["-xf", archive], { cwd: root });
  mkdirSync(join(root, "node_modules"));
  for (const name of readdirSync(join(ROOT, "node_modules"))) {
    // These two hold bundles of this checkout.
    if (name !== ".cache" && name !== ".rimrock")
      symlinkSync(join(ROOT, "node_modules", name), join(root, "node_modules", name));
  }
  return root;
}
