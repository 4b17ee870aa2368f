/**
 * Rewrites an OCI or Docker layer into an archive that tar(1) unpacks as an overlayfs layer:
 * `.wh.<name>` becomes a character device 0:0, and `.wh..wh..opq` the opaque attribute.
 *
 * 1. The layer is refused if a member would escape it, or if tar might parse one differently.
 * 2. Devices are dropped; the agent provides the container's.
 *
 * Sources: OCI image-spec layer.md; POSIX pax(1); the kernel's overlayfs.rst, "whiteouts and opaque
 * directories".
 */
import { assert } from "../../../worker/std/assert.ts";
import {
  BLOCK_BYTES,
  BlockReader,
  type Header,
  isZero,
  padded,
  parseHeader,
  parsePax,
  writeMember,
} from "./tar-blocks.ts";

/** Complete once the last member has been read. */
export interface LayerFacts {
  /** Total size of its files. */
  bytes: number;
  /** See `ImageLayer`. */
  readonly opaque: string[];
  /** Directories that have no member of their own. */
  readonly implied: string[];
}

/** `message`: a clause. */
export class LayerError extends Error {}

const WHITEOUT = ".wh.";
const OPAQUE = ".wh..wh..opq";
const AUFS_OWN = ".wh..wh.";
const OVERLAY_OPAQUE = "SCHILY.xattr.trusted.overlay.opaque";
/** Limit for an extended header or a long name. */
const EXTENSION_BYTES_MAX = 1_048_576;
const EXTENSIONS_MAX = 16;
const MEMBERS_MAX = 2_000_000;

class Seen {
  /** All member names and their parent directories. */
  readonly names = new Set<string>();
  readonly folders = new Map<string, Header>();
  /** Parent directories of members, whether or not they are members themselves. */
  readonly parents = new Set<string>();
  /** Symlinks whose target is absolute or contains `..`. */
  readonly links = new Set<string>();
  readonly whiteouts = new Set<string>();
  readonly opaque = new Set<string>();
}

/** The extensions that precede a member's header. */
interface Prefix {
  blocks: Buffer[];
  pax: ReadonlyMap<string, string>;
  longName: string | undefined;
  longLink: string | undefined;
}

/** Yields an archive. Throws LayerError. `bytesMax` limits the total size of the files. */
export async function* overlayMembers(
  layer: AsyncIterable<Buffer>,
  facts: LayerFacts,
  { bytesMax }: { readonly bytesMax: number },
): AsyncGenerator<Buffer> {
  const reader = new BlockReader(layer);
  const seen = new Seen();
  try {
    yield* passedMembers(reader, seen, { facts, bytesMax });
    yield* lastMembers(seen, facts);
    await reader.drain();
  } finally {
    await reader.close();
  }
}

async function* passedMembers(
  reader: BlockReader,
  seen: Seen,
  { facts, bytesMax }: { readonly facts: LayerFacts; readonly bytesMax: number },
): AsyncGenerator<Buffer> {
  for (let next = await nextMember(reader); next; next = await nextMember(reader)) {
    const { member, blocks } = next;
    const name = checkedName(member, seen);
    const content = member.type === "0" ? padded(member.size) : 0;
    facts.bytes += member.size;
    if (facts.bytes > bytesMax)
      throw new LayerError(`the archive is larger than the limit of ${bytesMax} bytes`);
    if (isPassed(name, member, seen)) {
      yield* blocks;
      yield* reader.pass(content);
    } else {
      await reader.skip(content);
    }
  }
}

/** Reads a member's headers, which are `blocks`. Undefined at the archive's end marker. */
export async function nextMember(
  reader: BlockReader,
): Promise<({ readonly member: Header } & Pick<Prefix, "blocks" | "pax">) | undefined> {
  const prefix: Prefix = { blocks: [], pax: new Map(), longName: undefined, longLink: undefined };
  for (;;) {
    const block = await reader.take(BLOCK_BYTES);
    if (block === undefined) throw new LayerError("the archive is truncated");
    if (isZero(block)) return undefined;
    const header = parseHeader(block);
    if (header === undefined) throw new LayerError("the data is not a tar archive");
    if (!"xgLK".includes(header.type)) {
      const { blocks, pax } = prefix;
      return { member: combined(header, prefix), blocks: [...blocks, block], pax };
    }
    if (prefix.blocks.length > 2 * EXTENSIONS_MAX)
      throw new LayerError("an archive entry has too many extended headers");
    await readExtension(reader, { block, header, prefix });
  }
}

async function readExtension(
  reader: BlockReader,
  { block, header, prefix }: { block: Buffer; header: Header; prefix: Prefix },
): Promise<void> {
  if (header.size > EXTENSION_BYTES_MAX)
    throw new LayerError("an archive entry's name is too long");
  const content = await reader.take(padded(header.size));
  if (content === undefined) throw new LayerError("the archive is truncated");
  // Drop global headers, which could rename every later member.
  if (header.type === "g") return;
  prefix.blocks.push(block, content);
  const bytes = content.subarray(0, header.size);
  if (header.type === "x") {
    const pax = parsePax(bytes);
    if (pax === undefined)
      throw new LayerError("an archive entry's extended header cannot be read");
    if ([...pax.keys()].some((key) => key.startsWith("GNU.sparse."))) throw sparse();
    prefix.pax = pax;
    return;
  }
  const text = bytes.toString("latin1").replace(/\0.*$/s, "");
  if (header.type === "L") prefix.longName = text;
  else prefix.longLink = text;
}

