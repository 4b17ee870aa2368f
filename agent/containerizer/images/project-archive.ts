/** Reads a project archive (`protocol/project-files.ts`), which the task's author controls. */

import { createHash } from "node:crypto";
import { closeSync, createReadStream, fstatSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import type { ArchiveEntry, Content } from "../../../worker/protocol/project-files.ts";
import { namesOf, openBeneath } from "../cgroups/space/beneath.ts";
import { listOf, objectOf, parseJson, strings } from "../docker/json.ts";

/** Several times what the CLI's limit of 50,000 files takes. */
export const INDEX_BYTES_MAX = 32 * 1024 ** 2;
export const PATH_MAX = 4_096;
const PATH = /^(?:\/(?!\.\.?(?:\/|$))[^/\0]+)*$/;
const CONTENT = /^(?:folder|sha256:[\da-f]{64}|link:[^\0]+)$/;

export interface ArchivedEntry extends ArchiveEntry {
  /** Writes a file's content. */
  copyTo(file: FileHandle): Promise<void>;
}

export interface ProjectArchive {
  readonly entries: readonly ArchivedEntry[];
  readonly omitted: readonly string[];
}

/** Throws if the archive cannot be read. */
export async function withArchive<Value>(
  sandbox: string,
  name: string,
  use: (archive: ProjectArchive) => Promise<Value>,
): Promise<Value> {
  const descriptor = openBeneath(sandbox, namesOf(name) ?? []);
  try {
    if (!fstatSync(descriptor).isFile()) throw damaged();
    const path = `/proc/self/fd/${descriptor}`;
    const line = await readIndex(path);
    const index = parseJson(line.toString()) ?? {};
    let next = line.length + 1;
    const entries = listOf(index.entries).map((entry): ArchivedEntry => {
      if (!isEntry(entry)) throw damaged();
      const start = next;
      next += entry.bytes ?? 0;
      return { ...entry, copyTo: (file) => copy(path, { ...entry, start }, file) };
    });
    if (entries[0]?.path !== "" || next !== fstatSync(descriptor).size) throw damaged();
    return await use({ entries, omitted: strings(index.omitted) });
  } finally {
    closeSync(descriptor);
  }
}

export async function digestOfFile(path: string): Promise<Content> {
  const hash = createHash("sha256");
  for await (const chunk of (await open(path)).createReadStream()) hash.update(chunk);
  return `sha256:${hash.digest("hex")}`;
}

async function readIndex(path: string): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for await (const chunk of createReadStream(path, { end: INDEX_BYTES_MAX })) {
    const end = chunk.indexOf(0);
    chunks.push(end < 0 ? chunk : chunk.subarray(0, end));
    if (end >= 0) return Buffer.concat(chunks);
  }
  throw damaged();
}

async function copy(
  archive: string,
  { start, bytes = 0 }: { readonly start: number; readonly bytes?: number | undefined },
  file: FileHandle,
): Promise<void> {
  if (bytes === 0) return;
  for await (const chunk of createReadStream(archive, { start, end: start + bytes - 1 }))
    await file.appendFile(chunk);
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
