/** Reads a project archive (`protocol/files/project-files.ts`), which the task's author wrote. */

import { createHash } from "node:crypto";
import { closeSync, createReadStream, fstatSync, readSync } from "node:fs";
import { open } from "node:fs/promises";
import type {
  ArchiveEntry,
  Content,
  EarlierFile,
  History,
} from "../../../worker/protocol/files/project-files.ts";
import { namesOf, openBeneath } from "../cgroups/space/beneath.ts";
import { listOf, objectOf, parseJson, strings } from "../docker/json.ts";
import { inputsOf, type ProjectFile } from "./file-kinds.ts";

/** Several times what the CLI's limit of 50,000 files takes. */
export const INDEX_BYTES_MAX = 32 * 1024 ** 2;
export const PATH_MAX = 4_096;
const CHUNK_BYTES = 1024 ** 2;
const PATH = /^(?:\/(?!\.\.?(?:\/|$))[^/\0]+)*$/;
const CONTENT = /^(?:folder|sha256:[\da-f]{64}|link:[^\0]+)$/;

export interface Index<Entry = ArchiveEntry> extends History {
  readonly entries: readonly Entry[];
  readonly omitted: readonly string[];
  /** Its author expects every file to be updated. */
  readonly isOlder?: true;
}

export interface ArchivedEntry extends ArchiveEntry {
  /** A file's content. Each chunk overwrites the one before. */
  chunks(): Iterable<Buffer>;
}

export type ProjectArchive = Index<ArchivedEntry>;

/** Throws if the archive cannot be read. */
export async function withArchive<Value>(
  sandbox: string,
  { name, subPath }: { readonly name: string; readonly subPath: string },
  use: (archive: ProjectArchive) => Promise<Value>,
): Promise<Value> {
  const descriptor = openBeneath(sandbox, namesOf(name) ?? []);
  try {
    if (!fstatSync(descriptor).isFile()) throw damaged();
    const line = await readIndex(createReadStream(`/proc/self/fd/${descriptor}`));
    const index = parseIndex(line, subPath);
    const buffer = Buffer.allocUnsafe(CHUNK_BYTES);
    function* chunks(start: number, end: number): Iterable<Buffer> {
      for (let at = start; at < end;) {
        const count = readSync(descriptor, buffer, 0, Math.min(end - at, CHUNK_BYTES), at);
        if (count === 0) throw damaged();
        at += count;
        yield buffer.subarray(0, count);
      }
    }
    let next = line.length + 1;
    const entries = index.entries.map((entry): ArchivedEntry => {
      const start = next;
      next += entry.bytes ?? 0;
      return { ...entry, chunks: () => chunks(start, start + (entry.bytes ?? 0)) };
    });
    if (next !== fstatSync(descriptor).size) throw damaged();
    return await use({ ...index, entries });
  } finally {
    closeSync(descriptor);
  }
}

export async function digestOfFile(path: string): Promise<Content> {
  const hash = createHash("sha256");
  for await (const chunk of (await open(path)).createReadStream()) hash.update(chunk);
  return `sha256:${hash.digest("hex")}`;
}

/** Reads no further than the index. Throws if there is none. */
export async function readIndex(
  archive: AsyncIterable<Buffer> | Iterable<Buffer>,
): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of archive) {
    const end = chunk.indexOf(0);
    chunks.push(end < 0 ? chunk : chunk.subarray(0, end));
    if (end >= 0) return Buffer.concat(chunks);
    bytes += chunk.length;
    if (bytes > INDEX_BYTES_MAX) break;
  }
  throw damaged();
}

/** Marks the data of an older archive by its names. `top`: the path of the first entry. */
export function parseIndex(line: Buffer, top: string): Index {
  const index = parseJson(line.toString()) ?? {};
  const entries = listOf(index.entries);
  if (!entries.every(isEntry) || entries[0]?.path !== "") throw damaged();
  if (index.kept === undefined)
    return { entries: sortedByName(entries, top), omitted: strings(index.omitted), isOlder: true };
  return {
    entries,
    omitted: strings(index.kept).filter((it) => it !== ""),
    earlier: index.earlier === undefined ? undefined : listOf(index.earlier).filter(isEarlierFile),
    deleted: index.deleted === undefined ? undefined : strings(index.deleted),
    isPartial: index.isPartial === true || undefined,
    untracked: index.untracked === undefined ? undefined : strings(index.untracked),
  };
}

/** Marks the data among entries of up to format 13. */
function sortedByName(entries: readonly ArchiveEntry[], top: string): ArchiveEntry[] {
  const fileOf = ({ path, content, isIgnored }: ArchiveEntry): ProjectFile => ({
    path,
    isFolder: content === "folder",
    git: isIgnored && "IGNORED",
  });
  const { inputs } = inputsOf(entries.map(fileOf), { top, isCheckout: false });
  return entries.map((it) => (inputs.has(it.path) ? it : { ...it, local: null }));
}

function isEarlierFile(value: unknown): value is EarlierFile {
  const [path, stamp] = listOf(value);
  return typeof path === "string" && typeof stamp === "string";
}

function isEntry(value: unknown): value is ArchiveEntry {
  const { path, content, mode, bytes = 0, owner = [0, 0] } = objectOf(value);
  const isCount = (it: unknown): boolean => Number.isSafeInteger(it) && Number(it) >= 0;
  return (
    typeof path === "string" &&
    path.length <= PATH_MAX &&
    PATH.test(path) &&
    typeof content === "string" &&
    CONTENT.test(content) &&
    listOf(owner).length === 2 &&
    [mode, bytes, ...listOf(owner)].every(isCount)
  );
}

function damaged(): Error {
  return new Error("the archive is damaged");
}
