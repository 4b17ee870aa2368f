/**
 * Gives a volume the files of another through hard links, so no data is copied, and the source
 * stays whole until it is destroyed. No symlink in a volume is followed on the way to a folder.
 */

import { closeSync, readdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { isWithin } from "../../../worker/std/paths.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { findBeneath, openBeneath } from "../../containerizer/cgroups/space/beneath.ts";
import { readRecord, writeRecord } from "../../containerizer/images/sent-record.ts";
import { errnoOf, makeDirectory } from "../../system/files.ts";
import { runProgram } from "../../system/programs.ts";

/** The agent's notes on the project files that it has written to a volume. */
const NOTES = /^\.rimrock-(?:sent|replaced)/;
const PARENT = { kind: "FOLDER", account: undefined, mode: 0o755 } as const;

/** A folder or file in a volume that no task is using. */
export interface Part {
  readonly volume: string;
  readonly names: readonly string[];
}

/** Builds `scratch/data` from `base`, with `source` at the path `names`. The error is a clause. */
export async function linkFiles(
  source: Part,
  into: { scratch: string; base: string | undefined; names: readonly string[] },
  signal: AbortSignal,
): Promise<Result<void, string>> {
  const { scratch, base, names } = into;
  const [data, part] = [join(scratch, "data"), join(scratch, "part")];
  const link = (from: string, to: string) =>
    runProgram(["cp", "-al", "--", from, to], { directory: scratch, signal });
  const from = join(source.volume, ...source.names);
  if (names.length === 0) return await link(from, data);
  const based = base === undefined ? ok(makeDirectory(data, 0o755)) : await link(base, data);
  const linked = based.ok ? await link(from, part) : based;
  if (!linked.ok) return linked;
  const target = { volume: data, names };
  const removed = moveOut(target, scratch);
  if (!removed.ok) return removed;
  return inParent(target, (path) => {
    renameSync(part, path);
    replaceSent(target, source, scratch);
  });
}

/** Succeeds if the part is missing. Tasks may be using the rest of the volume. */
export function moveOut(part: Part, scratch: string): Result<void, string> {
  const found = findBeneath(part.volume, part.names);
  if (!found.ok && found.error === "ENOENT") return ok(undefined);
  return inParent(part, (path) => {
    replaceSent(part, undefined, scratch);
    renameSync(path, join(scratch, "old"));
  });
}

/**
 * The record of sent files follows the files. Otherwise, the next update would take each edit for
 * a conflict, and a missing file for one that a container has deleted.
 */
function replaceSent(target: Part, source: Part | undefined, scratch: string): void {
  const [to, from] = [target.names.join("/"), source?.names.join("/")];
  const { sent, versions } = readRecord(target.volume);
  const taken = source && from ? [...readRecord(source.volume).sent] : [];
  if (!source && sent.size === 0) return;
  for (const path of sent.keys()) if (isWithin(path, to)) sent.delete(path);
  for (const [path, entry] of taken)
    if (from && isWithin(path, from)) sent.set(to + path.slice(from.length), entry);
  // Any definition may update the folder, and none seeds it.
  versions.set(to, "");
  writeRecord(target.volume, scratch, { sent, versions });
}

/** Whether the volume has anything beside the part and the folders that lead to it. */
export function hasRest({ volume, names }: Part): boolean {
  return names.some((name, depth) =>
    readdirSync(join(volume, ...names.slice(0, depth))).some(
      (it) => it !== name && !(depth === 0 && NOTES.test(it)),
    ),
  );
}

function inParent({ volume, names }: Part, use: (path: string) => void): Result<void, string> {
  let parent: number | undefined;
  try {
    parent = openBeneath(volume, names.slice(0, -1), PARENT);
    return ok(use(`/proc/self/fd/${parent}/${names.at(-1)}`));
  } catch (cause) {
    return err(`cannot replace the folder '${names.join("/")}': ${errnoOf(cause)}`);
  } finally {
    if (parent !== undefined) closeSync(parent);
  }
}
