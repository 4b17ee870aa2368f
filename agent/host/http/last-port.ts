/** The file in which a listener keeps its port, so that it takes the same one after a restart. */

import { readFileSync, writeFileSync } from "node:fs";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf } from "../../system/files.ts";

/** Empty if no port is recorded. */
export function lastPort(path: string): readonly number[] {
  try {
    const text = readFileSync(path, "utf8").trim();
    const port = /^\d{1,5}$/.test(text) ? Number(text) : 0;
    return port >= 1 && port <= 65_535 ? [port] : [];
  } catch {
    return [];
  }
}

/** The error is a sentence. */
export function rememberPort(path: string, port: number): Result<void, string> {
  try {
    writeFileSync(path, `${port}\n`, { mode: 0o600 });
    return ok(undefined);
  } catch (cause) {
    return err(`cannot write ${path}: ${errnoOf(cause)}`);
  }
}
