/** What the docs and comments point at exists. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";

const files = ["worker", "agent", "test", "docs", "migrations"].flatMap((folder) =>
  readdirSync(folder, { recursive: true, encoding: "utf8" }).map((path) => join(folder, path)),
);
const pages = ["README.md", ...files.filter((path) => path.endsWith(".md"))];

/** The first group of every match, with the file that has it. */
function mentions(paths: readonly string[], pattern: RegExp): { path: string; target: string }[] {
  return paths.flatMap((path) =>
    [...readFileSync(path, "utf8").matchAll(pattern)].map(([, target = ""]) => ({ path, target })),
  );
}

test("docs/internals/semantics.md has every section that the code cites, and no other", () => {
  const code = files.filter((path) => /\.(ts|mjs|txt|tsv|go)$/.test(path));
  const cited = mentions(code, /semantics\.md#([\w-]+)/g).map(({ target }) => target);
  const sections = mentions(["docs/internals/semantics.md"], /^### (.+)$/gm).map(({ target }) =>
    target.toLowerCase().replaceAll(" ", "-"),
  );
  expect([...new Set(cited)].sort()).toEqual(sections.sort());
});

test("every link between pages leads to a file", () => {
  const links = mentions(pages, /\]\(([^):#]+)[#)]/g);
  expect(links.filter(({ path, target }) => !existsSync(join(dirname(path), target)))).toEqual([]);
});

test("every source file that a page names exists", () => {
  const named = mentions(pages, /`([\w/-]+(?:\.test)?\.ts)`/g);
  const exists = (name: string): boolean => files.some((path) => `/${path}`.endsWith(`/${name}`));
  expect(named.filter(({ target }) => !exists(target))).toEqual([]);
});
