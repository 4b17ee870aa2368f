/**
 * Decides what a mount sends: data only as the seed of a new volume, and nothing new while the
 * stored definition has the same inputs. It knows no cluster.
 */

import { createHash } from "node:crypto";
import { basename, sep } from "node:path";
import type { ArchiveEntry, EarlierFile } from "../../worker/protocol/files/project-files.ts";
import type { RunFile } from "../../worker/protocol/runs/runs.ts";
import { assert } from "../../worker/std/assert.ts";
import { groupBy } from "../../worker/std/groups.ts";
import { isWithin } from "../../worker/std/paths.ts";
import { ok, type Result } from "../../worker/std/result.ts";
import { inputsOf, PLACEHOLDER, parentOf } from "../containerizer/images/file-kinds.ts";
import type { Index } from "../containerizer/images/project-archive.ts";
import { ignoreErrors } from "../system/files.ts";
import {
  digestOfContent,
  entryOf,
  type Found,
  type Listing,
  type LocalEntry,
  type LocalFolder,
  listLocal,
  type Tree,
} from "./local-folder.ts";

/** A mount's archive in the stored definition. Only an operator can read an uploaded index. */
export interface StoredArchive {
  readonly file: RunFile;
  readonly index?: Index;
}

export interface Choosing extends LocalFolder {
  /** The mount's path in the project. */
  readonly path: string;
  readonly previous?: StoredArchive;
  /** No container has used the volume. */
  readonly seeds: boolean;
  /** When the volume was seeded, at the latest. It stands in for a file's unknown digest. */
  readonly seededMs?: number;
  /** The local paths of `x-rimrock.sync`. */
  readonly synced?: readonly string[];
  isReadOnly?(local: string): boolean;
}

/**
 * Paths of files, as in an archive. `send` adds or replaces: the volume's files are unknown.
 * `leave` is missing here, and stays. `skip` differs from what was sent, and includes `databases`.
 * `spare` has the folders in which `send` removes nothing.
 */
export type FileChanges = {
  readonly [Action in
    | "seed"
    | "send"
    | "add"
    | "replace"
    | "remove"
    | "leave"
    | "spare"
    | "skip"
    | "databases"]?: readonly string[];
};

export interface Chosen {
  /** Undefined if there is nothing to send. */
  readonly files?: Listing;
  /** Stays in the definition in place of `files`, so that the service keeps running. */
  readonly unchanged?: StoredArchive;
  readonly changes?: FileChanges;
  /** An agent of format 14 keeps some of the files that are to be removed. */
  readonly needsNewAgent?: boolean;
}

/** For a mount in a volume. The error is a clause. */
export function chooseFiles(choosing: Choosing): Result<Chosen, string> {
  const { previous, seeds } = choosing;
  const before = previous?.index;
  let sorted: Sorted | undefined;
  const listed = listLocal(choosing, (tree) => {
    sorted = sort(tree, choosing);
    return tree.entries.filter(({ path }) => seeds || sorted?.inputs.has(path));
  });
  if (!listed.ok) return listed;
  assert(sorted !== undefined, "a listed folder has been sorted");
  const { found, inputs, databases, isCheckout } = sorted;
  const isNew = seeds && previous === undefined;
  const isPartial = (!isNew && (before?.earlier === undefined || before.isPartial)) || undefined;
  const stored = new Map(before?.entries.map((it) => [it.path, it]));
  const earlier = new Set(before?.earlier?.map(([path]) => path));
  const entries = listed.value.entries.map((entry): LocalEntry => {
    const [file, old] = [found.get(entry.path), stored.get(entry.path)];
    if (file === undefined || !inputs.has(entry.path)) return asData(entry);
    if (file.isFolder) return entry;
    const isTracked =
      file.git === "TRACKED"
        ? isCheckout || (old?.isTracked === true && old.content === entry.content)
        : undefined;
    // An agent of format 14 would remove it at a rollback to an archive for which it is data.
    const wasData = old ? old.local === null || old.isIgnored : earlier.has(entry.path);
    if (isTracked && !isPartial && !wasData) return { ...entry, isTracked };
    const isRequired = file.git !== "IGNORED" || file.synced !== undefined || undefined;
    return { ...entry, isTracked, isIgnored: true, isRequired };
  });
  const { leave, spare, ...history } = historyOf({ before, isNew }, sorted, listed.value.omitted);
  const files = {
    // A mounted file of data must exist in the volume, if only empty.
    entries: entries.length > 0 ? entries : [EMPTY_FILE],
    ...history,
    isPartial,
  };
  if (isNew) return ok({ files, changes: { seed: filesIn(entries) } });
  const skip = unsent(sorted, history.earlier, isPartial && choosing.seededMs);
  const notes = {
    leave,
    skip,
    databases: skip.filter((it) => databases.has(it) || found.get(it)?.isFolder),
  };
  const remove = history.deleted?.filter((it) => stored.get(it)?.isTracked) ?? [];
  const changes = { ...changesOf(files, before, "VOLUME"), remove, spare, ...notes };
  // Unless the volume learns of that, a clone without the file would remove it.
  const isUntracked = ({ path, isTracked }: ArchiveEntry) =>
    isTracked && found.has(path) && !inputs.has(path);
  if (isUnchanged(files, previous, changes) && !before?.entries.some(isUntracked))
    return ok({ files, unchanged: previous, changes: notes });
  // A folder with only placeholders sends nothing, so local data beside them must not change that.
  const hasInputs = filesIn(entries).some((it) => !PLACEHOLDER.test(it.slice(1)));
  if (!seeds && previous === undefined && !hasInputs) return ok({ changes: notes });
  const needsNewAgent = remove.some((it) => stored.get(it)?.isIgnored);
  return ok({ files, changes, needsNewAgent });
}

