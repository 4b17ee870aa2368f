/**
 * Writes an archive in GNU tar's format, whose long names need no locale to unpack. It has no
 * owners and one fixed time, so that the same content gives the same bytes.
 */

import type { Entry } from "./walk.ts";

const BLOCK = 512;
const NAME_BYTES = 100;
/** The year 2000, because ZIP files, which builds make, cannot hold a time before 1980. */
export const TIME_SECONDS = 946_684_800;
const NOTHING = Buffer.alloc(0);

export function tarOf(entries: readonly Entry[], contentOf: (file: Entry) => Buffer): Buffer {
  return Buffer.concat([...tarBlocks(entries, contentOf)]);
}

/** Holds one file in memory at a time. */
export function* tarBlocks(
  entries: readonly Entry[],
  contentOf: (file: Entry) => Buffer,
): Iterable<Buffer> {
  for (const entry of entries) {
    const name = Buffer.from(entry.name);
    const target = entry.kind === "LINK" ? Buffer.from(entry.target) : NOTHING;
    const content = entry.kind === "FILE" ? contentOf(entry) : NOTHING;
    const mode = entry.kind === "FILE" && !entry.executable ? 0o644 : 0o755;
    const type = { FILE: "0", LINK: "2", EMPTY_FOLDER: "5" }[entry.kind];
    yield* longName("K", target);
    yield* longName("L", name);
    yield* member({ type, name, target, mode, content });
  }
  yield Buffer.alloc(2 * BLOCK);
}

/** A member that holds the next one's name (L) or link target (K). */
function longName(type: "K" | "L", text: Buffer): readonly Buffer[] {
  if (text.length <= NAME_BYTES) return [];
  const [name, content] = [Buffer.from("././@LongLink"), Buffer.concat([text, Buffer.alloc(1)])];
  return member({ type, name, target: NOTHING, mode: 0o644, content });
}

interface Member {
  readonly type: string;
  readonly name: Buffer;
  readonly target: Buffer;
  readonly mode: number;
  readonly content: Buffer;
}

function member({ type, name, target, mode, content }: Member): readonly Buffer[] {
  const octal = (value: number, digits: number) => `${value.toString(8).padStart(digits, "0")}\0`;
  const header = Buffer.alloc(BLOCK);
  name.copy(header, 0, 0, NAME_BYTES);
  const numbers = [octal(mode, 7), octal(0, 7), octal(0, 7), octal(content.length, 11)];
  // The checksum counts its own field as spaces.
  header.write(`${numbers.join("")}${octal(TIME_SECONDS, 11)}${" ".repeat(8)}${type}`, 100);
  target.copy(header, 157, 0, NAME_BYTES);
  header.write("ustar  ", 257);
  const checksum = header.reduce((sum, byte) => sum + byte, 0);
  header.write(octal(checksum, 6), 148);
  return [header, content, Buffer.alloc(-content.length & (BLOCK - 1))];
}
