/** Finds a program's dynamic loader, which `ldd` omits if the program needs no library. */

import { open } from "node:fs/promises";

/** Linkers put the program headers and the loader's name on the first page. */
const HEAD_BYTES = 65_536;
const ELF_64_LITTLE_ENDIAN = "\x7fELF\x02\x01";
const PT_INTERP = 3;

/** Undefined for a static program, and for other formats. The offsets are those of elf(5). */
export async function loaderOf(program: string): Promise<string | undefined> {
  const file = await open(program);
  const { buffer: head } = await file.read(Buffer.alloc(HEAD_BYTES)).finally(() => file.close());
  if (head.toString("latin1", 0, 6) !== ELF_64_LITTLE_ENDIAN) return undefined;
  const word = (at: number): number => Number(head.readBigUInt64LE(at));
  const [first, size, count] = [word(32), head.readUInt16LE(54), head.readUInt16LE(56)];
  for (let at = first; at + size <= Math.min(first + size * count, HEAD_BYTES); at += size) {
    if (head.readUInt32LE(at) !== PT_INTERP) continue;
    const [start, length] = [word(at + 8), word(at + 32)];
    return head.toString("utf8", start, start + length - 1);
  }
  return undefined;
}