function sparse(): LayerError {
  return new LayerError("the archive contains sparse files, which this agent does not support");
}

/** Applies tar's precedence: the pax header, then GNU's extensions, then the plain header. */
function combined(header: Header, { pax, longName, longLink }: Prefix): Header {
  const number = (key: string, otherwise: number): number => {
    const text = pax.get(key);
    if (text === undefined) return otherwise;
    if (!/^\d{1,15}$/.test(text)) throw new LayerError(`a member's ${key} is '${text}'`);
    return Number(text);
  };
  const size = number("size", header.size);
  return {
    ...header,
    name: pax.get("path") ?? longName ?? header.name,
    link: pax.get("linkpath") ?? longLink ?? header.link,
    // A hard link has no content, whatever its size field says.
    size: header.type === "1" ? 0 : size,
    userId: number("uid", header.userId),
    groupId: number("gid", header.groupId),
  };
}

/** The normalized name, relative to the layer's root; empty for the root itself. */
function checkedName(member: Header, seen: Seen): string {
  const name = insideName(member.name, "archive entry", member.name);
  if (member.type === "1") insideName(member.link, "hard link", member.name);
  if (member.type === "S") throw sparse();
  if (!"0123456".includes(member.type)) {
    throw new LayerError(
      `the archive entry '${member.name}' has the unknown type '${member.type}'`,
    );
  }
  if (member.type !== "0" && member.size > 0) {
    throw new LayerError(
      `the archive entry '${member.name}' has content but is not a regular file`,
    );
  }
  if (seen.names.size > MEMBERS_MAX) {
    throw new LayerError(`the archive has more than ${MEMBERS_MAX} entries`);
  }
  const parts = name.split("/");
  for (let length = parts.length - 1; length > 0; length--) {
    const above = parts.slice(0, length).join("/");
    if (seen.links.has(above)) {
      throw new LayerError(`the archive entry '${member.name}' is under the symlink '${above}'`);
    }
  }
  return name;
}

function insideName(path: string, kind: string, member: string): string {
  const parts = path.split("/").filter((part) => part !== "" && part !== ".");
  if (parts.includes("..") || path.includes("\0")) {
    throw new LayerError(`the ${kind} '${member}' points outside the layer`);
  }
  return parts.join("/");
}

/** Records the member in `seen`, and returns whether to pass it to tar unchanged. */
function isPassed(name: string, member: Header, seen: Seen): boolean {
  const slash = name.lastIndexOf("/");
  const [folder, base] = [name.slice(0, Math.max(slash, 0)), name.slice(slash + 1)];
  if (base === OPAQUE) {
    seen.opaque.add(folder);
    return false;
  }
  // aufs metadata.
  if (base.startsWith(AUFS_OWN)) return false;
  if (base.startsWith(WHITEOUT)) {
    const gone = base.slice(WHITEOUT.length);
    if (gone === "" || gone === "." || gone === "..") {
      throw new LayerError(`the whiteout entry '${name}' has an invalid file name`);
    }
    seen.whiteouts.add(folder === "" ? gone : `${folder}/${gone}`);
    return false;
  }
  for (let at = name; at !== ""; at = at.slice(0, Math.max(at.lastIndexOf("/"), 0))) {
    if (seen.names.has(at)) break;
    seen.names.add(at);
    if (at !== name) seen.parents.add(at);
  }
  if (member.type === "5") seen.folders.set(name, member);
  const leaves = member.link.startsWith("/") || member.link.split("/").includes("..");
  if (member.type === "2" && leaves) seen.links.add(name);
  else seen.links.delete(name);
  return member.type !== "3" && member.type !== "4";
}

/** Emits the whiteouts and the opaque and implied directories in overlayfs format. */
function* lastMembers(seen: Seen, facts: LayerFacts): Generator<Buffer> {
  const implied = new Set([...seen.parents, ...seen.opaque]);
  for (const name of [...seen.folders.keys(), ""]) implied.delete(name);
  for (const name of seen.whiteouts) {
    // A deleted and recreated file hides the old one by itself. A directory, even an implied one,
    // has to become opaque.
    if (seen.folders.has(name) || seen.parents.has(name)) seen.opaque.add(name);
    implied.delete(name);
    if (seen.names.has(name)) continue;
    yield* writeMember({ name, type: "3", mode: 0, userId: 0, groupId: 0, modifiedS: 0 }, {});
  }
  for (const name of implied) {
    // Otherwise the agent's umask would determine its mode.
    if (!seen.opaque.has(name)) yield* writeMember(folderMember(name, undefined), {});
    facts.implied.push(utf8(name));
  }
  for (const name of seen.opaque) {
    assert(!name.startsWith("/"), "names are from the layer's top");
    const folder = folderMember(name, seen.folders.get(name));
    yield* writeMember(folder, { [OVERLAY_OPAQUE]: "y" });
    facts.opaque.push(utf8(name));
  }
  yield Buffer.alloc(2 * BLOCK_BYTES);
}

function folderMember(name: string, known: Header | undefined): Omit<Header, "link" | "size"> {
  const { mode = 0o755, userId = 0, groupId = 0, modifiedS = 0 } = known ?? {};
  return { name: `${name === "" ? "." : name}/`, type: "5", mode, userId, groupId, modifiedS };
}

function utf8(name: string): string {
  return Buffer.from(name, "latin1").toString("utf8");
}
