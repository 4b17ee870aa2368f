/**
 * Rewrites an OCI or Docker layer into two archives that tar(1) unpacks as an overlayfs layer:
 * `.wh.<name>` becomes a character device 0:0, and `.wh..wh..opq` the opaque attribute.
 *
 * 1. Every header is written anew, so tar cannot read a member differently.
 * 2. No name leads through a symlink. Symlinks are resolved here, inside the layer, and are only
 *    created by the second archive, when nothing replaces them any more.
 * 3. Devices are dropped; the agent provides the container's.
 *
 * Sources: OCI image-spec layer.md; the kernel's overlayfs.rst, "whiteouts and opaque directories".
 */
import { posix } from "node:path";
import {
  BLOCK_BYTES,
  BlockReader,
  type Header,
  padded,
  writeMember,
} from "../../system/tar-blocks.ts";
import {
  contentOf,
  expanded,
  LayerError,
  type Member,
  nextMember,
  sparse,
} from "../../system/tar-members.ts";

/** Complete once both archives have been read. */
export interface LayerFacts {
  /** Total size of its files. */
  bytes: number;
  /** See `ImageLayer`. */
  readonly opaque: string[];
  /** Directories that have no member of their own. */
  readonly implied: string[];
}

const WHITEOUT = ".wh.";
const OPAQUE = ".wh..wh..opq";
const AUFS_OWN = ".wh..wh.";
const OVERLAY_OPAQUE = "SCHILY.xattr.trusted.overlay.opaque";
/** All extended attributes, except those that would instruct the host's overlayfs or SELinux. */
const ATTRIBUTE = /^SCHILY\.xattr\.(?!trusted\.overlay\.|security\.selinux$)[^\0]+$/;
const MEMBERS_MAX = 2_000_000;
/** What stays in memory until the second archive, and the overhead of each string in it. */
const KEPT_BYTES_MAX = 256 * 1_048_576;
const STRING_BYTES = 32;
const LINKS_MAX = 40;
const PATH_BYTES_MAX = 4_096;
const PLAIN = { mode: 0o755, userId: 0, groupId: 0, modifiedS: 0, size: 0 } as const;

interface Folder {
  readonly kind: "FOLDER";
  /** Relative to the layer's root; empty for the root itself. */
  readonly name: string;
  readonly parent?: Folder;
  readonly children: Map<string, Entry>;
  /** They concern only the lower layers, wherever they are in the archive. */
  whiteouts?: string[];
  /** Absent if the directory is only implied by its content. */
  source?: Member;
  /** What it hides of the same directory in lower layers: its content, or also its attributes. */
  hides: "NOTHING" | "CONTENT" | "ALL";
}

type Entry =
  | Folder
  | { readonly kind: "SYMLINK"; readonly source: Member }
  | { readonly kind: "FILE" | "DEVICE" | "WHITEOUT" };

/** Both archives throw LayerError. */
export class LayerMembers {
  readonly facts: LayerFacts = { bytes: 0, opaque: [], implied: [] };
  /** Valid layers may lack the marker, so only the digest shows whether one is complete. */
  hasEndMarker = false;
  readonly #root: Folder = { kind: "FOLDER", name: "", children: new Map(), hides: "NOTHING" };
  #keptBytes = 0;
  #entries = 0;

  /** The first archive. Each member replaces whatever has its name, even a whole directory. */
  async *files(layer: AsyncIterable<Buffer>, bytesMax: number): AsyncGenerator<Buffer> {
    const reader = new BlockReader(layer);
    try {
      let last: Header | undefined;
      while (!(await reader.isAtEnd())) {
        const next = await memberAfter(reader, last);
        this.hasEndMarker = next === undefined;
        if (next === undefined) break;
        last = expanded(next);
        // Old programs mark a directory only by its name.
        if (last.type === "0" && !last.size && last.name.endsWith("/"))
          last = { ...last, type: "5" };
        const size = last.type === "0" ? last.size : 0;
        this.facts.bytes += size;
        if (this.facts.bytes > bytesMax)
          throw new LayerError(`the archive is larger than the limit of ${bytesMax} bytes`);
        const headers = this.#add({ member: { ...last, size }, pax: next.pax });
        if (headers) yield headers;
        if (last.type !== "0") continue;
        for await (const part of contentOf(reader, next)) if (headers) yield part;
        if (headers && padded(size) > size) yield Buffer.alloc(padded(size) - size);
      }
      // tar exits at the marker, so the rest must be read before.
      await reader.drain();
      yield Buffer.alloc(2 * BLOCK_BYTES);
    } finally {
      await reader.close();
    }
  }

