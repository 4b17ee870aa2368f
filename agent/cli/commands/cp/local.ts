/** The local side of `rimrock cp`. Names in archives are latin1, byte for byte. */

import { createReadStream } from "node:fs";
import * as fs from "node:fs/promises";
import { join } from "node:path";
import { uncompressed, unpackArchive } from "../../../host/volumes/volume-archive.ts";
import {
  BLOCK_BYTES,
  BlockReader,
  type Header,
  padded,
  writeMember,
} from "../../../system/tar-blocks.ts";
import { contentOf, expanded, nextMember } from "../../../system/tar-members.ts";
import { fail } from "../../toolkit/command.ts";

const END = Buffer.alloc(2 * BLOCK_BYTES);
/** GNU tar deletes a file to make room for the folder `a`, but fails for `a/.`. */
const INSIDE = "/.";

/** Packs `path` under the name `as`. For "." it omits the folder itself, to keep the target's. */
export async function* localArchive(
  path: string,
  as: string,
  warn: (problem: string) => void,
): AsyncGenerator<Buffer> {
  const firstNames = new Map<string, string>();
  async function* walk(at: Buffer, name: string): AsyncGenerator<Buffer> {
    const stat = await fs.lstat(at);
    const { mode, uid: userId, gid: groupId, size } = stat;
    const facts = {
      name,
      mode,
      userId,
      groupId,
      modifiedS: stat.mtimeMs / 1_000,
      size: 0,
      link: "",
    };
    const inode = `${stat.dev}:${stat.ino}`;
    const first = firstNames.get(inode);
    if (stat.isDirectory()) {
      if (name !== ".") yield* entry({ ...facts, name: name + INSIDE, type: "5" });
      for (const child of (await fs.readdir(at, "latin1")).sort())
        yield* walk(childOf(at, child), `${name}/${child}`);
    } else if (stat.isSymbolicLink())
      yield* entry({ ...facts, type: "2", link: await fs.readlink(at, "latin1") });
    else if (stat.isFIFO()) yield* entry({ ...facts, type: "6" });
    else if (!stat.isFile()) warn(`skipped ${at}, which is a socket or a device`);
    else if (first !== undefined) yield* entry({ ...facts, type: "1", link: first });
    else {
      if (stat.nlink > 1) firstNames.set(inode, name);
      const content = size > 0 ? createReadStream(at, { end: size - 1 }) : [];
      yield* entry({ ...facts, type: "0", size }, content);
    }
  }
  yield* walk(Buffer.from(path), bytewise(as));
  yield END;
}

export function uploadedArchive(archive: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  return renamedArchive(archive, { from: ".", to: ".", folderEnd: INSIDE });
}

/** Also unzips the archive, and throws if it breaks off between two members, which tar accepts. */
export async function* renamedArchive(
  archive: AsyncIterable<Uint8Array>,
  { from, to, folderEnd = "" }: Readonly<{ from: string; to: string; folderEnd?: string }>,
): AsyncGenerator<Buffer> {
  async function* buffers(): AsyncGenerator<Buffer> {
    for await (const it of archive) yield Buffer.from(it.buffer, it.byteOffset, it.length);
  }
  const reader = new BlockReader(uncompressed(buffers()));
  const renamed = (name: string) =>
    from === to ? name : bytewise(to) + name.slice(bytewise(from).length);
  for (;;) {
    const next = await nextMember(reader, { allowsSparse: true });
    if (next === undefined) break;
    const header = expanded(next);
    if (!"01256".includes(header.type))
      fail(`cannot copy ${header.name}, whose type '${header.type}' is not a file, folder or link`);
    const link = header.type === "1" ? renamed(header.link) : header.link;
    const name = renamed(header.name) + (header.type === "5" ? folderEnd : "");
    yield* entry({ ...header, name, link }, contentOf(reader, next));
  }
  await reader.drain();
  yield END;
}

async function* entry(
  header: Header,
  content: AsyncIterable<Buffer> | readonly Buffer[] = [],
): AsyncGenerator<Buffer> {
  yield writeMember(header, header.link === "" ? {} : { linkpath: header.link });
  let left = header.size;
  for await (const bytes of content) {
    left -= bytes.length;
    yield bytes;
  }
  if (left > 0) fail(`${header.name} shrank while it was copied; stop its writer, and try again`);
  yield Buffer.alloc(padded(header.size) - header.size);
}

/**
 * Unpacks into a private folder, which no member can leave, and then moves `member` into place. So
 * a broken transfer changes nothing. Returns warnings.
 */
export async function unpackLocally(
  archive: AsyncIterable<Buffer>,
  { member, folder, as }: Record<"member" | "folder" | "as", string>,
): Promise<readonly string[]> {
  const scratch = await fs.mkdtemp(join(folder, ".rimrock-cp-"));
  let broken: unknown;
  async function* watched(): AsyncGenerator<Buffer> {
    try {
      yield* archive;
    } catch (error) {
      broken = error;
      throw error;
    }
  }
  try {
    const limits = { sizeMb: Infinity, keepsSetId: false, dropsOwners: true };
    const unpacked = await unpackArchive(watched(), join(scratch, "data"), limits);
    if (broken !== undefined) throw broken;
    if (!unpacked.ok) fail(`nothing was copied: ${unpacked.error}`);
    const [from, to] = [join(scratch, "data", member), join(folder, as)];
    await rejectConflicts(Buffer.from(from), Buffer.from(to));
    await merge(Buffer.from(from), Buffer.from(to), { keepsFolder: as === "." });
    return unpacked.value.warnings;
  } finally {
    await fs.rm(scratch, { recursive: true, force: true });
  }
}

async function rejectConflicts(from: Buffer, to: Buffer): Promise<void> {
  const [stat, old] = [await fs.lstat(from), await fs.lstat(to).catch(() => undefined)];
  if (old && old.isDirectory() !== stat.isDirectory())
    fail(`cannot replace ${to}: only one of it and its copy is a folder; move it away`);
  if (!old?.isDirectory()) return;
  await fs.chmod(from, 0o700);
  for (const name of await fs.readdir(from, "latin1"))
    await rejectConflicts(childOf(from, name), childOf(to, name));
  await fs.chmod(from, stat.mode);
}

/** Follows no link on either side, so an earlier copy cannot redirect this one. */
async function merge(from: Buffer, to: Buffer, { keepsFolder = false } = {}): Promise<void> {
  const [stat, old] = [await fs.lstat(from), await fs.lstat(to).catch(() => undefined)];
  if (!stat.isDirectory()) return await fs.rename(from, to);
  // Moving a folder or its entries needs the right to write to it.
  await fs.chmod(from, 0o700);
  if (old === undefined) await fs.rename(from, to);
  else
    for (const name of await fs.readdir(from, "latin1"))
      await merge(childOf(from, name), childOf(to, name));
  if (keepsFolder) return;
  await fs.chmod(to, stat.mode);
  await fs.utimes(to, stat.atime, stat.mtime);
}

function childOf(folder: Buffer, name: string): Buffer {
  return Buffer.concat([folder, Buffer.from(`/${name}`, "latin1")]);
}

function bytewise(name: string): string {
  return Buffer.from(name).toString("latin1");
}
