/** Reads a tar archive's members. Sources: POSIX pax(1); GNU tar's manual, "Sparse Formats". */
import {
  BLOCK_BYTES,
  type BlockReader,
  type Header,
  isZero,
  padded,
  parseHeader,
  parsePax,
} from "./tar-blocks.ts";

/** `message`: a clause. */
export class LayerError extends Error {}

export const TRUNCATED = "the archive is truncated";
/** Limit for an extended header or a long name. */
const EXTENSION_BYTES_MAX = 1_048_576;
/** Enough for a disk image with a million holes. */
const SPARSE_MAP_BYTES_MAX = 32 * 1_048_576;
const EXTENSIONS_MAX = 16;
const HOLE_CHUNK_BYTES = 65_536;

export interface Member {
  readonly member: Header;
  readonly pax: ReadonlyMap<string, string>;
}

/** The extensions that precede a member's header. */
interface Prefix {
  pax: ReadonlyMap<string, string>;
  longName: string | undefined;
  longLink: string | undefined;
}

/** Reads a member's headers. Undefined at the archive's end marker. */
export async function nextMember(
  reader: BlockReader,
  { allowsSparse = false } = {},
): Promise<Member | undefined> {
  const prefix: Prefix = { pax: new Map(), longName: undefined, longLink: undefined };
  for (let extensions = 0; extensions <= EXTENSIONS_MAX; extensions++) {
    const block = await reader.take(BLOCK_BYTES);
    if (block === undefined) throw new LayerError(TRUNCATED);
    if (isZero(block)) return undefined;
    const header = parseHeader(block);
    if (header === undefined) throw new LayerError("the data is not a tar archive");
    if (!"xgLK".includes(header.type)) return { member: combined(header, prefix), pax: prefix.pax };
    await readExtension(reader, header, prefix);
    if (!allowsSparse && isSparse(prefix.pax)) throw sparse();
  }
  throw new LayerError("an archive entry has too many extended headers");
}

async function readExtension(reader: BlockReader, header: Header, prefix: Prefix): Promise<void> {
  if (header.size > EXTENSION_BYTES_MAX)
    throw new LayerError("an archive entry's name is too long");
  const content = await reader.take(padded(header.size));
  if (content === undefined) throw new LayerError(TRUNCATED);
  // Drop global headers, which could rename every later member.
  if (header.type === "g") return;
  const bytes = content.subarray(0, header.size);
  if (header.type === "x") {
    const pax = parsePax(bytes);
    if (pax === undefined)
      throw new LayerError("an archive entry's extended header cannot be read");
    prefix.pax = pax;
    return;
  }
  const text = bytes.toString("latin1").replace(/\0.*$/s, "");
  if (header.type === "L") prefix.longName = text;
  else prefix.longLink = text;
}

export function isSparse(pax: Member["pax"]): boolean {
  return [...pax.keys()].some((key) => key.startsWith("GNU.sparse."));
}

export function sparse(): LayerError {
  return new LayerError(
    "the archive contains sparse files in a format that this agent does not support",
  );
}

/** Applies tar's precedence: the pax header, then GNU's extensions, then the plain header. */
function combined(header: Header, { pax, longName, longLink }: Prefix): Header {
  const number = (key: string, otherwise: number): number => {
    const text = pax.get(key);
    if (!text) return otherwise;
    if (!/^\d{1,15}$/.test(text)) throw new LayerError(`a member's ${key} is '${text}'`);
    return Number(text);
  };
  const size = number("size", header.size);
  return {
    ...header,
    name: pax.get("path") || longName || header.name,
    link: pax.get("linkpath") || longLink || header.link,
    // A hard link has no content, whatever its size field says.
    size: header.type === "1" ? 0 : size,
    userId: number("uid", header.userId),
    groupId: number("gid", header.groupId),
  };
}

/** The header with a sparse file's real name and size. */
export function expanded({ member, pax }: Member): Header {
  if (!isSparse(pax)) return member;
  const size = pax.get("GNU.sparse.realsize") ?? pax.get("GNU.sparse.size") ?? "";
  const isKnown = pax.has("GNU.sparse.map") || pax.get("GNU.sparse.major") === "1";
  if (!isKnown || !/^\d{1,15}$/.test(size)) throw sparse();
  return { ...member, name: pax.get("GNU.sparse.name") ?? member.name, size: Number(size) };
}

/** Yields exactly the `expanded` size of a regular file. Its padding may be missing. */
export async function* contentOf(reader: BlockReader, next: Member): AsyncGenerator<Buffer> {
  let at = 0;
  for await (const { start, data } of piecesOf(reader, next)) {
    for (; at < start; at = Math.min(start, at + HOLE_CHUNK_BYTES))
      yield Buffer.alloc(Math.min(start - at, HOLE_CHUNK_BYTES));
    at += data.length;
    if (data.length > 0) yield data;
  }
}

/** Yields a regular file's data without its holes, and then an empty piece at the file's end. */
export async function* piecesOf(
  reader: BlockReader,
  next: Member,
): AsyncGenerator<{ start: number; data: Buffer }> {
  const { size } = expanded(next);
  const map = isSparse(next.pax) ? await sparseMap(reader, next) : [0, size];
  let at = 0;
  for (let index = 0; index < map.length; index += 2) {
    const [start = size, length = 0] = map.slice(index, index + 2);
    if (start < at || start + length > size) throw sparse();
    at = start;
    for await (const data of reader.pass(length)) {
      yield { start: at, data };
      at += data.length;
    }
    if (at < start + length) throw new LayerError(TRUNCATED);
  }
  yield { start: size, data: Buffer.alloc(0) };
  await reader.skip(padded(next.member.size) - next.member.size);
}

/** Pairs of offset and length. In format 1.0 they precede the content, after their count. */
async function sparseMap(reader: BlockReader, { pax }: Member): Promise<readonly number[]> {
  let words = pax.get("GNU.sparse.map")?.split(",");
  const lines = [""];
  for (let bytes = 0; words === undefined; bytes += BLOCK_BYTES) {
    const block = await reader.take(BLOCK_BYTES);
    if (block === undefined || bytes > SPARSE_MAP_BYTES_MAX) throw sparse();
    lines.push(...`${lines.pop()}${block.toString("latin1")}`.split("\n"));
    const end = 1 + 2 * Number(lines[0]);
    if (lines.length > end) words = lines.slice(1, end);
    // An endless line would be scanned again for each block.
    else if (Number.isNaN(end) || !/^\d{0,15}$/.test(lines.at(-1) ?? "")) throw sparse();
  }
  if (words.length % 2 !== 0 || !words.every((word) => /^\d{1,15}$/.test(word))) throw sparse();
  return words.map(Number);
}
