/** Local folders for `--file`. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { onTestFinished } from "vitest";
import { readFileFlags } from "../../../../agent/publish/files/local-files.ts";

/** A name that ends in "/" is a folder, and a content that starts with "-> " is a link. */
export function tree(entries: Readonly<Record<string, string | Buffer>>, root = newRoot()): string {
  for (const [name, content] of Object.entries(entries)) {
    const path = join(root, name);
    mkdirSync(name.endsWith("/") ? path : dirname(path), { recursive: true });
    if (typeof content === "string" && content.startsWith("-> "))
      symlinkSync(content.slice(3), path);
    else if (!name.endsWith("/")) writeFileSync(path, content);
  }
  return root;
}

function newRoot(): string {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "rimrock-tree-")));
  onTestFinished(() => rmSync(root, { recursive: true, force: true }));
  return root;
}

export function read(...texts: string[]) {
  return readFileFlags(texts, "run", (reason) => {
    throw new Error(reason);
  });
}

export const namesIn = (...texts: string[]) => read(...texts).map(({ name }) => name);
