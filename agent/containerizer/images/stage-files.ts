/**
 * Writes a project's new files into a folder that no task can reach. There they need no checks for
 * links, one flush serves them all, and a new folder enters its volume with one rename.
 */

import * as fs from "node:fs";
import { join, posix } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { withFile } from "../../system/files.ts";
import { runProgram } from "../../system/programs.ts";
import { parentOf } from "./file-kinds.ts";
import type { ArchivedEntry } from "./project-archive.ts";

const TURN_MS = 10;
/** Up to here, flushing each file is faster than flushing what other tasks have written too. */
const FLUSHED_SINGLY_MAX = 16;

/** `path` is in the volume. */
export type NewFile = ArchivedEntry & { readonly owner: readonly [number, number] };
/** Throws if the work was canceled. */
export type Pause = () => Promise<void>;

/** Synchronous calls are several times faster, but the agent has other tasks to look after. */
export function pauses(signal: AbortSignal | undefined): Pause {
  let sinceMs = performance.now();
  return async () => {
    if (performance.now() - sinceMs > TURN_MS) {
      await nextTurn();
      sinceMs = performance.now();
    }
    signal?.throwIfAborted();
  };
}

interface Staging {
  readonly folder: string;
  readonly isDurable: boolean;
  readonly pause: Pause;
  readonly signal: AbortSignal | undefined;
}

/** Returns where each file is, by its path in the volume, unless it is inside a new folder. */
export async function stageFiles(
  files: readonly NewFile[],
  { folder, isDurable, pause, signal }: Staging,
): Promise<Map<string, string>> {
  const [tops, folders] = [new Map<string, string>(), new Map<string, string>()];
  const written: string[] = [];
  for (const file of files) {
    await pause();
    const { path, content, mode, owner } = file;
    // Only a folder that was made here is a parent, so no link of the archive is followed.
    const parent = folders.get(parentOf(path));
    const staged = parent ? `${parent}/${posix.basename(path)}` : join(folder, `${tops.size}`);
    if (parent === undefined) tops.set(path, staged);
    if (content === "folder") {
      fs.mkdirSync(staged, 0o700);
      fs.chownSync(staged, ...owner);
      fs.chmodSync(staged, mode);
      folders.set(path, staged);
    } else if (content.startsWith("link:")) {
      fs.symlinkSync(content.slice("link:".length), staged);
      fs.lchownSync(staged, ...owner);
    } else {
      await write(staged, file, pause);
      written.push(staged);
    }
  }
  if (!isDurable) return tops;
  if (written.length > FLUSHED_SINGLY_MAX) {
    const flushed = await runProgram(["sync", "-f", folder], { directory: folder, signal });
    if (!flushed.ok) throw new Error(flushed.error);
  } else for (const it of written) await withFile(fs.promises.open(it), (file) => file.datasync());
  return tops;
}

async function write(path: string, { chunks, mode, owner }: NewFile, pause: Pause): Promise<void> {
  const descriptor = fs.openSync(path, "wx", 0o600);
  try {
    for (const chunk of chunks()) {
      fs.writeFileSync(descriptor, chunk);
      await pause();
    }
    fs.fchownSync(descriptor, ...owner);
    fs.fchmodSync(descriptor, mode);
  } finally {
    fs.closeSync(descriptor);
  }
}
