/** Compares what a folder sends with what git lists. */
import { execFileSync } from "node:child_process";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { entriesAt } from "../../../../agent/publish/files/walk.ts";
import { requirement } from "../../../support/require.ts";
import { fc } from "../../../support/search.ts";
import { tree } from "./tree.ts";

const hasGit = requirement("git");
const RUNS = 150 * Number(process.env.RIMROCK_SEARCH ?? 1);

let home = "";
beforeEach(() => {
  home = tree({});
  vi.stubEnv("HOME", home).stubEnv("XDG_CONFIG_HOME", "").stubEnv("GIT_CONFIG_NOSYSTEM", "1");
});
afterEach(() => vi.unstubAllEnvs());

const git = (cwd: string, line: string): string =>
  execFileSync("git", line.split(" "), { cwd, encoding: "utf8", stdio: "pipe" });

function expectSame(folder: string): void {
  const listed = git(folder, "ls-files -z --cached --others --exclude-standard").split("\0");
  expect(sent(folder)).toEqual(listed.slice(0, -1).sort());
}

function sent(local: string): string[] {
  const walk = {
    project: local,
    isNamed: () => false,
    alwaysIgnores: true,
    follows: () => true,
    refuse: expect.unreachable,
  };
  return [...entriesAt({ local, name: "." }, walk)].map(({ name }) => name).sort();
}

const FOLDERS = ["", "a/", "b/", "a/b/", "a/a/b/", "b/ü/", "[x]/", "a/b/c.d/"];
const FILES = ["x", "X", "ab", "é", "x.o", "1", "#x", "!x", "x ", "*", "]", "-", "\\", "a\nb", ":"];
const PIECES = [
  ...[
    "a",
    "b",
    "x",
    "é",
    ".o",
    "*",
    "*",
    "?",
    "??",
    "c.d",
    "#",
    "!",
    " ",
    "\\ ",
    "\\#",
    "\\!",
    "\\*",
  ],
  ...["[a-c]", "[!x]", "[^a]", "[]x]", "[x-]", "[z-a]", "[[:digit:]]", "[[:punct:]x]", "[[:no:]]"],
  ...[
    "[",
    "]",
    "[[:]",
    "[\\]]",
    "\\[x]",
    "[x]",
    "[é]",
    "[+-\\]]",
    "[a-b-z]",
    "\\",
    "\\\\",
    "-",
    ":",
  ],
];

const piece = fc.constantFrom(...PIECES);
// Older gits misread two stars that follow the plain start of a pattern, as in "a**/b".
const part = fc.oneof(
  fc.constantFrom("a", "b", "x", "*", "**", "***"),
  piece,
  fc.tuple(piece, piece).map((pieces) => pieces.join("")),
);
const rule = fc
  .tuple(
    fc.constantFrom("", "", "", "!", "!", "/", "!/"),
    fc.oneof(
      part,
      fc.array(part, { minLength: 2, maxLength: 3 }).map((it) => it.join("/")),
    ),
    fc.constantFrom("", "", "", "/", "  ", "\r", "/\r"),
  )
  .map((parts) => parts.join(""));
const rules = fc
  .tuple(fc.constantFrom("", "\ufeff"), fc.array(rule, { maxLength: 5 }))
  .map(([mark, lines]) => mark + lines.join("\n"));
const RULE_FILES = [
  ".git/info/exclude",
  ".gitignore",
  "a/.gitignore",
  "a/b/.gitignore",
  "[x]/.gitignore",
];

describe.skipIf(hasGit.missing)(hasGit.title("a folder sends what git lists"), () => {
  const fullTree = () =>
    tree(Object.fromEntries(FOLDERS.flatMap((at) => FILES.map((name) => [at + name, ""]))));

  test("with generated rules, from the root and from a subfolder", () => {
    const root = fullTree();
    tree({ "b/a": "-> ü" }, root);
    git(root, "init");
    fc.assert(
      fc.property(fc.tuple(...RULE_FILES.map(() => rules)), (texts) => {
        tree(Object.fromEntries(RULE_FILES.map((name, at) => [name, texts[at] ?? ""])), root);
        expectSame(root);
        // A named folder is sent even if git ignores it.
        if (git(root, "ls-files --others --exclude-standard a") !== "") expectSame(join(root, "a"));
      }),
      { numRuns: RUNS },
    );
  }, 600_000);

  test.for(["sha1 2", "sha1 3", "sha1 4", "sha256 4"])("with tracked files (%s)", (format) => {
    const [hash, version] = format.split(" ");
    const root = tree({ ".gitignore": "b/\n*.o\n", [`b/${"long".repeat(50)}`]: "" }, fullTree());
    git(root, `init --object-format=${hash}`);
    git(root, "add --force a/x.o b/long* b/ü/x a/a/b/1 ab");
    if (version !== "2") git(root, "add --force --intent-to-add x.o");
    git(root, `update-index --index-version ${version}`);
    expectSame(root);
    expect(sent(root)).toEqual(expect.arrayContaining(["a/x.o", "b/ü/x"]));
  });

  test("with the user's own rules, and without regard to case", () => {
    const root = fullTree();
    git(root, "init");
    tree({ ".config/git/ignore": "x\n", "my rules": "AB\n" }, home);
    expectSame(root);
    tree({ ".gitconfig": '[core]\n\texcludesfile = "~/my rules" # mine\n' }, home);
    git(root, "config core.ignoreCase true");
    expectSame(root);
    expect(sent(root)).not.toContain("ab");
  });

  test("in a linked work tree, and the same without a repository", () => {
    const [root, linked] = [tree({ ".gitignore": "*.o\n" }), join(home, "linked")];
    git(root, "init");
    git(root, "add .");
    git(root, "-c user.name=a -c user.email=a@example.com commit -m a");
    git(root, `worktree add ${linked}`);
    tree({ ".git/info/exclude": "private\n" }, root);
    tree({ "a.o": "", "a.c": "", private: "" }, linked);
    expectSame(linked);
    expect(existsSync(join(linked, ".git"))).toBe(true);
    rmSync(join(linked, ".git"));
    expect(sent(linked)).toEqual([".gitignore", "a.c", "private"]);
  });
});
