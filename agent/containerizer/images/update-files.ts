/**
 * Brings the local changes of a project's files into a volume, like a three-way merge. The base is
 * a record of what was last sent, which lies in the volume so that moves and restores keep it.
 *
 * 1. Only what changed locally is touched, and only if no container has changed it too.
 * 2. One conflict stops the whole update: half of another computer's database is worse than none.
 * 3. Nothing is destroyed. A file that was deleted locally moves to `REMOVED`.
 * 4. The record is written last. Repeating an update after a crash finishes it.
 * 5. Containers may change the volume meanwhile, so no path through it follows a link.
 */

import { randomUUID } from "node:crypto";
import {
  closeSync,
  fchmodSync,
  fchownSync,
  fstatSync,
  lchownSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmdirSync,
  rmSync,
  type Stats,
  symlinkSync,
} from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { join, posix } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Content } from "../../../worker/protocol/project-files.ts";
import { isWithin } from "../../../worker/std/paths.ts";
import { namesOf, openBeneath } from "../cgroups/space/beneath.ts";
import type { Account } from "../containerizer.ts";
import { objectOf, parseJson } from "../docker/json.ts";
import { errnoOf, ignoreErrors, isEmptyDirectory, withFile } from "../host/files.ts";
import {
  type ArchivedEntry,
  digestOfFile,
  INDEX_BYTES_MAX,
  PATH_MAX,
  type ProjectArchive,
} from "./project-archive.ts";

const FILE_BYTES_MAX = 1024 ** 3;
const RECORD = ".rimrock-sent.json";
export const REMOVED = ".rimrock-removed";

export interface Update {
  /** A real path that no task controls. */
  readonly volume: string;
  /** On the volume's file system, and out of every task's reach. */
  readonly scratch: string;
  /** Where the archive's first entry belongs, in normal form. */
  readonly subPath: string;
  /** Orders the updates of a volume. Absent for a container's own copy, which needs no record. */
  readonly version?: string | undefined;
  readonly account: Account;
}

/** Both are paths below the mount. With conflicts, nothing was changed. */
export interface Outcome {
  readonly conflicts: readonly string[];
  readonly removed: readonly string[];
}

type Sent = Pick<ArchivedEntry, "content" | "mode" | "isIgnored">;
/** "other": a special file, or something in the way of the path. */
type Found = Content | "other" | undefined;

/** Throws file system errors. The caller runs one update of a volume at a time. */
export async function updateFiles(archive: ProjectArchive, update: Update): Promise<Outcome> {
  const { volume, subPath, version } = update;
  const { sent, versions } = readRecord(volume);
  // An instance of an older version may restart while another service has newer files.
  const newer = new Set(
    [...versions].flatMap(([scope, at]) => (at > (version ?? "") ? scope : [])),
  );
  const isDue = (path: string): boolean => !isAtOrBelow(path, newer);
  const scopes = new Set(versions.keys());
  const omitted = new Set(archive.omitted.map((it) => subPath + it));
  const wanted = new Map(archive.entries.map((it) => [subPath + it.path, it]));
  const changed = [...wanted].filter(([path, { content, mode, local }]) => {
    // What was saved from a container is only the volume's first content.
    if (local !== undefined) return !isAtOrBelow(path, scopes);
    const before = sent.get(path);
    return isDue(path) && (before?.content !== content || before.mode !== mode);
  });
  const deleted = [...sent].filter(
    ([path, { isIgnored }]) =>
      isWithin(path, subPath) &&
      !wanted.has(path) &&
      !isIgnored &&
      isDue(path) &&
      !isAtOrBelow(path, omitted),
  );
  // Most starts end here.
  if (
    changed.length + deleted.length === 0 &&
    (!isDue(subPath) || versions.get(subPath) === version)
  )
    return { conflicts: [], removed: [] };
  const below = (path: string): string => path.slice(subPath.length);
  const conflicts = await conflictsOf(volume, changed, sent);
  if (conflicts.length > 0) return { conflicts: conflicts.map(below), removed: [] };
  const removed: string[] = [];
  for (const [path, { content }] of deleted.sort(([a], [b]) => b.length - a.length)) {
    if ((await contentAt(volume, path)) === content && remove(volume, path, content))
      removed.push(below(path));
    sent.delete(path);
  }
  for (const [path, entry] of changed) await write(update, path, entry, sent.get(path));
  for (const [path, { content, mode, isIgnored, local = content }] of wanted)
    if (local !== null && isDue(path)) sent.set(path, { content: local, mode, isIgnored });
  if (version === undefined) return { conflicts, removed };
  if (isDue(subPath)) versions.set(subPath, version);
  const record = { sent: Object.fromEntries(sent), versions: Object.fromEntries(versions) };
  const staged = await stage(update, (file) => file.writeFile(JSON.stringify(record)));
  renameSync(staged, join(volume, RECORD));
  return { conflicts, removed };
}

function isAtOrBelow(path: string, folders: ReadonlySet<string>): boolean {
  for (let at = path; at !== "."; at = posix.dirname(at)) if (folders.has(at)) return true;
  return false;
}

async function conflictsOf(
  volume: string,
  changed: readonly (readonly [string, ArchivedEntry])[],
  sent: ReadonlyMap<string, Sent>,
): Promise<string[]> {
  const conflicts: string[] = [];
  let newFolder: string | undefined;
  for (const [path, { content }] of changed) {
    const base = sent.get(path)?.content;
    if (base === content || (newFolder !== undefined && isWithin(path, newFolder))) continue;
    const found = await contentAt(volume, path);
    if (content === "folder" && found !== "folder") newFolder = path;
    if (found === undefined || found === content) continue;
    // Mounting a missing file has left an empty folder.
    const isFree = found === "folder" ? at(volume, path, isEmptyDirectory) : found === base;
    if (!isFree) conflicts.push(path);
  }
  return conflicts;
}

