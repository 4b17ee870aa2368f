/** Lists a mounted file or folder as it is, and packs it (`protocol/files/project-files.ts`). */

import { createHash } from "node:crypto";
import {
  closeSync,
  existsSync,
  lstatSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  readSync,
  realpathSync,
  type Stats,
  statSync,
} from "node:fs";
import { basename, dirname, join, relative, sep } from "node:path";
import type {
  ArchiveEntry,
  ArchiveIndex,
  Content,
} from "../../worker/protocol/files/project-files.ts";
import { OperationError } from "../../worker/sdk/operation.ts";
import { isWithin } from "../../worker/std/paths.ts";
import { formatBytes, formatCount } from "../../worker/std/readable.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { PLACEHOLDER, type ProjectFile } from "../containerizer/images/file-kinds.ts";
import type { Index } from "../containerizer/images/project-archive.ts";
import {
  type Ignoring,
  ignores,
  ignoringAt,
  ignoringBelow,
  optionalBelow,
  tracks,
} from "../publish/files/git-ignore.ts";
import { UPLOADED_BYTES, UPLOADED_ENTRIES_MAX } from "../publish/files/pack.ts";
import { errnoOf, ignoreErrors } from "../system/files.ts";

export const ARCHIVE_LIMIT = `${formatBytes(UPLOADED_BYTES)} in ${formatCount(UPLOADED_ENTRIES_MAX, "file")}`;

export interface LocalEntry extends ArchiveEntry {
  /** Of a file. */
  readonly read?: () => Buffer;
}

export type Listing = Index<LocalEntry>;

export interface Archive {
  readonly digest: string;
  readonly bytes: number;
  read(): Iterable<Buffer>;
}

export interface LocalFolder {
  /** It is followed if it is a link. */
  readonly source: string;
  readonly project: string;
  readonly skipped: readonly string[];
}

export interface Found extends ProjectFile {
  readonly local: string;
  readonly stat: Stats;
  /** Why a folder's entries are unknown. That is an error only if the folder is sent. */
  failure?: unknown;
}

export interface Tree extends Index<Found> {
  /** Git knows the project or the mounted folder. */
  readonly isCheckout: boolean;
}

/** Reads no content yet. `source` exists. Throws file system errors. */
function findLocal({ source, project, skipped }: LocalFolder): Tree {
  const [entries, omitted]: [Found[], string[]] = [[], []];
  const pathOf = (local: string): string => local.slice(source.length).replaceAll(sep, "/");
  const [real, realProject] = [realpathSync(source), realpathSync(project)];
  const add = (
    local: string,
    stat: Stats | undefined,
    above: Ignoring,
    isForeign = false,
  ): void => {
    const isTop = local === source;
    const name = basename(isTop ? real : local);
    // Sockets and pipes hold no data.
    if (!(stat?.isFile() || stat?.isDirectory() || stat?.isSymbolicLink())) return;
    const isFolder = stat.isDirectory();
    const isRepository = isFolder && existsSync(join(local, ".git"));
    const isTracked = (!isForeign && tracks(above, name)) || (isTop && isRepository);
    const git = isTracked ? "TRACKED" : ignores(above, { name, isFolder }) ? "IGNORED" : undefined;
    const head = stat.isFile() ? () => ignoreErrors(() => headOf(local)) ?? "\0" : undefined;
    const found: Found = { local, stat, path: pathOf(local), isFolder, git, head };
    entries.push(found);
    if (!isFolder) return;
    let children: string[];
    try {
      children = readdirSync(local).sort();
    } catch (cause) {
      // A database that ran on this computer has made its directory private.
      found.failure = cause;
      omitted.push(found.path);
      return;
    }
    const ignoring = ignoringBelow(above, local, name);
    // A repository that is not a submodule may be a user's or the app's. Its files are not deleted
    // just because this mount leaves them out, and neither are those that git has not checked out.
    if (isRepository && !isTracked) omitted.push(found.path);
    else if (isTop || isRepository) {
      const isEmptyModule = isTop && !isRepository && optionalBelow(above).includes(`/${name}`);
      const absent = optionalBelow(ignoring).filter((it) => !existsSync(join(local, it, ".git")));
      for (const path of isEmptyModule ? [""] : absent) omitted.push(found.path + path);
    }
    const hasForeign = isForeign || (isRepository && !isTracked);
    for (const child of children) {
      const path = join(local, child);
      // Every git command changes `.git`, and would so restart the service.
      if (child === ".git" || skipped.includes(path)) omitted.push(pathOf(path));
      else add(path, lstatSync(path, { throwIfNoEntry: false }), ignoring, hasForeign);
    }
  };
  add(source, statSync(source), ignoringAround(real, realProject));
  const isCheckout = entries[0]?.git === "TRACKED" || isCheckedOut(realProject);
  return { entries, omitted, isCheckout };
}

