/**
 * Rules of the house that no compiler checks: who may import whom, what pure modules may not use,
 * how long a file may grow. (Functions of at most 60 lines and named exports are rules of the
 * linter.)
 */
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join, normalize, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import {
  layers,
  type Module,
  mayImport,
  modules,
  pureFiles,
  pureFolders,
  pureModules,
} from "./support/modules.ts";

const root = fileURLToPath(new URL("../", import.meta.url));
const LINES_MAX = 500;
/** The formatter keeps code within 100 columns but cannot break strings and comments. */
const COMMENT_COLUMNS_MAX = 100;
const COLUMNS_MAX = 160;

const impure: readonly (readonly [RegExp, string])[] = [
  [/\bDate\.now\b/, "Date.now: time comes with the stamp"],
  [/\bnew Date\(\)/, "new Date(): time comes with the stamp"],
  [/\bMath\.random\b/, "Math.random: randomness comes with the stamp"],
  [/\basync\b(?! shape)/, "async: a step is synchronous"],
  [/\bawait\b/, "await: a step is synchronous"],
  [/\bsetTimeout\b|\bsetInterval\b/, "timers: a due time is a row"],
  [/\bconsole\./, "console: the shell logs"],
];

interface Source {
  readonly path: string;
  readonly text: string;
  /** The text without comments and string contents, lines kept. */
  readonly code: string;
  readonly module: Module | undefined;
}

function sources(): Source[] {
  const found: Source[] = [];
  const walk = (folder: string): void => {
    for (const entry of readdirSync(join(root, folder), { withFileTypes: true })) {
      const path = `${folder}/${entry.name}`;
      if (entry.isDirectory()) walk(path);
      else if (/\.(tsx?|[cm]js)$/.test(entry.name)) found.push(source(path));
    }
  };
  for (const folder of ["worker", "agent", "test"]) walk(folder);
  return found;
}

function source(path: string): Source {
  const text = readFileSync(join(root, path), "utf8");
  return { path, text, code: codeOf(text), module: moduleOf(path) };
}

function moduleOf(path: string): Module | undefined {
  const matches = modules.filter((module) =>
    module.endsWith("/") ? `${dirname(path)}/` === module : path.startsWith(`${module}/`),
  );
  return matches.sort((a, b) => b.length - a.length)[0];
}

