/**
 * Keeps the copy of the endpoints in a file, so that names and routes outlast a power failure
 * while the control plane is down. A lost or damaged file only delays them.
 */

import { readFileSync } from "node:fs";
import { open, rename, rm, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { withFile } from "../system/files.ts";
import type { EndpointCopy } from "./copy.ts";

/** The least time between two writes. A large copy waits longer: 16 s for 16 MB. */
const PAUSE_MS = 250;
const CHARACTERS_PER_MS = 1_000;

/** Restores the copy from `path`, if the file exists, and writes each later change there. */
export function storeCopy(copy: EndpointCopy, path: string, log: (line: string) => void): void {
  try {
    if (!copy.restore(readFileSync(path, "utf8")))
      log(`ignoring the stored service endpoints in ${path}, because the file is damaged`);
  } catch (cause) {
    if (!`${cause}`.includes("ENOENT")) log(`cannot read the stored service endpoints: ${cause}`);
  }
  let [isOwed, isBusy, hasFailed] = [false, false, false];
  const write = async (): Promise<void> => {
    isBusy = isOwed;
    if (!isOwed) return;
    isOwed = false;
    // In the middle of a change there is no text, and the end of that change comes here again.
    const text = copy.text();
    try {
      if (copy.list() === undefined) await rm(path, { force: true });
      else if (text !== undefined) {
        await writeFile(`${path}.new`, text, { mode: 0o600, flush: true });
        await rename(`${path}.new`, path);
        await withFile(open(dirname(path), "r"), (folder) => folder.sync());
      }
      hasFailed = false;
    } catch (cause) {
      if (!hasFailed) log(`cannot store the service endpoints: ${cause}`);
      hasFailed = true;
    }
    setTimeout(write, Math.max(PAUSE_MS, (text?.length ?? 0) / CHARACTERS_PER_MS)).unref();
  };
  copy.onChange(() => {
    isOwed = true;
    if (!isBusy) setImmediate(write);
    isBusy = true;
  });
}
