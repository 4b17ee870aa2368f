/**
 * Seeds a volume with a project's data, and brings the local changes of its inputs into it, like a
 * three-way merge. The base is a record of what was last sent, which lies in the volume so that
 * moves and restores keep it.
 *
 * 1. Data (`file-kinds.ts`) is written once, as a whole or not at all, and never over a file.
 * 2. Only an input that changed locally is touched, and only if no container has changed it too.
 * 3. One conflict stops the whole update: half of a new program is worse than none.
 * 4. Only a file that git tracked is removed. It moves to `REMOVED`, as does data that an input
 *    replaces. A replaced input moves to `REPLACED`.
 * 5. Files are on disk before they enter the volume, and the record is written last. Repeating an
 *    update after a crash finishes it.
 * 6. Containers may change the volume meanwhile, so no path through it follows a link.
 */

import { randomUUID } from "node:crypto";
import {
  closeSync,
  fchmodSync,
  fstatSync,
  linkSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readlinkSync,
  renameSync,
  rmdirSync,
  type Stats,
  unlinkSync,
} from "node:fs";
import { rm } from "node:fs/promises";
import { join, posix } from "node:path";
import type { Content } from "../../../worker/protocol/files/project-files.ts";
import { isWithin } from "../../../worker/std/paths.ts";
import { errnoOf, ignoreErrors, isEmptyDirectory } from "../../system/files.ts";
import type { Account } from "../../system/types.ts";
import { namesOf, openBeneath } from "../cgroups/space/beneath.ts";
import { parentOf } from "./file-kinds.ts";
import { type ArchivedEntry, digestOfFile, type ProjectArchive } from "./project-archive.ts";
import { readRecord, type Sent, writeRecord } from "./sent-record.ts";
import { type NewFile, type Pause, pauses, stageFiles } from "./stage-files.ts";

const FILE_BYTES_MAX = 1024 ** 3;
export const REMOVED = ".rimrock-removed";
const REPLACED = ".rimrock-replaced";
/** So many updates keep what they replaced. Those files were as an `apply` had sent them. */
const REPLACED_KEPT = 10;

export interface Update {
  /** A real path that no task controls. */
  readonly volume: string;
  /** On the volume's file system, and out of every task's reach. */
  readonly scratch: string;
  /** Where the archive's first entry belongs, in normal form. */
  readonly subPath: string;
  /** Orders the updates of a volume. Absent for a container's own copy, which needs no record. */
  readonly version?: string;
  /** The service has run before, so even an empty volume gets no data. */
  readonly isSeeded?: boolean;
  readonly account: Account;
  readonly signal?: AbortSignal;
}

/** All are paths below the mount. With conflicts, nothing was changed. */
export interface Outcome {
  readonly conflicts: readonly string[];
  readonly removed: readonly string[];
  /** The data that was sent but not written, without a note in the plan. */
  readonly skipped?: readonly string[];
  /** What an earlier release's command expects to be removed, but cannot show that git tracked. */
  readonly kept?: readonly string[];
  /** What the project has deleted, but a container had changed. */
  readonly changed?: readonly string[];
}

/** "other": a special file, or something in the way of the path. */
type Found = Content | "other" | undefined;
/** `path` is in the volume. */
type Change = { readonly path: string; readonly entry: ArchivedEntry; readonly found: Found };

