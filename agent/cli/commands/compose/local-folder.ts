/** Lists a mounted file or folder as it is, and packs it (`protocol/project-files.ts`). */

import { createHash } from "node:crypto";
import { lstatSync, readdirSync, readFileSync, readlinkSync, type Stats, statSync } from "node:fs";
import { dirname, join, relative, sep } from "node:path";
import type { ArchiveEntry, Content } from "../../../../worker/protocol/project-files.ts";
import { isWithin } from "../../../../worker/std/paths.ts";
import { formatBytes, formatCount } from "../../../../worker/std/readable.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { errnoOf, ignoreErrors } from "../../../containerizer/host/files.ts";
import {
  type Ignoring,
  ignores,
  ignoringAt,
  ignoringBelow,
} from "../../toolkit/files/git-ignore.ts";
import { UPLOADED_BYTES, UPLOADED_ENTRIES_MAX } from "../../toolkit/files/pack.ts";

export const ARCHIVE_LIMIT = `${formatBytes(UPLOADED_BYTES)} in ${formatCount(UPLOADED_ENTRIES_MAX, "file")}`;

export interface LocalEntry extends ArchiveEntry {
  /** Of a file. */
  readonly read?: (() => Buffer) | undefined;
}

export interface Listing {
  readonly entries: readonly LocalEntry[];
  readonly omitted: readonly string[];
}

export interface Archive {
  readonly digest: string;
  readonly bytes: number;
  read(): Iterable<Buffer>;
}

interface Found {
  readonly local: string;
  readonly stat: Stats;
  readonly isIgnored: boolean;
}

/** `source` exists, and is followed if it is a link. The error is a clause. */
export function listLocal(
  source: string,
  { project, skipped }: { readonly project: string; readonly skipped: readonly string[] },
): Result<Listing, string> {
  const [found, omitted]: [Found[], string[]] = [[], []];
  const pathOf = (local: string): string => local.slice(source.length).replaceAll(sep, "/");
  let bytes = 0;
  const isTooLarge = (): boolean => bytes > UPLOADED_BYTES || found.length > UPLOADED_ENTRIES_MAX;
  const add = (local: string, stat: Stats, above: Ignoring): void => {
    const name = local.slice(local.lastIndexOf(sep) + 1);
    // Sockets and pipes hold no data.
    if (isTooLarge() || !(stat.isFile() || stat.isDirectory() || stat.isSymbolicLink())) return;
    const isIgnored = ignores(above, { name, isFolder: stat.isDirectory() });
    found.push({ local, stat, isIgnored });
    if (stat.isFile()) bytes += stat.size;
    if (!stat.isDirectory()) return;
    const ignoring = ignoringBelow(above, local, name);
    for (const child of readdirSync(local).sort()) {
      const path = join(local, child);
      // Every git command changes `.git`, and would so restart the service.
      if (child === ".git" || skipped.includes(path)) omitted.push(pathOf(path));
      else add(path, lstatSync(path), ignoring);
    }
  };
  try {
    add(source, statSync(source), ignoringAround(source, project));
    if (isTooLarge()) return err(`it exceeds the limit of ${ARCHIVE_LIMIT}`);
    if (found.length === 0) return err("it is not a file or folder");
    return ok({ entries: found.map((it) => entryOf(pathOf(it.local), it)), omitted });
  } catch (cause) {
    const path = cause instanceof Error && "path" in cause ? String(cause.path) : source;
    return err(`${relative(project, path)} cannot be read (${errnoOf(cause)})`);
  }
}

/** Whether a local folder says nothing about the data, as in a fresh checkout. */
export function isMissingOrEmpty(source: string): boolean {
  const stat = ignoreErrors(() => statSync(source));
  return !stat || (stat.isDirectory() && ignoreErrors(() => readdirSync(source).length) === 0);
}

export function archiveOf({ entries, omitted }: Listing): Archive {
  const index = Buffer.from(`${JSON.stringify({ entries, omitted })}\0`);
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

function entryOf(path: string, { local, stat, isIgnored }: Found): LocalEntry {
  const entry = {
    path,
    mode: stat.mode & 0o7777,
    // Docker Desktop shows a mounted file as the container's own.
    owner: process.platform === "linux" ? ([stat.uid, stat.gid] as const) : undefined,
    isIgnored: isIgnored || undefined,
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

/** Its message is the path of a file that changed between two reads. */
export class ChangedFileError extends Error {}

/** Git's rules for the folder that has `source`. Unlike `ignoringAt`, an ignored parent counts. */
function ignoringAround(source: string, project: string): Ignoring {
  const parent = dirname(source);
  if (parent === project || !isWithin(parent, project, sep)) return ignoringAt(parent, project);
  const name = parent.slice(parent.lastIndexOf(sep) + 1);
  return ignoringBelow(ignoringAround(parent, project), parent, name);
}