function codeOf(text: string): string {
  return text
    .replace(/\/\*[\s\S]*?\*\//g, (comment) => comment.replace(/[^\n]/g, " "))
    .replace(/^(\s*)\/\/.*$/gm, "$1")
    .replace(/(["'])(?:\\.|(?!\1)[^\\\n])*\1/g, '""');
}

const RELATIVE_IMPORT = /(?:^\s*(?:import|export)\b[^;]*?from\s+|\bimport[ (]\s*)"(\.[^"]+)"/gm;

/** Includes dynamic imports and those of types. */
function importsOf({ path, text }: Source): string[] {
  const specifiers = [...text.matchAll(RELATIVE_IMPORT)];
  return specifiers.map(([, to = ""]) => normalize(join(dirname(path), to)));
}

const all = sources();
const isGenerated = ({ text }: Source): boolean => text.startsWith("// Generated");

const TOP_LEVEL = [
  ...["package.json", "package-lock.json", "tsconfig.json", "biome.json", "wrangler.toml"],
  ...["worker", "agent", "migrations", "test", "docs", "README.md", "LICENSE", "NOTICE"],
];

/** What Git tracks or would add. A source archive has no repository, but only tracked files. */
function topLevelEntries(): string[] {
  const entries = readdirSync(root);
  if (!entries.includes(".git"))
    return entries.filter((name) => name !== "node_modules" && name !== "dist");
  const list = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
  const paths = execFileSync("git", list, { cwd: root, encoding: "utf8" }).split("\0");
  return [...new Set(paths.map((path) => path.replace(/\/.*/s, "")))].filter(Boolean);
}

test("the top level has the agreed entries and dotfiles, and nothing else", () => {
  const entries = topLevelEntries().filter((name) => !name.startsWith("."));
  expect(entries.sort()).toEqual(TOP_LEVEL.toSorted());
});

const product = all.filter(({ path }) => !path.startsWith("test/"));

test("every source file is in a module, and imports only from modules it may", () => {
  const offences: string[] = [];
  for (const file of product) {
    if (file.module === undefined) offences.push(`${file.path} is in no module`);
    for (const target of importsOf(file)) {
      const module = moduleOf(target);
      if (module === undefined || module === file.module || file.module === undefined) continue;
      if (!mayImport[file.module].some((allowed) => allowed === module))
        offences.push(`${file.path} imports ${target}`);
    }
  }
  expect(offences).toEqual([]);
});

const allowances = modules.flatMap((from) => mayImport[from].map((to) => ({ from, to })));

test("a module may import only modules listed before it, so they form no cycle", () => {
  const outwards = allowances.filter(
    ({ from, to }) => !modules.slice(0, modules.indexOf(from)).includes(to),
  );
  expect(outwards).toEqual([]);
});

test("every allowed import between modules is used", () => {
  const used = new Set(
    product.flatMap((file) =>
      importsOf(file).map((target) => `${file.module} ${moduleOf(target)}`),
    ),
  );
  expect(allowances.filter(({ from, to }) => !used.has(`${from} ${to}`))).toEqual([]);
});

test("the only source file directly in worker/ is its entry point", () => {
  const loose = product.filter(({ module }) => module === "worker/");
  expect(loose.map(({ path }) => path)).toEqual(["worker/index.ts"]);
});

/** The first chain of imports from `folder` into each file that it reaches, as "a > b > c". */
function chainsFrom(folder: string): Map<string, string> {
  const files = new Map(product.map((file) => [file.path, file]));
  const starts = [...files.keys()].filter((path) => path.startsWith(folder));
  const chains = new Map(starts.map((path) => [path, path]));
  // A map's iterator also visits the entries that are added meanwhile.
  for (const [path, chain] of chains) {
    const file = files.get(path);
    for (const target of file ? importsOf(file) : [])
      if (!chains.has(target)) chains.set(target, `${chain} > ${target}`);
  }
  return chains;
}

test("a built-in framework imports nothing of the master, not even indirectly or for types", () => {
  const toMaster = (folder: string): string[] =>
    [...chainsFrom(folder)]
      .filter(([path]) => /^worker\/(?:core|durable|relay|http)\//.test(path))
      .map(([, chain]) => chain);
  expect(toMaster("worker/frameworks/")).toEqual([]);
  // The entry point reaches the core only through other files.
  expect(toMaster("worker/index.ts")).toContainEqual(expect.stringContaining("> worker/core/"));
});

type Import = readonly [from: string, to: string];

/** Includes type imports. Generated files mirror wire messages, which may refer to each other. */
const imports: readonly Import[] = product
  .filter((file) => !isGenerated(file))
  .flatMap((file) => importsOf(file).map((target) => [file.path, target] as const));

function importsWithin(folder: string): Import[] {
  return imports.filter((ends) => ends.every((path) => path.startsWith(folder)));
}

/** The name of the folder or file directly below `core` that `path` belongs to. */
function partOf(core: string, path: string): string {
  return path.slice(core.length).replace(/[/.].*/, "");
}

/** At least one circle of every tangle, each as "a > b > a". */
function circlesIn(edges: readonly Import[]): string[] {
  const targets = new Map<string, Set<string>>();
  for (const [from, to] of edges) {
    if (from !== to) targets.set(from, (targets.get(from) ?? new Set<string>()).add(to));
  }
  const circles: string[] = [];
  const seen = new Set<string>();
  const visit = (node: string, path: readonly string[]): void => {
    if (path.includes(node)) circles.push([...path.slice(path.indexOf(node)), node].join(" > "));
    if (seen.has(node)) return;
    seen.add(node);
    for (const next of targets.get(node) ?? []) visit(next, [...path, node]);
  };
  for (const node of targets.keys()) visit(node, []);
  return circles;
}

test("the search for circles finds a circle, and does not mistake a diamond for one", () => {
  const diamond: Import[] = [
    ["a", "b"],
    ["a", "c"],
    ["b", "d"],
    ["c", "d"],
  ];
  expect(circlesIn(diamond)).toEqual([]);
  expect(circlesIn([...diamond, ["d", "a"]])).toEqual(["a > b > d > a"]);
});

test("no files import each other in a circle, not even for types", () => {
  expect(circlesIn(imports)).toEqual([]);
});

test.each(Object.entries(layers))("no file in %s imports from a higher layer", (core, order) => {
  const layerOf = (path: string): number => {
    const part = partOf(core, path);
    const name = order.flat().includes(part) ? part : "*";
    return order.findIndex((layer) => layer.includes(name));
  };
  expect(importsWithin(core).filter(([from, to]) => layerOf(to) > layerOf(from))).toEqual([]);
});

test.each(Object.keys(layers))("no folders of %s import each other in a circle", (core) => {
  const edges = importsWithin(core).map(
    ([from, to]): Import => [partOf(core, from), partOf(core, to)],
  );
  expect(circlesIn(edges)).toEqual([]);
});

test("instances and placing reach volumes through one interface", () => {
  const core = "worker/frameworks/services/core/";
  const reached = importsWithin(core)
    .filter(([from]) => ["instances", "placing"].includes(partOf(core, from)))
    .flatMap(([, to]) => (partOf(core, to).startsWith("volume") ? to : []));
  expect([...new Set(reached)]).toEqual([`${core}volumes/scheduling.ts`]);
});

test("only the volume store writes the tables of volumes, and one function destroys data", () => {
  const services = product.filter(({ path }) => path.startsWith("worker/frameworks/services/"));
  const pathsOf = (pattern: RegExp) =>
    services.flatMap(({ path, text }) => text.match(pattern)?.map(() => path) ?? []);
  const writes =
    /\b(?:strays|sharedVolumes|releases|volumeRecords|volumeSyncs|recovery|abandoned|wiped)\.(?:put|delete)\(/g;
  expect(pathsOf(writes).filter((path) => !path.includes("/volume-store/"))).toEqual([]);
  expect(pathsOf(/\bwiped\.put\(/g)).toEqual([expect.stringMatching(/\/transitions\.ts$/)]);
});

test("decisions about a volume's copy ask for its state, and do not read its flags", () => {
  // In `placing/`, `isKept` is about the resources that are kept for a service.
  const exempt = /\/(?:rows|volume-store|placing)\//;
  const readers = product.filter(
    ({ path, code }) =>
      path.startsWith("worker/frameworks/services/") &&
      /\bis(?:Temporary|Detached|Kept)\b/.test(code) &&
      !exempt.test(path),
  );
  expect(readers.map(({ path }) => path)).toEqual([]);
});

test("only the Durable Object classes import the platform", () => {
  const importers = product
    .filter(({ text }) => /\b(?:from|import)[ (]"cloudflare:/.test(text))
    .map(({ path }) => path);
  expect(importers).toEqual([
    "worker/cloudflare-imitation/object.ts",
    "worker/objects/directory-object.ts",
    "worker/objects/framework-object.ts",
    "worker/objects/master-object.ts",
    "worker/objects/relay-object.ts",
  ]);
});

test("no import leads out of the repository or to a test", () => {
  const offences = all.flatMap((file) =>
    importsOf(file)
      .filter(
        (target) =>
          target.startsWith("..") || (target.startsWith("test/") && !file.path.startsWith("test/")),
      )
      .map((target) => `${file.path} imports ${target}`),
  );
  expect(offences).toEqual([]);
});

test("pure modules know no clock, no randomness, no waiting and no console", () => {
  const offences: string[] = [];
  for (const file of all) {
    const isPure =
      pureFiles.includes(file.path) ||
      pureFolders.test(file.path) ||
      pureModules.some((module) => module === file.module);
    if (!isPure || file.path.endsWith(".mjs")) continue;
    for (const [pattern, why] of impure) {
      if (pattern.test(file.code)) offences.push(`${file.path} uses ${why}`);
    }
  }
  expect(offences).toEqual([]);
});

test("the SDK takes every time, timer and random value from its `clock` and `random` options", () => {
  const direct =
    /\b(?:set(?:Timeout|Interval|Immediate)|Date\.now|performance\.now|AbortSignal\.timeout|Math\.random|randomUUID|getRandomValues)\b|new Date\(\)|import \{[^}]*\bpause\b/g;
  const offences = product
    .filter(({ path }) => path.startsWith("worker/sdk/") && path !== "worker/sdk/clock.ts")
    .flatMap(({ path, code }) => code.match(direct)?.map((use) => `${path} uses ${use}`) ?? []);
  // Caddy's secrets must not be reproducible.
  expect(offences).toEqual(["worker/sdk/ingress/plan-caddy.ts uses getRandomValues"]);
});

test(`no file is longer than ${LINES_MAX} lines, no comment wider than 100 columns`, () => {
  const offences: string[] = [];
  for (const file of all) {
    if (isGenerated(file)) continue;
    const lines = file.text.split("\n");
    if (lines.length - 1 > LINES_MAX) offences.push(`${file.path} has ${lines.length - 1} lines`);
    lines.forEach((line, at) => {
      const isComment = /^\s*(?:\/\*\*|\*|\/\/) /.test(line) && !line.includes("http");
      const isData = file.path.startsWith("test/") && !isComment;
      const most = isComment ? COMMENT_COLUMNS_MAX : COLUMNS_MAX;
      if (line.length > most && !isData) {
        offences.push(`${file.path}:${at + 1} is ${line.length} wide`);
      }
    });
  }
  expect(offences).toEqual([]);
});

test("no test is skipped without saying why, and none is focused", () => {
  const offences = all
    .filter(({ path }) => path.startsWith("test/") && path !== "test/tidy.test.ts")
    .filter(({ code }) => /\b(?:test|it|describe)\.(?:only|skip|todo|fails)\b/.test(code))
    .map(({ path }) => path);
  expect(offences).toEqual([]);
});

test("every test file belongs to a project, since only slow ones are found in any folder", () => {
  const config = readFileSync(join(root, "test/vitest.config.ts"), "utf8");
  const folders = [...config.matchAll(/"test\/\{?([\w,]+)\}?\/\*\*\/\*\.test\.ts"/g)].flatMap(
    ([, names]) => names.split(","),
  );
  const offences = all
    .map(({ path }) => path)
    .filter((path) => /^test\/.+\/.+(?<!\.slow)\.test\.ts$/.test(path))
    .filter((path) => !folders.includes(path.split("/")[1]));
  expect(offences).toEqual([]);
});

test("nothing committed names a path of a developer's machine", () => {
  const offences = all
    .filter(({ path }) => path !== relative(root, fileURLToPath(import.meta.url)))
    .filter(({ text }) => /\/work\/(main|shared)|\/home\/|\/Users\//.test(text))
    .map(({ path }) => path);
  expect(offences).toEqual([]);
});