  /** The second archive: the directories' attributes, symlinks and whiteouts. */
  *structure(): Generator<Buffer> {
    yield* this.#describe(this.#root, { isMerged: true });
    yield Buffer.alloc(2 * BLOCK_BYTES);
  }

  /** Records a member, and returns its headers for the first archive. */
  #add(source: Member): Buffer | undefined {
    const { member } = source;
    if (member.type === "S") throw sparse();
    if (!"0123456".includes(member.type))
      throw invalid(member, `has the unknown type '${member.type}'`);
    const kept = "25".includes(member.type) ? [member.link, ...[...source.pax].flat()] : [];
    this.#count(kept.reduce((sum, text) => sum + STRING_BYTES + text.length, member.name.length));
    const parts = partsOf(member.name, member);
    const base = parts.pop();
    // The container's writable layer determines the attributes of its root.
    if (base === undefined) return undefined;
    if (base.startsWith(WHITEOUT)) {
      if (/^\.{0,2}$/.test(base.slice(WHITEOUT.length)))
        throw invalid(member, "has an invalid file name");
      if (base === OPAQUE || !base.startsWith(AUFS_OWN)) this.#hide(parts, base);
      return undefined;
    }
    const parent = this.#folderAt(parts, member);
    const name = posix.join(parent.name, base);
    const old = parent.children.get(base);
    if (member.type === "5") {
      const folder = old?.kind === "FOLDER" ? old : this.#newFolder(parent, base);
      folder.source = source;
      return old && old !== folder ? writeMember({ ...PLAIN, name, type: "5" }, {}) : undefined;
    }
    const { entry, link } = this.#entryOf(source);
    if (link === name || (entry.kind === "DEVICE" && old !== undefined)) return undefined;
    parent.children.set(base, entry);
    if (entry.kind === "FILE") return headersOf(name, source, link ? { linkpath: link } : {});
    // An empty file clears the place for the symlink.
    return old && writeMember({ ...PLAIN, name, type: "0" }, {});
  }

  /** `link`: the real name of a hard link's target. */
  #entryOf(source: Member): { readonly entry: Entry; readonly link?: string } {
    const { member } = source;
    if (member.type === "2") return { entry: { kind: "SYMLINK", source } };
    if (member.type !== "1")
      return { entry: { kind: "34".includes(member.type) ? "DEVICE" : "FILE" } };
    const parts = partsOf(member.link, member);
    const base = parts.pop() ?? "";
    const folder = this.#folderAt(parts, member);
    const entry = folder.children.get(base);
    if (entry === undefined || entry.kind === "FOLDER")
      throw invalid(member, `is a hard link to '${member.link}', which is not a file in its layer`);
    return { entry, link: posix.join(folder.name, base) };
  }

  #folderAt(parts: readonly string[], member: Header): Folder {
    const found = this.#walk(parts);
    if (typeof found !== "string") return found;
    throw invalid(member, `is under the ${found}, which is not a directory in its layer`);
  }

  /** Adds the directories that are missing. A string describes what is in the way. */
  #walk(parts: readonly string[]): Folder | string {
    let folder = this.#root;
    for (const part of parts) {
      const entry = folder.children.get(part) ?? this.#newFolder(folder, part);
      const next = entry.kind === "FOLDER" ? entry : this.#follow(folder, part);
      if (!next) return `${entry.kind.toLowerCase()} '${posix.join(folder.name, part)}'`;
      folder = next;
    }
    return folder;
  }

  #follow(from: Folder, base: string): Folder | undefined {
    let folder = from;
    let rest = [base];
    for (let links = 0; rest.length > 0;) {
      const part = rest.shift() || ".";
      // As in a chroot, "../usr" at the root is "usr".
      if (part === "." || (part === ".." && !folder.parent && rest.length > 0)) continue;
      const entry = part === ".." ? folder.parent : folder.children.get(part);
      if (entry?.kind === "FOLDER") {
        folder = entry;
        continue;
      }
      if (entry?.kind !== "SYMLINK" || ++links > LINKS_MAX) return undefined;
      const { link } = entry.source.member;
      if (link.length > PATH_BYTES_MAX) return undefined;
      if (link.startsWith("/")) folder = this.#root;
      rest = [...link.split("/"), ...rest];
    }
    return folder;
  }

  #newFolder(parent: Folder, base: string): Folder {
    const name = posix.join(parent.name, base);
    this.#count(name.length);
    if (name.length > PATH_BYTES_MAX) throw new LayerError("an archive entry's name is too long");
    const hides = parent.children.has(base) ? "ALL" : "NOTHING";
    const folder: Folder = { kind: "FOLDER", name, parent, children: new Map(), hides };
    parent.children.set(base, folder);
    return folder;
  }

  #count(bytes: number): void {
    this.#keptBytes += bytes;
    if (++this.#entries > MEMBERS_MAX)
      throw new LayerError(`the archive has more than ${MEMBERS_MAX} entries`);
    if (this.#keptBytes > KEPT_BYTES_MAX)
      throw new LayerError(
        `the archive has more than ${KEPT_BYTES_MAX} bytes of names and attributes`,
      );
  }

  #hide(parts: readonly string[], base: string): void {
    const folder = this.#walk(parts);
    // What is in the way hides the whole lower directory by itself.
    if (typeof folder === "string") return;
    if (base !== OPAQUE) {
      folder.whiteouts ??= [];
      folder.whiteouts.push(base.slice(WHITEOUT.length));
    } else if (folder.hides === "NOTHING") folder.hides = "CONTENT";
  }

  *#describe(folder: Folder, above: { readonly isMerged: boolean }): Generator<Buffer> {
    const { name, source, hides } = folder;
    const mark: Record<string, string> = hides === "NOTHING" ? {} : { [OVERLAY_OPAQUE]: "y" };
    if (hides !== "NOTHING") this.facts.opaque.push(utf8(name));
    if (name !== "" && source === undefined && hides !== "ALL") this.facts.implied.push(utf8(name));
    // Without a member, the agent's umask would determine the mode.
    yield source
      ? headersOf(name, source, mark)
      : writeMember({ ...PLAIN, name: name || ".", type: "5" }, mark);
    const isMerged = above.isMerged && hides === "NOTHING";
    for (const base of folder.whiteouts ?? []) {
      const entry = folder.children.get(base);
      if (!entry || !hasMembers(entry)) folder.children.set(base, { kind: "WHITEOUT" });
      else if (entry.kind === "FOLDER") entry.hides = "ALL";
    }
    for (const [base, entry] of folder.children) {
      const path = posix.join(name, base);
      if (entry.kind === "FOLDER") yield* this.#describe(entry, { isMerged });
      if (entry.kind === "SYMLINK")
        yield headersOf(path, entry.source, { linkpath: entry.source.member.link });
      // overlayfs would list a whiteout in a directory that it does not merge.
      if (entry.kind === "WHITEOUT" && isMerged)
        yield writeMember({ ...PLAIN, name: path, type: "3", mode: 0 }, {});
    }
  }
}