/** A repository above the folder, as for dotfiles, counts only if it tracks a file in it. */
function isCheckedOut(folder: string): boolean {
  if (existsSync(join(folder, ".git"))) return true;
  return tracks(ignoringAt(dirname(folder), folder), basename(folder));
}

/** `choose` returns what is to be read, and may read more. The error is a clause. */
export function listLocal(
  folder: LocalFolder,
  choose: (found: Tree) => readonly Found[] = ({ entries }) => entries,
): Result<Listing, string> {
  try {
    const found = findLocal(folder);
    if (found.entries.length === 0) return err("it is not a file or folder");
    const chosen = choose(found);
    const bytes = chosen.reduce((sum, { stat }) => sum + (stat.isFile() ? stat.size : 0), 0);
    if (bytes > UPLOADED_BYTES || chosen.length > UPLOADED_ENTRIES_MAX)
      return err(`it exceeds the limit of ${ARCHIVE_LIMIT}`);
    return ok({ entries: chosen.map(entryOf), omitted: found.omitted });
  } catch (cause) {
    const path = cause instanceof Error && "path" in cause ? String(cause.path) : folder.source;
    return err(`${relative(folder.project, path)} cannot be read (${errnoOf(cause)})`);
  }
}

function headOf(path: string): string {
  const [file, head] = [openSync(path, "r"), Buffer.alloc(512)];
  try {
    return head.toString("latin1", 0, readSync(file, head));
  } finally {
    closeSync(file);
  }
}

/** Whether a local folder says nothing about the data, as in a fresh checkout. */
export function isMissingOrEmpty(source: string): boolean {
  const stat = ignoreErrors(() => statSync(source));
  const names = stat?.isDirectory() ? ignoreErrors(() => readdirSync(source)) : undefined;
  return !stat || names?.every((it) => PLACEHOLDER.test(it)) === true;
}

export function archiveOf({ entries, omitted, ...history }: Listing): Archive {
  // An agent of format 14 would take its record of an earlier release's files for git's.
  const kept = history.isPartial ? ["", ...omitted] : omitted;
  const fields: ArchiveIndex = { entries, kept, omitted: [""], ...history };
  const index = Buffer.from(`${JSON.stringify(fields)}\0`);
  function* read(): Iterable<Buffer> {
    yield index;
    for (const entry of entries) if (entry.read) yield entry.read();
  }
  const hash = createHash("sha256");
  for (const part of read()) hash.update(part);
  const bytes = entries.reduce((sum, it) => sum + (it.bytes ?? 0), index.length);
  return { digest: `sha256:${hash.digest("hex")}`, bytes, read };
}

export function digestOfContent(content: Buffer): Content {
  return `sha256:${createHash("sha256").update(content).digest("hex")}`;
}

export function entryOf({ path, local, stat, git, failure }: Found): LocalEntry {
  if (failure) throw failure;
  const entry = {
    path,
    mode: stat.mode & 0o7777,
    // Docker Desktop shows a mounted file as the container's own.
    owner: process.platform === "linux" ? ([stat.uid, stat.gid] as const) : undefined,
    isIgnored: git === "IGNORED" || undefined,
  };
  if (stat.isDirectory()) return { ...entry, content: "folder" };
  if (stat.isSymbolicLink()) return { ...entry, content: `link:${readlinkSync(local)}` };
  const first = readFileSync(local);
  const content = digestOfContent(first);
  const read = (): Buffer => {
    const now = readFileSync(local);
    if (digestOfContent(now) === content) return now;
    throw new ChangedFileError(local);
  };
  return { ...entry, content, bytes: first.length, read };
}

/** A file changed between two reads. */
export class ChangedFileError extends OperationError {
  constructor(path: string) {
    const advice = "stop what writes to it, or list it in x-rimrock.exclude";
    const problem = `${path} changed while it was read, so nothing was changed`;
    super(`${problem}; ${advice}`);
  }
}

/** Git's rules for the folder that has `source`. Unlike `ignoringAt`, an ignored parent counts. */
function ignoringAround(source: string, project: string): Ignoring {
  const parent = dirname(source);
  if (parent === project || !isWithin(parent, project, sep)) return ignoringAt(parent, project);
  const name = parent.slice(parent.lastIndexOf(sep) + 1);
  return ignoringBelow(ignoringAround(parent, project), parent, name);
}
