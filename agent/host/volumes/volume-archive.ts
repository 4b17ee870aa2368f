/**
 * Packs a folder into a gzipped tar archive, and unpacks one.
 *
 * 1. Unpacking writes only into directories that it has made itself, and follows no link, so no
 *    member can leave the folder. Nobody else may have access to that folder meanwhile.
 * 2. An archive that breaks off is an error, also between two members.
 * 3. Extended attributes and ACLs are kept, or the result says that it is incomplete.
 */

import { spawn } from "node:child_process";
import * as fs from "node:fs/promises";
import { pipeline, Readable } from "node:stream";
import { createGunzip, createGzip } from "node:zlib";
import { formatAmount, formatCount } from "../../../worker/std/readable.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf } from "../../system/files.ts";
import { BARE_ENVIRONMENT, describeExit, exitOf, runProgram } from "../../system/programs.ts";
import { BLOCK_BYTES, BlockReader, type Header, padded } from "../../system/tar-blocks.ts";
import {
  expanded,
  isSparse,
  LayerError,
  type Member,
  nextMember,
  piecesOf,
} from "../../system/tar-members.ts";
import { Attributes } from "./volume-attributes.ts";

/** GNU tar opens each entry by its directory's descriptor, so a task cannot redirect it. */
const PACK = [
  ...["--create", "--file=-", "--format=pax", "--numeric-owner", "--warning=no-file-ignored"],
  // As attributes, ACLs keep their numeric ids. `--acls` would store this machine's names.
  ...["--sparse", "--xattrs", "--xattrs-include=*", "--xattrs-exclude=security.selinux"],
];
/** tar only warns of attributes that it cannot read. A file system may have none at all. */
const UNREAD = /XATTR support is not available|Cannot \w+xattr\w*: (?!Operation not supported)/;
const DISK_BLOCK_BYTES = 4_096;
const KEPT_BYTES_MAX = 64 * 1024 ** 2;
const FOLDERS_MAX = 1_000_000;
const SET_ID = 0o6000;
const IMPLIED_FOLDER_MODE = 0o755;

/**
 * Throws before gzip's trailer if tar or `verify` fails, so a reader cannot take the part for the
 * whole. `mayChange` accepts files that change while they are read.
 */
export function packFolder(
  folder: string,
  options: { mayChange: boolean; signal: AbortSignal; verify: () => void },
): AsyncIterable<Uint8Array> {
  const { mayChange, signal, verify } = options;
  async function* tar(): AsyncGenerator<Buffer> {
    const child = spawn("tar", [...PACK, "."], {
      cwd: folder,
      env: BARE_ENVIRONMENT,
      stdio: ["ignore", "pipe", "pipe"],
      signal,
    });
    const exited = exitOf(child);
    yield* child.stdout;
    const exit = await exited;
    if (
      mayChange ? exit.code !== 0 && exit.code !== 1 : exit.code !== 0 || UNREAD.test(exit.stderr)
    )
      throw new Error(describeExit("tar", exit));
    verify();
  }
  // The reader of the last stream receives any error.
  return pipeline(Readable.from(tar()), createGzip({ level: 1, chunkSize: 262_144 }), () => {});
}

export interface UnpackLimits {
  /** For the files together. Each entry counts as one block more. */
  readonly sizeMb: number;
  /** Whether files keep their set-user-id and set-group-id bits, and privileged attributes. */
  readonly keepsSetId: boolean;
  /** Everything belongs to this process's user, even if that is root. */
  readonly dropsOwners?: boolean;
}

export interface Unpacked {
  readonly entries: number;
  readonly warnings: readonly string[];
  /** The warning about lost attributes, if there is one. */
  readonly incomplete?: string;
}

/** Creates `folder`, which must be in a private directory. The error is a clause. */
export async function unpackArchive(
  archive: AsyncIterable<Buffer>,
  folder: string,
  limits: UnpackLimits,
): Promise<Result<Unpacked, string>> {
  const reader = new BlockReader(uncompressed(archive));
  const attributes = new Attributes({ isTrusted: limits.keepsSetId });
  const tree = new Tree(folder, limits, attributes);
  try {
    await fs.mkdir(folder, 0o700);
    const read = () => nextMember(reader, { allowsSparse: true });
    for (let next = await read(); next; next = await read()) await tree.add(next, reader);
    // This also verifies gzip's checksum.
    await reader.drain();
    return ok(await tree.finish());
  } catch (cause) {
    if (cause instanceof LayerError) return err(cause.message);
    const code = errnoOf(cause);
    return err(
      code.startsWith("Z_") ? "the archive is truncated or corrupt" : `unpacking failed: ${code}`,
    );
  } finally {
    attributes.close();
    await reader.close();
  }
}

