/** An object's disk as a file, so that another process has only offsets in its heap. */
import { closeSync, openSync, readFileSync, readSync, writeFileSync, writeSync } from "node:fs";

export type Place = readonly [offset: number, length: number];
export type Stored<Key> = readonly [space: string, key: Key, text: string];

export function writeDisk<Key>(path: string, entries: Iterable<Stored<Key>>): void {
  const file = openSync(path, "w");
  const index: (readonly [string, Key, Place])[] = [];
  let offset = 0;
  for (const [space, key, text] of entries) {
    const length = writeSync(file, text);
    index.push([space, key, [offset, length]]);
    offset += length;
  }
  closeSync(file);
  writeFileSync(`${path}.index`, JSON.stringify(index));
}

export function openDisk<Key>(path: string) {
  const file = openSync(path, "r");
  return {
    index: (): readonly (readonly [string, Key, Place])[] =>
      JSON.parse(readFileSync(`${path}.index`, "utf8")),
    read([offset, length]: Place): string {
      const bytes = Buffer.allocUnsafeSlow(length);
      readSync(file, bytes, 0, length, offset);
      return bytes.toString();
    },
  };
}
