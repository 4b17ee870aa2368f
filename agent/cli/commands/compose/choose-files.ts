/**
 * Decides what a mount sends (decision 0040): data only as the seed of a new volume, and nothing
 * new while the stored definition has the same inputs. It knows no cluster.
 */

import { createHash } from "node:crypto";
import type { ArchiveEntry } from "../../../../worker/protocol/project-files.ts";
import type { RunFile } from "../../../../worker/protocol/runs.ts";
import { ok, type Result } from "../../../../worker/std/result.ts";
import { ignoreErrors } from "../../../containerizer/host/files.ts";
import {
  inputsOf,
  isRemovable,
  PLACEHOLDER,
  parentOf,
} from "../../../containerizer/images/file-kinds.ts";
import type { Index } from "../../../containerizer/images/project-archive.ts";
import {
  digestOfContent,
  entryOf,
  type Found,
  type Listing,
  type LocalEntry,
  type LocalFolder,
  listLocal,
} from "./local-folder.ts";

/** A mount's archive in the stored definition. Only an operator can read an uploaded index. */
export interface StoredArchive {
  readonly file: RunFile;
  readonly index?: Index | undefined;
}

export interface Choosing extends LocalFolder {
  /** The mount's path in the project. */
  readonly path: string;
  readonly previous?: StoredArchive | undefined;
  /** No container has used the volume. */
  readonly seeds: boolean;
  /** Whether a local path is an input whatever it looks like. */
  isDeclared(local: string): boolean;
  isReadOnly?(local: string): boolean;
}

/** Paths of files, as in an archive. `send` adds or replaces: the volume's files are unknown. */
export type FileChanges = {
  readonly [Action in "seed" | "send" | "add" | "replace" | "remove" | "skip"]?: readonly string[];
};

export interface Chosen {
  /** Undefined if there is nothing to send. */
  readonly files?: Listing | undefined;
  /** Stays in the definition in place of `files`, so that the service keeps running. */
  readonly unchanged?: StoredArchive | undefined;
  readonly changes?: FileChanges | undefined;
}

/** For a mount in a volume. The error is a clause. */
export function chooseFiles(choosing: Choosing): Result<Chosen, string> {
  const { path: top, previous, seeds, isDeclared, isReadOnly } = choosing;
  const before = previous?.index;
  // Only git shows that some files are inputs, and an export of the same commit lacks it.
  const wasTracked = new Set(
    before?.entries.flatMap((it) =>
      it.local === null || it.isIgnored || before.isOlder ? [] : it.path,
    ),
  );
  let [inputs, data]: [ReadonlySet<string>, readonly Found[]] = [new Set(), []];
  const listed = listLocal(choosing, ({ entries }) => {
    const files = entries.map(
      (it): Found => ({
        ...it,
        git: it.git ?? (wasTracked.has(it.path) ? "TRACKED" : undefined),
        isDeclared: isDeclared(it.local),
        isReadOnly: isReadOnly?.(it.local),
      }),
    );
    inputs = inputsOf(files, top);
    data = entries.filter(({ path }) => !inputs.has(path));
    const mayBeLacking = (it: Found): boolean =>
      inputs.has(it.path) && !it.isFolder && !isRemovable(it, top);
    return files
      .filter(({ path }) => seeds || inputs.has(path))
      .map((it) => (mayBeLacking(it) ? { ...it, git: "IGNORED" } : it));
  });
  if (!listed.ok) return listed;
  const entries = listed.value.entries.map((it) => (inputs.has(it.path) ? it : asData(it)));
  // An input that has become data is missing from the archive, but was not deleted.
  const dataPaths = new Set(data.flatMap(({ path, isFolder }) => (isFolder ? [] : path)));
  const former = before?.entries.filter((it) => it.local !== null && dataPaths.has(it.path)) ?? [];
  const carried = [...former.map(({ path }) => path), ...(before?.omitted ?? [])];
  const omitted = new Set([...listed.value.omitted, ...carried.filter((it) => !inputs.has(it))]);
  // A mounted file of data must exist in the volume, if only empty.
  const files = { entries: entries.length > 0 ? entries : [EMPTY_FILE], omitted: [...omitted] };
  const isNew = seeds && previous === undefined;
  const changes: FileChanges = isNew
    ? { seed: filesIn(entries) }
    : { ...changesOf(files, before, "VOLUME"), skip: unsent(data, before) };
  if (isUnchanged(files, previous, changes))
    return ok({ files, unchanged: previous, changes: { skip: changes.skip ?? [] } });
  const isNeeded = seeds || previous !== undefined || filesIn(entries).length > 0;
  return ok({ files: isNeeded ? files : undefined, changes });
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
  if (previous?.index) return add.length + replace.length + remove.length === 0;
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
  const [present, omitted] = [new Set(now.entries.map(({ path }) => path)), new Set(now.omitted)];
  const isOmitted = (path: string): boolean =>
    omitted.has(path) || (path !== "" && isOmitted(parentOf(path)));
  const isKept = ({ path, isIgnored }: ArchiveEntry): boolean =>
    present.has(path) || (kind === "VOLUME" && (isIgnored === true || isOmitted(path)));
  const changed = inputs.filter((it) => states.get(it.path) !== stateOf(it)).map((it) => it.path);
  return {
    add: changed.filter((it) => !states.has(it)),
    replace: changed.filter((it) => states.has(it)),
    remove: before.entries.filter((it) => counts(it) && !isKept(it)).map(({ path }) => path),
  };
}

/** The local data, except what is still as in the stored seed. */
function unsent(data: readonly Found[], before: Index | undefined): string[] {
  const seed = new Map(before?.entries.map((it) => [it.path, it]));
  return data.flatMap((found) => {
    const { path, stat, isFolder, failure } = found;
    if (isFolder ? !failure : PLACEHOLDER.test(path.replace(/.*\//, ""))) return [];
    const { content, bytes = stat.size } = seed.get(path) ?? {};
    const isSame =
      content && bytes === stat.size && ignoreErrors(() => entryOf(found))?.content === content;
    return isSame ? [] : path;
  });
}

function filesIn(entries: readonly ArchiveEntry[]): string[] {
  return entries.flatMap(({ path, content }) => (content === "folder" ? [] : path));
}
