/**
 * Turns listed entries into a task's `files`. They travel one by one if they fit, so that a plan
 * can show what changed in each. Otherwise the largest folders are compressed into archives.
 */

import { createHash } from "node:crypto";
import { posix } from "node:path";
import { gzipSync } from "node:zlib";
import type { DefinitionKind } from "../../../worker/protocol/definition-kind.ts";
import {
  archiveName,
  bytesOfFiles,
  FILE_NAME_BYTES,
  FILES_BYTES,
  FILES_MAX,
  LARGE_FILES_ADVICE,
} from "../../../worker/protocol/files/task-files.ts";
import type { RunFile } from "../../../worker/protocol/runs/runs.ts";
import { formatBytes, formatCount, formatNumber } from "../../../worker/std/readable.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { tarBlocks, tarOf } from "./tar.ts";
import type { Entry } from "./walk.ts";

/** Before compression. More than this could hardly fit afterwards, so it is not even read. */
export const UNPACKED_BYTES = 16 * 1024 ** 2;
export const ENTRIES_MAX = 10_000;
/** Every task downloads and unpacks its own copy. */
export const UPLOADED_BYTES = 1024 ** 3;
export const UPLOADED_ENTRIES_MAX = 50_000;
const LARGEST_SHOWN = 5;
/** So that the names of many files do not fill a run's definition. */
const NAMES_BYTES = 32 * 1024;

/** The entries by the sandbox path that the user gave for them. */
export type Listing = ReadonlyMap<string, readonly Entry[]>;

export function pack(
  listing: Listing,
  kind: DefinitionKind,
  contentOf: (file: Entry) => Buffer,
): Result<readonly RunFile[], string> {
  const all = [...listing.values()].flat();
  const limit = `the limit for a ${kind} is ${formatBytes(FILES_BYTES[kind])} after compression`;
  if (all.length > ENTRIES_MAX) {
    const problem = `there are more than ${formatNumber(ENTRIES_MAX)} files, which is the limit`;
    return err(tooLarge(problem, listing, (entries) => entries.length));
  }
  const total = `the files total ${formatBytes(bytesOf(all))}`;
  if (bytesOf(all) > UNPACKED_BYTES)
    return err(tooLarge(`${total}, but ${limit} (${formatBytes(UNPACKED_BYTES)} before)`, listing));

  const parts = new Map([...listing].map((it) => [it[0], looseFiles(...it, contentOf)]));
  const files = (): RunFile[] => [...parts.values()].flat();
  const areFew = (): boolean =>
    files().length <= FILES_MAX &&
    Buffer.byteLength(JSON.stringify(files().map(({ name }) => name))) <= NAMES_BYTES;
  const fits = (): boolean => bytesOfFiles(files()) <= FILES_BYTES[kind];
  const compressUntil = (isDone: () => boolean, weight: Weight): void => {
    for (const [name, entries] of heaviestFirst(listing, weight))
      if (!isDone()) parts.set(name, [archiveOf(name, entries, contentOf)]);
  };
  compressUntil(areFew, (entries) => entries.length);
  compressUntil(fits, bytesOf);
  if (fits()) return ok(files());
  const packed = formatBytes(bytesOfFiles(files()));
  return err(tooLarge(`${total} (${packed} compressed), but ${limit}`, listing));
}

/** All files of a task, if they do not fit into its definition. */
export interface LargeArchive {
  readonly digest: string;
  readonly file: RunFile;
  read(): Iterable<Buffer>;
}

export function packLarge(
  listing: Listing,
  contentOf: (file: Entry) => Buffer,
): Result<LargeArchive, string> {
  const all = [...listing.values()].flat();
  if (all.length > UPLOADED_ENTRIES_MAX || bytesOf(all) > UPLOADED_BYTES) {
    const limit = `${formatBytes(UPLOADED_BYTES)} in ${formatCount(UPLOADED_ENTRIES_MAX, "file")}`;
    return err(tooLarge(`the files exceed the limit of ${limit}`, listing));
  }
  const [read, hash] = [() => tarBlocks(all, contentOf), createHash("sha256")];
  for (const block of read()) hash.update(block);
  const hex = hash.digest("hex");
  const digest = `sha256:${hex}`;
  return ok({ digest, read, file: { name: archiveName(".", hex), digest, extract: true } });
}

/** Only an archive can hold links, empty folders and very long names. */
function looseFiles(
  name: string,
  entries: readonly Entry[],
  contentOf: (file: Entry) => Buffer,
): readonly RunFile[] {
  const [files, others]: [RunFile[], Entry[]] = [[], []];
  for (const entry of entries) {
    if (entry.kind === "FILE" && Buffer.byteLength(entry.name) <= FILE_NAME_BYTES) {
      const base64 = contentOf(entry).toString("base64");
      files.push({ name: entry.name, base64, executable: entry.executable });
    } else others.push(entry);
  }
  return others.length > 0 ? [archiveOf(name, others, contentOf), ...files] : files;
}

function archiveOf(
  name: string,
  entries: readonly Entry[],
  contentOf: (file: Entry) => Buffer,
): RunFile {
  const tar = tarOf(entries, contentOf);
  const digest = createHash("sha256").update(tar).digest("hex");
  const base64 = gzipSync(tar, { level: 9 }).toString("base64");
  return { name: archiveName(name, digest), base64, extract: true };
}

type Weight = (entries: readonly Entry[]) => number;

function bytesOf(entries: readonly Entry[]): number {
  return entries.reduce((sum, entry) => sum + (entry.kind === "FILE" ? entry.bytes : 0), 0);
}

function heaviestFirst(listing: Listing, weight: Weight): [string, readonly Entry[]][] {
  return [...listing].sort(([a, x], [b, y]) => weight(y) - weight(x) || (a < b ? -1 : 1));
}

/** Names the largest of the named files and of the named folders' own entries. */
function tooLarge(problem: string, listing: Listing, weight: Weight = bytesOf): string {
  const children = new Map<string, Entry[]>();
  for (const [name, entries] of listing) {
    for (const entry of entries) {
      const [child = ""] = /^[^/]*\/?/.exec(posix.relative(name, entry.name)) ?? [];
      const path = posix.join(name, child);
      if (children.get(path)?.push(entry) === undefined) children.set(path, [entry]);
    }
  }
  const largest = heaviestFirst(children, weight)
    .slice(0, LARGEST_SHOWN)
    .map(([path, entries]) => {
      const count = path.endsWith("/") ? ` in ${formatCount(entries.length, "file")}` : "";
      return `${path} (${formatBytes(bytesOf(entries))}${count})`;
    });
  return `${problem}. Largest: ${largest.join(", ")}. Send only what the task needs (--file skips what .gitignore lists), ${LARGE_FILES_ADVICE}`;
}