/** Throws file system errors, and if it is canceled. The caller runs one per volume at a time. */
export async function updateFiles(archive: ProjectArchive, update: Update): Promise<Outcome> {
  const { volume, subPath, version } = update;
  const { sent, versions } = readRecord(volume);
  // An instance of an older version may restart while another service has newer files.
  const newer = new Set(
    [...versions].flatMap(([scope, at]) => (at > (version ?? "") ? scope : [])),
  );
  const isDue = (path: string): boolean => !isAtOrBelow(path, newer);
  const scopes = new Set(versions.keys());
  const wanted = entriesByPath(archive, sent, subPath);
  const due = [...wanted].filter(([path, { content, mode, local }]) => {
    if (local !== undefined && !update.isSeeded && !isAtOrBelow(path, scopes)) return true;
    if (local !== undefined) return false;
    const before = sent.get(path);
    return isDue(path) && (before?.content !== content || (before.mode ^ mode) & 0o100);
  });
  const missing = missingFrom(archive, sent, subPath).filter(([path]) => isDue(path));
  const deleted = removableIn(missing, archive, subPath);
  // Most starts end here.
  if (due.length + deleted.length === 0 && (!isDue(subPath) || versions.get(subPath) === version))
    return { conflicts: [], removed: [] };
  const pause = pauses(update.signal);
  const below = (path: string): string => path.slice(subPath.length);
  const inspected = await inspect(volume, due, pause);
  const generated = new Set(
    inspected.flatMap((it) => (isGenerated(volume, it, sent) ? it.path : [])),
  );
  const all = inspected.filter(({ path }) => !generated.has(path));
  const blocked = all.filter((it) => isBlocked(volume, it, sent.get(it.path)));
  const conflicts = blocked.flatMap((it) => (it.entry.local === undefined ? below(it.path) : []));
  if (conflicts.length > 0) return { conflicts, removed: [] };
  // The volume has data of its own, and half of another database is worse than none.
  const changes = blocked.length > 0 ? all.filter((it) => it.entry.local === undefined) : all;
  const work = join(update.scratch, randomUUID());
  mkdirSync(work, 0o700);
  try {
    const removed = await carryOut({ ...update, work, pause, sent }, changes, deleted);
    if (version === undefined) return { conflicts, removed: [] };
    const changed = deleted.filter((path) => statAt(volume, path)?.isFile());
    for (const path of deleted) sent.delete(path);
    forgetTracking(sent, untrackedIn(archive, sent, subPath).filter(isDue));
    const isEarlier = (archive.earlier ?? archive.deleted) === undefined;
    const kept = missing.filter(([, it]) => isEarlier && it.kind === "INPUT" && !it.isIgnored);
    // The mark keeps a later update from reporting it again.
    for (const [path, it] of kept) sent.set(path, { ...it, isIgnored: true });
    // A seed is the base if the file is declared an input later.
    for (const { path, entry } of changes.filter((it) => it.entry.local === null))
      sent.set(path, { content: entry.content, mode: entry.mode, kind: "DATA" });
    for (const [path, { content, mode, isIgnored, isTracked, local = content }] of wanted)
      if (local !== null && isDue(path) && !generated.has(path))
        sent.set(path, { content: local, mode, isIgnored, isTracked, kind: "INPUT" });
    if (isDue(subPath)) versions.set(subPath, version);
    writeRecord(volume, work, { sent, versions });
    // No plan has named these: an older command's data, or a seed that an empty volume is denied.
    const isUnannounced = archive.isOlder || (update.isSeeded && scopes.size === 0);
    const skipped = [...generated, ...(isUnannounced ? unwrittenData(wanted, sent) : [])];
    const notes = Object.entries({ skipped, changed, kept: kept.map(([path]) => path) })
      .filter(([, paths]) => paths.length > 0)
      .map(([name, paths]) => [name, paths.map(below)]);
    return { conflicts, removed: removed.map(below), ...Object.fromEntries(notes) };
  } finally {
    await rm(work, { recursive: true, force: true });
  }
}

/** The files that were sent before, and that the project now treats as data. */
function untrackedIn(
  { earlier = [], untracked = [] }: ProjectArchive,
  sent: ReadonlyMap<string, Sent>,
  subPath: string,
): string[] {
  const data = new Set([...earlier.map(([path]) => path), ...untracked].map((it) => subPath + it));
  return [...sent.keys()].filter((path) => isAtOrBelow(path, data));
}

