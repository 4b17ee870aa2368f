/** A copy of a checkout whose Worker runs inside `meter.mjs`. */
import { cpSync, renameSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../e2e/harness.ts";
import { unpackCommit } from "../earlier-commit.ts";

export function meteredCopy(root: string): string {
  const copy = unpackCommit("HEAD");
  for (const folder of ["agent", "migrations", "worker"])
    cpSync(join(root, folder), join(copy, folder), { recursive: true });
  renameSync(join(copy, "worker/index.ts"), join(copy, "worker/unmetered.ts"));
  cpSync(join(ROOT, "test/bench/scale/meter.mjs"), join(copy, "worker/index.ts"));
  return copy;
}
