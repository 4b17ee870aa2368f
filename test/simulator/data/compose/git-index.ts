/** Stands in for `git add`, since starting a program at each step would slow the search down. */
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";

const sha1 = (bytes: Buffer): Buffer => createHash("sha1").update(bytes).digest();

/** `files` are absolute. Source: gitformat-index(5), version 2. */
export function writeIndex(checkout: string, files: readonly string[]): void {
  const entries = files.toSorted().map((file) => {
    const [path, content] = [relative(checkout, file), readFileSync(file)];
    const entry = Buffer.alloc((62 + path.length + 8) & ~7);
    entry.writeUInt32BE(0o100644, 24);
    entry.writeUInt32BE(content.length, 36);
    sha1(Buffer.concat([Buffer.from(`blob ${content.length}\0`), content])).copy(entry, 40);
    entry.writeUInt16BE(path.length, 60);
    entry.write(path, 62);
    return entry;
  });
  const header = Buffer.from("DIRC\0\0\0\x02\0\0\0\0");
  header.writeUInt32BE(entries.length, 8);
  const index = Buffer.concat([header, ...entries]);
  writeFileSync(join(checkout, ".git/index"), Buffer.concat([index, sha1(index)]));
}