interface Sorted extends ReturnType<typeof inputsOf> {
  /** By path. */
  readonly found: ReadonlyMap<string, Found>;
  readonly isCheckout: boolean;
}

function sort({ entries, isCheckout }: Tree, choosing: Choosing): Sorted {
  const { path: top, previous: { index } = {}, synced = [], isReadOnly } = choosing;
  // Only git shows that some files are inputs, and an export of the same commit lacks it.
  const wasTracked = ({ isTracked, isIgnored, local }: ArchiveEntry): boolean =>
    index?.earlier ? isTracked !== undefined : local !== null && !isIgnored && !index?.isOlder;
  const exported = new Set(index?.entries.filter(wasTracked).map(({ path }) => path));
  const seeded = index?.earlier ? index.entries.filter(({ local }) => local === null) : [];
  const data = new Set([
    ...seeded.map(({ path }) => path),
    ...(index?.earlier ?? []).map(([path]) => path),
  ]);
  const files = entries.map((it): Found => {
    const isInSynced = synced.some((at) => isWithin(it.local, at, sep));
    return {
      ...it,
      git: !isCheckout && exported.has(it.path) ? "TRACKED" : it.git,
      synced: synced.includes(it.local) ? "ITSELF" : isInSynced ? "FOLDER" : undefined,
      isReadOnly: isReadOnly?.(it.local),
      wasData: data.has(it.path),
    };
  });
  const found = new Map(files.map((it) => [it.path, it]));
  return { ...inputsOf(files, { top, isCheckout }), found, isCheckout };
}

interface Handed extends Pick<Listing, "omitted" | "deleted" | "untracked"> {
  readonly earlier: readonly EarlierFile[];
  readonly leave: readonly string[];
  readonly spare: readonly string[];
}

/** What becomes of the files that were sent before, and that are not inputs now. */
function historyOf(
  { before, isNew }: { readonly before: Index | undefined; readonly isNew: boolean },
  sorted: Sorted,
  skipped: readonly string[],
): Handed {
  const { found, inputs, isCheckout } = sorted;
  const left = new Set(skipped);
  const isSkipped = (path: string): boolean =>
    left.has(path) || (path !== "" && isSkipped(parentOf(path)));
  const isGone = (path: string): boolean => found.get(path)?.isFolder !== false && !isSkipped(path);
  const omitted = new Set([...skipped, ...(before?.omitted ?? []).filter((it) => !inputs.has(it))]);
  const [deleted, leave]: [string[], string[]] = [before?.deleted?.filter(isGone) ?? [], []];
  const earlier = new Map(before?.earlier?.map((it) => [it[0], it]));
  for (const entry of before?.entries ?? []) {
    const { path, content, local, isTracked, isIgnored } = entry;
    const isStandIn = content === EMPTY_FILE.content && entry.bytes === undefined;
    if (content === "folder" || isStandIn) continue;
    if (isGone(path) && isTracked && isCheckout) deleted.push(path);
    else if (isGone(path) && local !== null && !isTracked) leave.push(path);
    else earlier.set(path, [path, stampOf(entry)]);
    // An agent of format 14 knows no other way to keep an input.
    if (local !== null && !isIgnored && !inputs.has(path) && deleted.at(-1) !== path)
      omitted.add(path);
  }
  // Without the last archive, any local data may have been tracked when it was sent.
  const { files, spare } = before || isNew ? { files: [], spare: [] } : localData(sorted);
  const untracked = [...files, ...spare];
  for (const path of untracked) omitted.add(path);
  const handed = [...earlier.values()].flatMap(([path, stamp, isMissing]): EarlierFile[] => {
    if (inputs.has(path)) return [];
    if (!isGone(path)) return [[path, stamp]];
    // A clone lacks whole folders of data, which is not a deletion.
    if (!isMissing && !found.has(parentOf(path)) && !omitted.has(path)) return [[path, stamp]];
    if (!isMissing) leave.push(path);
    return [[path, stamp, true]];
  });
  const removes = isCheckout && !left.has("");
  return {
    omitted: [...omitted],
    earlier: handed,
    deleted: removes ? deleted : undefined,
    untracked: untracked.length > 0 ? untracked : undefined,
    leave,
    spare,
  };
}