/** Git no longer tracks these files, so no later archive may remove them. */
function forgetTracking(sent: Map<string, Sent>, paths: readonly string[]): void {
  for (const path of paths) {
    const before = sent.get(path);
    if (before?.isTracked) sent.set(path, { ...before, isTracked: undefined, isIgnored: true });
  }
}

/** By their paths in the volume. The record knows better than an older archive's guessed kinds. */
function entriesByPath(
  { entries, isOlder }: ProjectArchive,
  sent: ReadonlyMap<string, Sent>,
  subPath: string,
): Map<string, ArchivedEntry> {
  return new Map(
    entries.map((it) => {
      const path = subPath + it.path;
      const isInput = isOlder && it.local === null && sent.get(path)?.kind === "INPUT";
      return [path, isInput ? { ...it, local: undefined } : it];
    }),
  );
}

/** Whether the app has made this new input here as well as in the checkout, so that it is data. */
function isGenerated(volume: string, change: Change, sent: ReadonlyMap<string, Sent>): boolean {
  const { local, isIgnored = false, isRequired } = change.entry;
  const isOptional = local === undefined && isIgnored && !isRequired;
  return isOptional && !sent.has(change.path) && isBlocked(volume, change);
}

function unwrittenData(
  wanted: ReadonlyMap<string, ArchivedEntry>,
  sent: ReadonlyMap<string, Sent>,
): string[] {
  return [...wanted].flatMap(([path, { content, local }]) =>
    local === null && content !== "folder" && sent.get(path)?.content !== content ? path : [],
  );
}

/** The input files that were sent before, and that the project no longer has. */
function missingFrom(
  { entries, omitted, earlier = [] }: ProjectArchive,
  sent: ReadonlyMap<string, Sent>,
  subPath: string,
): (readonly [string, Sent])[] {
  const wanted = new Set(entries.map((it) => subPath + it.path));
  const kept = new Set([...omitted, ...earlier.map(([path]) => path)].map((it) => subPath + it));
  return [...sent].filter(([path, { content, kind }]) => {
    const isGone = isWithin(path, subPath) && !wanted.has(path) && !isAtOrBelow(path, kept);
    return isGone && kind !== "DATA" && content !== "folder";
  });
}

/** Only a checkout's archive removes files, and only those that git tracked when they were sent. */
function removableIn(
  missing: readonly (readonly [string, Sent])[],
  { deleted }: ProjectArchive,
  subPath: string,
): string[] {
  if (deleted === undefined) return [];
  // An agent of an earlier release has not recorded what git tracked.
  const named = new Set(deleted.map((it) => subPath + it));
  return missing.flatMap(([path, { isTracked }]) => (isTracked || named.has(path) ? path : []));
}

function isAtOrBelow(path: string, folders: ReadonlySet<string>): boolean {
  for (let at = path; at !== "" && folders.size > 0; at = parentOf(at))
    if (folders.has(at)) return true;
  return false;
}

async function inspect(
  volume: string,
  entries: readonly (readonly [string, ArchivedEntry])[],
  pause: Pause,
): Promise<Change[]> {
  const [changes, newFolders]: [Change[], Set<string>] = [[], new Set()];
  for (const [path, entry] of entries) {
    await pause();
    const found = newFolders.has(parentOf(path)) ? undefined : await contentAt(volume, path);
    if (entry.content === "folder" && found !== "folder") newFolders.add(path);
    changes.push({ path, entry, found });
  }
  return changes;
}

/** Whether writing it would destroy what a container has written. */
function isBlocked(volume: string, { path, entry, found }: Change, before?: Sent): boolean {
  if (found === undefined || found === entry.content || before?.content === entry.content)
    return false;
  // Mounting a missing file has left an empty folder.
  if (found === "folder") return !at(volume, path, isEmptyDirectory);
  return entry.local !== undefined || found !== before?.content;
}

interface Working extends Update {
  /** A new folder in `scratch`. */
  readonly work: string;
  readonly pause: Pause;
  readonly sent: ReadonlyMap<string, Sent>;
}