async function contentAt(volume: string, path: string): Promise<Found> {
  // Most of the work is synchronous, and the agent has other tasks to look after.
  await nextTurn();
  let stat: Stats;
  try {
    stat = at(volume, path, (it) => lstatSync(it));
  } catch (cause) {
    if (errnoOf(cause) === "ENOENT") return undefined;
    if (["ELOOP", "ENOTDIR"].includes(errnoOf(cause))) return "other";
    throw cause;
  }
  if (stat.isDirectory()) return "folder";
  if (stat.isSymbolicLink()) return `link:${at(volume, path, (it) => readlinkSync(it))}`;
  // No archive has a larger file, and hashing a sparse one could take hours.
  if (!stat.isFile() || stat.size > FILE_BYTES_MAX) return "other";
  const file = openBeneath(volume, namesOf(path) ?? []);
  try {
    return fstatSync(file).isFile() ? await digestOfFile(`/proc/self/fd/${file}`) : "other";
  } finally {
    closeSync(file);
  }
}

async function write(
  update: Update,
  path: string,
  entry: ArchivedEntry,
  before: Sent | undefined,
): Promise<void> {
  const { volume, account } = update;
  const { content, owner = [account.userId, account.groupId] } = entry;
  // A task must not put a setuid program where the machine's users could run it.
  const mask = content === "folder" ? 0o7777 : 0o777;
  await nextTurn();
  const old = ignoreErrors(() => at(volume, path, (it) => lstatSync(it)));
  const isSameKind = content === "folder" ? old?.isDirectory() : old?.isFile();
  // A container's chmod is one of its writes.
  const keepsMode = old && before && isSameKind && (old.mode & mask) !== (before.mode & mask);
  const mode = (keepsMode ? old : entry).mode & mask;
  const change = (set: (descriptor: number) => void): void => {
    const descriptor = openBeneath(volume, namesOf(path) ?? []);
    try {
      set(descriptor);
    } finally {
      closeSync(descriptor);
    }
  };
  if (before?.content === content) {
    if (isSameKind) change((it) => fchmodSync(it, mode));
    return;
  }
  if (content === "folder") {
    if (old?.isDirectory()) return;
    if (old) at(volume, path, (it) => rmSync(it));
    at(volume, path, (it) => mkdirSync(it, 0o700), account);
    change((it) => {
      fchownSync(it, ...owner);
      fchmodSync(it, mode);
    });
    return;
  }
  const isLink = content.startsWith("link:");
  const staged = isLink
    ? join(update.scratch, randomUUID())
    : await stage(update, (file) => entry.copyTo(file).then(() => file.chmod(mode)));
  if (isLink) symlinkSync(content.slice("link:".length), staged);
  // Entrypoints often give their files to another user.
  const [userId, groupId] = old && !old.isDirectory() ? [old.uid, old.gid] : owner;
  lchownSync(staged, userId, groupId);
  if (old?.isDirectory()) at(volume, path, (it) => rmdirSync(it));
  at(volume, path, (it) => renameSync(staged, it), account);
}

/** Returns whether a file or link was moved. A folder stays while it holds a container's files. */
function remove(volume: string, path: string, content: Content): boolean {
  if (content === "folder") {
    ignoreErrors(() => at(volume, path, (it) => rmdirSync(it)));
    return false;
  }
  const agent = { userId: process.geteuid?.() ?? 0, groupId: process.getegid?.() ?? 0 };
  // The time keeps files apart that had the same name.
  const aside = `${REMOVED}/${new Date().toISOString().slice(0, 19)}/${path}`;
  at(volume, path, (from) => at(volume, aside, (to) => renameSync(from, to), agent));
  return true;
}

/** Returns the path of a new file. With a record, it is on disk before the record says so. */
async function stage(
  { scratch, version }: Update,
  fill: (file: FileHandle) => Promise<void>,
): Promise<string> {
  const path = join(scratch, randomUUID());
  await withFile(open(path, "wx", 0o600), async (file) => {
    await fill(file);
    if (version !== undefined) await file.datasync();
  });
  return path;
}

/** Gives `use` a path in which only the last name can be a link. `owner` gets new parents. */
function at<Value>(
  volume: string,
  path: string,
  use: (path: string) => Value,
  owner?: Account,
): Value {
  const creation = owner && ({ kind: "FOLDER", account: owner, mode: 0o755 } as const);
  const parent = openBeneath(volume, namesOf(posix.dirname(path)) ?? [], creation);
  try {
    return use(`/proc/self/fd/${parent}/${posix.basename(path)}`);
  } finally {
    closeSync(parent);
  }
}

/** A service that mounts the whole volume could have written anything here. */
function readRecord(volume: string): { sent: Map<string, Sent>; versions: Map<string, string> } {
  let text = "{}";
  if (lstatSync(join(volume, RECORD), { throwIfNoEntry: false })) {
    const file = openBeneath(volume, [RECORD]);
    const stat = fstatSync(file);
    try {
      if (stat.isFile() && stat.size <= INDEX_BYTES_MAX) text = readFileSync(file, "utf8");
    } finally {
      closeSync(file);
    }
  }
  const entriesOf = <Value>(object: unknown): [string, Value][] =>
    // The values are only compared, so a wrong shape is at worst a conflict.
    Object.entries(objectOf(object) as Record<string, Value>).filter(
      ([path, value]) =>
        value !== null &&
        path !== "" &&
        path.length <= PATH_MAX &&
        namesOf(path)?.join("/") === path,
    );
  const { sent, versions } = parseJson(text) ?? {};
  return { sent: new Map(entriesOf(sent)), versions: new Map(entriesOf(versions)) };
}