/** Limits how much the paths of local data add to an archive. */
const LISTED_DATA_MAX = 500;

/**
 * Omitting a folder would also keep the files that were deleted from it, so the data is listed file
 * by file. If that is too much, the largest folders are in `spare` instead.
 */
function localData({ found, inputs }: Sorted): { files: string[]; spare: string[] } {
  const topOf = (path: string): string =>
    inputs.has(parentOf(path)) ? path : topOf(parentOf(path));
  const data = [...found.values()].flatMap(({ path, isFolder }) =>
    isFolder || path === "" || inputs.has(path) ? [] : path,
  );
  const [files, spare]: [string[], string[]] = [[], []];
  for (const [top, paths] of [...groupBy(data, topOf)].sort((a, b) => a[1].length - b[1].length)) {
    if (paths.length > 1 && files.length + paths.length > LISTED_DATA_MAX) spare.push(top);
    else files.push(...paths);
  }
  return { files, spare };
}

/** The local data that differs from what was sent. With `sinceMs`, `earlier` may lack some. */
function unsent(
  { found, inputs }: Sorted,
  earlier: readonly EarlierFile[],
  sinceMs: number | undefined,
): string[] {
  const stamps = new Map(earlier.map(([path, stamp]) => [path, stamp]));
  return [...found.values()].flatMap((file) => {
    const { path, stat, isFolder, failure } = file;
    if (inputs.has(path) || (isFolder ? !failure : PLACEHOLDER.test(basename(path)))) return [];
    const stamp = stamps.get(path);
    if (stamp === undefined) return stat.ctimeMs > (sinceMs ?? 0) ? path : [];
    const mayBeSame = !stat.isFile() || stamp.startsWith(`${stat.size} `);
    return mayBeSame && ignoreErrors(() => stampOf(entryOf(file))) === stamp ? [] : path;
  });
}

/** It is short, because a definition carries one for each file of a seed. */
function stampOf({ content, bytes = 0 }: ArchiveEntry): string {
  return `${bytes} ${createHash("sha256").update(content).digest("base64url").slice(0, 11)}`;
}

/** For a mount of which each container gets a copy. */
export function chooseCopy(
  folder: LocalFolder,
  previous: StoredArchive | undefined,
): Result<Chosen, string> {
  const listed = listLocal(folder);
  if (!listed.ok) return listed;
  const files = listed.value;
  const changes = previous?.index && changesOf(files, previous.index, "COPY");
  return ok(
    isUnchanged(files, previous, changes) ? { files, unchanged: previous } : { files, changes },
  );
}

/** Ends the name of an uploaded archive, and stands for what git would record of its inputs. */
export function fingerprintOf({ entries }: Listing): string {
  const inputs = entries.flatMap((it) => (it.local === null ? [] : [it.path, stateOf(it)]));
  return `.${createHash("sha256").update(inputs.join("\0")).digest("hex").slice(0, 12)}`;
}

const EMPTY_FILE = asData({ path: "", content: digestOfContent(Buffer.alloc(0)), mode: 0o644 });

function asData(entry: LocalEntry): LocalEntry {
  return { ...entry, local: null };
}

function isUnchanged(
  files: Listing,
  previous: StoredArchive | undefined,
  { add = [], replace = [], remove = [] }: FileChanges = {},
): boolean {
  // Only a checkout sends this file, and the folder that it keeps exists anyway.
  const isNeeded = (path: string): boolean => !/^\/\.(?:git)?keep$/.test(path);
  if (previous?.index) return !add.some(isNeeded) && replace.length + remove.length === 0;
  return previous?.file.name.endsWith(fingerprintOf(files)) === true;
}

/** Like git, it counts no owner, and of the mode only whether a file is executable. */
function stateOf({ content, local, mode }: ArchiveEntry): string {
  return `${local ?? content} ${content.startsWith("sha256:") && mode & 0o100}`;
}

function changesOf(now: Listing, before: Index | undefined, kind: "VOLUME" | "COPY"): FileChanges {
  // In a volume, folders come and go with their files.
  const counts = (it: ArchiveEntry): boolean =>
    kind === "COPY" || (it.local !== null && it.content !== "folder");
  const inputs = now.entries.filter(counts);
  if (before === undefined) return { send: filesIn(inputs) };
  const states = new Map(before.entries.map((it) => [it.path, stateOf(it)]));
  const present = new Set(now.entries.map(({ path }) => path));
  const changed = inputs.filter((it) => states.get(it.path) !== stateOf(it)).map((it) => it.path);
  const known = new Set([...states.keys(), ...(before.earlier ?? []).map(([path]) => path)]);
  return {
    add: changed.filter((it) => !known.has(it)),
    replace: changed.filter((it) => known.has(it)),
    remove: before.entries.flatMap(({ path }) => (present.has(path) ? [] : path)),
  };
}

function filesIn(entries: readonly ArchiveEntry[]): string[] {
  return entries.flatMap(({ path, content }) => (content === "folder" ? [] : path));
}