export async function* uncompressed(archive: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const reader = new BlockReader(archive);
  const magic = await reader.take(2);
  if (magic === undefined) return;
  async function* whole(first: Buffer): AsyncGenerator<Buffer> {
    yield first;
    yield* reader.pass(Infinity);
  }
  if (magic.toString("hex") !== "1f8b") yield* whole(magic);
  else yield* pipeline(Readable.from(whole(magic)), createGunzip({ chunkSize: 262_144 }), () => {});
}

/** Names are latin1, byte for byte, and relative to the folder; its own is empty. */
class Tree {
  readonly #folder: string;
  readonly #limits: UnpackLimits;
  readonly #attributes: Attributes;
  /** The directories made so far, each after its parent. */
  readonly #folders = new Map<string, Member | undefined>([["", undefined]]);
  readonly #setsOwners = process.getuid?.() === 0;
  readonly #dropped = { devices: 0, setIds: 0, owners: 0 };
  #entries = 0;
  #bytes = 0;
  #keptBytes = 0;

  constructor(folder: string, limits: UnpackLimits, attributes: Attributes) {
    this.#attributes = attributes;
    this.#folder = folder;
    this.#limits = limits;
  }

  async add(next: Member, reader: BlockReader): Promise<void> {
    const member = expanded(next);
    const { type, size } = member;
    const name = insideName(member.name);
    if (!"0123456".includes(type) || (type !== "0" && size > 0) || (name === "" && type !== "5"))
      throw new LayerError(`'${shown(member.name)}' has the unsupported type '${type}'`);
    if (type === "3" || type === "4") {
      this.#dropped.devices++;
      return;
    }
    await this.#makeFolders(type === "5" ? name : parentOf(name));
    if (type === "5") {
      this.#folders.set(name, this.#toKeep(next));
      return;
    }
    this.#count(isSparse(next.pax) ? 0 : size);
    if (this.#folders.has(name))
      throw new LayerError(`'${shown(name)}' is in the archive as both a directory and a file`);
    const path = this.#pathOf(name);
    // A later member replaces an earlier one, as in tar.
    await fs.unlink(path).catch(() => {});
    if (type === "1") return await this.#hardLink(member, path);
    if (type === "2") await fs.symlink(Buffer.from(member.link, "latin1"), path);
    else if (type === "6") await this.#makePipe(path);
    else if (isSparse(next.pax)) await this.#writeSparse(path, next, reader);
    else {
      await fs.writeFile(path, reader.pass(size), { flag: "wx", mode: 0o600 });
      await reader.skip(padded(size) - size);
    }
    await this.#setFacts(path, next);
  }

  /** Directories get their facts last, since they may be read-only, and writing dates them. */
  async finish(): Promise<Unpacked> {
    for (const [name, member] of [...this.#folders].reverse()) {
      if (member === undefined) await fs.chmod(this.#pathOf(name), IMPLIED_FOLDER_MODE);
      else await this.#setFacts(this.#pathOf(name), member);
    }
    const { devices, setIds, owners } = this.#dropped;
    const { loss: incomplete } = this.#attributes;
    const warnings = [
      incomplete !== undefined && incomplete,
      devices > 0 && `Skipped ${formatCount(devices, "device file")}.`,
      setIds > 0 &&
        `Cleared the set-user-id or set-group-id bit of ${formatCount(setIds, "file")}.`,
      owners > 0 &&
        `The agent is not root, so it now owns ${formatCount(owners, "file")} that had other owners.`,
    ];
    return { entries: this.#entries, warnings: warnings.filter((it) => it !== false), incomplete };
  }

  /** A directory's facts stay in memory until the end, so its other headers are dropped. */
  #toKeep({ member, pax }: Member): Member {
    const kept = [...pax].filter(([key]) => key === "mtime" || key.startsWith("SCHILY."));
    this.#keptBytes += kept.flat().join("").length;
    if (this.#keptBytes > KEPT_BYTES_MAX)
      throw new LayerError("the directories' attributes are too large");
    // A copy, because a slice of a string keeps the whole header alive.
    return structuredClone({ member, pax: new Map(kept) });
  }

  async #makeFolders(name: string): Promise<void> {
    if (this.#folders.has(name)) return;
    await this.#makeFolders(parentOf(name));
    this.#count(0);
    if (this.#folders.size > FOLDERS_MAX)
      throw new LayerError(
        `the archive has more than ${formatCount(FOLDERS_MAX, "directory", "directories")}`,
      );
    await fs.mkdir(this.#pathOf(name), 0o700).catch((cause: unknown) => {
      if (errnoOf(cause) !== "EEXIST") throw cause;
      throw new LayerError(
        `the archive has an entry under '${shown(name)}', which is not a directory`,
      );
    });
    this.#folders.set(name, undefined);
  }

  /** Holes take no room, but a single byte takes a whole block. */
  async #writeSparse(path: Buffer, next: Member, reader: BlockReader): Promise<void> {
    const file = await fs.open(path, "wx", 0o600);
    try {
      let countedTo = 0;
      for await (const { start, data } of piecesOf(reader, next)) {
        if (data.length === 0) continue;
        const from = Math.max(countedTo, start - (start % DISK_BLOCK_BYTES));
        countedTo = Math.ceil((start + data.length) / DISK_BLOCK_BYTES) * DISK_BLOCK_BYTES;
        this.#take(countedTo - from);
        for (let at = 0; at < data.length;)
          at += (await file.write(data, at, data.length - at, start + at)).bytesWritten;
      }
      await file.truncate(expanded(next).size);
    } finally {
      await file.close();
    }
  }

  /** link(2) does not follow a symbolic link at the end of the path. */
  async #hardLink({ name, link }: Header, path: Buffer): Promise<void> {
    const target = insideName(link);
    if (!this.#folders.has(parentOf(target)))
      throw new LayerError(
        `the hard link '${shown(name)}' does not point to a file in the archive`,
      );
    await fs.link(this.#pathOf(target), path);
  }

  /** Node cannot make one, and a program's arguments cannot hold every name. */
  async #makePipe(path: Buffer): Promise<void> {
    const beside = `${this.#folder}.pipe`;
    const made = await runProgram(["mkfifo", beside], { directory: this.#folder });
    if (!made.ok) throw new LayerError(made.error);
    await fs.rename(beside, path);
  }

  async #setFacts(path: Buffer, next: Member): Promise<void> {
    const { name, type, mode, userId, groupId, modifiedS } = expanded(next);
    if (!this.#limits.dropsOwners) {
      if (this.#setsOwners) await fs.lchown(path, userId, groupId);
      else if (userId !== process.getuid?.()) this.#dropped.owners++;
      await this.#attributes.set(path, next.pax, shown(insideName(name) || "."));
    }
    const clears = type !== "5" && !this.#limits.keepsSetId && (mode & SET_ID) !== 0;
    if (clears) this.#dropped.setIds++;
    if (type !== "2") await fs.chmod(path, mode & (clears ? 0o7777 & ~SET_ID : 0o7777));
    const modified = new Date(Number(next.pax.get("mtime") ?? modifiedS) * 1_000);
    if (!Number.isNaN(modified.getTime())) await fs.lutimes(path, modified, modified);
  }

  #count(size: number): void {
    this.#entries++;
    this.#take(BLOCK_BYTES + size);
  }

  #take(bytes: number): void {
    const { sizeMb } = this.#limits;
    this.#bytes += bytes;
    if (this.#bytes <= sizeMb * 1_048_576) return;
    throw new LayerError(
      `the archive's files are larger than the volume's ${formatAmount("disk", sizeMb)}; ` +
        "deploy the service with a larger volume first",
    );
  }

  #pathOf(name: string): Buffer {
    return Buffer.concat([Buffer.from(`${this.#folder}/`), Buffer.from(name, "latin1")]);
  }
}

/** A leading slash is dropped, as in tar. */
function insideName(path: string): string {
  if (path.length > 4_096) throw new LayerError(`the name '${shown(path)}…' is too long`);
  const parts = path.split("/").filter((part) => part !== "" && part !== ".");
  if (parts.includes("..") || path.includes("\0"))
    throw new LayerError(`'${shown(path)}' points outside the volume or folder`);
  return parts.join("/");
}

function parentOf(name: string): string {
  return name.slice(0, Math.max(name.lastIndexOf("/"), 0));
}

function shown(name: string): string {
  return Buffer.from(name.slice(0, 200), "latin1").toString("utf8");
}