/** False for a directory that only whiteouts imply. */
function hasMembers(entry: Entry): boolean {
  return entry.kind !== "FOLDER" || !!entry.source || [...entry.children.values()].some(hasMembers);
}

/** As in Docker, only a regular file's size counts: the next header follows any other member. */
async function memberAfter(
  reader: BlockReader,
  last: Header | undefined,
): Promise<Member | undefined> {
  try {
    return await nextMember(reader, { allowsSparse: true });
  } catch (cause) {
    if (!(cause instanceof LayerError) || !last?.size || last.type === "0") throw cause;
    throw invalid(last, "has content but is not a regular file");
  }
}

function headersOf(
  name: string,
  { member, pax }: Member,
  more: Readonly<Record<string, string>> = {},
): Buffer {
  const exact = pax.get("mtime") ?? "";
  const records: Record<string, string> = {
    mtime: /^-?\d{1,15}(?:\.\d+)?$/.test(exact) ? exact : String(member.modifiedS),
  };
  // GNU tar decodes percent signs in an attribute's name.
  for (const [key, value] of pax)
    if (ATTRIBUTE.test(key)) records[key.replaceAll("%", "%25")] = value;
  return writeMember({ ...member, name }, { ...records, ...more });
}

function partsOf(path: string, member: Header): string[] {
  const parts = posix.normalize(path).split("/");
  if (parts.includes("..") || path.includes("\0"))
    throw invalid(member, "points outside the layer");
  return parts.filter((part) => part !== "" && part !== ".");
}

function invalid({ name }: Header, problem: string): LayerError {
  return new LayerError(`the archive entry '${utf8(name)}' ${problem}`);
}

function utf8(name: string): string {
  return Buffer.from(name, "latin1").toString("utf8");
}
