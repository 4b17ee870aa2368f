/** What the docs and comments point at exists. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { brokenLinks, linksOf } from "./support/links.ts";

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

test("every link leads to a file, and to a heading if it has an anchor", () => {
  expect(brokenLinks(".", pages)).toEqual([]);
});

test("the check of links finds a missing file and a missing heading, and ignores code", () => {
  const root = mkdtempSync(join(tmpdir(), "rimrock-links-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const good = "[a](#the-rimrock-block) [a](a.md#the-rimrock-block-1) [a](https://example.com/#b)";
  const code = "`[a](code.md)`\n```sh\n# Comment\n[a](code.md)\n```";
  const headings = "# The `rimrock` block\n## The rimrock block?";
  writeFileSync(join(root, "a.md"), `${headings}\n${good}\n${code}\n[a](b.md) [a](#comment)\n`);
  expect(brokenLinks(root, ["a.md"])).toEqual(["a.md: b.md", "a.md: a.md#comment"]);
});

test("an index lists every page: that of users, of maintainers, or of the examples", () => {
  const unlisted = (index: string, expected: RegExp): string[] => {
    const listed = [index, ...linksOf(".", index).map(({ target }) => target)];
    return pages.filter((page) => expected.test(page) && !listed.includes(page));
  };
  const internal = /^docs\/(?:ARCHITECTURE|internals\/|reference\/what-is-tested)/;
  // guides/contributing.md only points to its page in internals/.
  const others = unlisted(
    "docs/README.md",
    /^docs\/(?!decisions\/|examples\/.+\/|guides\/contributing)/,
  );
  expect(others.filter((page) => !internal.test(page))).toEqual([]);
  expect(unlisted("docs/internals/README.md", internal)).toEqual([]);
  expect(unlisted("docs/decisions/README.md", /^docs\/decisions\//)).toEqual([]);
  expect(unlisted("docs/examples/README.md", /^docs\/examples\//)).toEqual([]);
});

test("every source file that a page names exists", () => {
  const named = mentions(pages, /`([\w/-]+(?:\.test)?\.ts)`/g);
  const exists = (name: string): boolean => files.some((path) => `/${path}`.endsWith(`/${name}`));
  expect(named.filter(({ target }) => !exists(target))).toEqual([]);
});