/** Returns the files that it has removed. */
async function carryOut(
  working: Working,
  changes: readonly Change[],
  deleted: readonly string[],
): Promise<string[]> {
  const { volume, work, account, pause, sent, signal } = working;
  const isWritten = ({ path, entry, found }: Change): boolean =>
    found !== entry.content && sent.get(path)?.content !== entry.content;
  const files = changes.filter(isWritten).map((it) => newFileOf(working, it));
  const isDurable = working.version !== undefined;
  const staged = await stageFiles(files, { folder: work, pause, signal, isDurable });
  // The time keeps files apart that had the same name.
  const time = new Date().toISOString();
  const agent = { userId: process.geteuid?.() ?? 0, groupId: process.getegid?.() ?? 0 };
  const setAside = (path: string, folder: string, how: typeof renameSync): void =>
    at(volume, path, (from) =>
      at(volume, `${folder}/${time}/${path}`, (to) => how(from, to), agent),
    );
  const removed: string[] = [];
  for (const path of deleted) {
    await pause();
    if ((await contentAt(volume, path)) !== sent.get(path)?.content) continue;
    setAside(path, REMOVED, renameSync);
    removed.push(path);
    // A folder stays while it holds a container's files.
    for (let it = parentOf(path); it.length > working.subPath.length; it = parentOf(it))
      ignoreErrors(() => at(volume, it, (folder) => rmdirSync(folder)));
  }
  for (const [path, source] of staged) {
    await pause();
    const old = statAt(volume, path);
    if (old?.isDirectory()) at(volume, path, (it) => rmdirSync(it));
    else if (old) setAside(path, sent.get(path)?.kind === "DATA" ? REMOVED : REPLACED, linkSync);
    if (old && !old.isDirectory() && lstatSync(source).isDirectory()) at(volume, path, unlinkSync);
    at(volume, path, (it) => renameSync(source, it), account);
  }
  for (const change of changes.filter((it) => !isWritten(it))) setExecutable(working, change);
  ignoreErrors(() => dropOldReplaced(working));
  return removed;
}

function newFileOf({ volume, account, sent }: Working, { path, entry, found }: Change): NewFile {
  const { content, owner = [account.userId, account.groupId] } = entry;
  // A task must not put a setuid program where the machine's users could run it.
  const mode = entry.mode & (content === "folder" ? 0o7777 : 0o777);
  const old = found && content !== "folder" ? statAt(volume, path) : undefined;
  if (!old?.isFile()) return { ...entry, path, mode, owner };
  // A container's chmod is one of its writes, and entrypoints often give files to another user.
  const isOwnMode = ((old.mode ^ (sent.get(path)?.mode ?? old.mode)) & 0o777) !== 0;
  return { ...entry, path, mode: isOwnMode ? old.mode & 0o777 : mode, owner: [old.uid, old.gid] };
}

/** The rest of a mode is the umask of whoever applies the project. */
function setExecutable({ volume, sent }: Working, { path, entry }: Change): void {
  const isChanged = ((sent.get(path)?.mode ?? entry.mode) ^ entry.mode) & 0o100;
  const old = isChanged ? statAt(volume, path) : undefined;
  if (!old?.isFile()) return;
  const file = openBeneath(volume, namesOf(path) ?? []);
  try {
    fchmodSync(file, (old.mode & 0o666) | (entry.mode & 0o100 ? (old.mode & 0o444) >> 2 : 0));
  } finally {
    closeSync(file);
  }
}

/** They are deleted with `work`, where no task can redirect that. */
function dropOldReplaced({ volume, work }: Working): void {
  at(volume, `${REPLACED}/.`, (folder) => {
    for (const name of readdirSync(folder).sort().slice(0, -REPLACED_KEPT))
      renameSync(`${folder}/${name}`, join(work, randomUUID()));
  });
}

function statAt(volume: string, path: string): Stats | undefined {
  return ignoreErrors(() => at(volume, path, (it) => lstatSync(it)));
}

async function contentAt(volume: string, path: string): Promise<Found> {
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
