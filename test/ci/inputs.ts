/**
 * Hashes what can change the result of a slow test file: the test modules that it imports or names,
 * the manual if one of those mentions it, and every other file of the checkout. In doubt, a file
 * counts for every test. Debian's packages and the kernel do not count.
 */
import { createHash } from "node:crypto";
import { lstatSync, readFileSync, readlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { listFiles } from "./files.ts";

/** Each file's mode and contents, by its path. */
export type Checkout = ReadonlyMap<string, string>;

export interface Inputs {
  /** For `npm test`, whose checks read every file. */
  readonly all: string;
  of(testFile: string): string;
}

const TEST_MODULE = /^test\/.*\.ts$/;
const MANUAL = /^(?:README|docs\/.*)\.md$/;
const MENTIONS_MANUAL = /\.md\b|\bdocs[/"]|"ls-files"/;
const UNUSED_BY_SLOW_TESTS = /^test\/(?:(?:\w+\/)?README\.md|ci\/durations\.json)$/;
/** A module that neither a test nor a command uses may be started by a computed path. */
const ENTRY_POINT = /^test\/.*(?:\.test|\.types|\/main)\.ts$/;
const CONFIGURATION = ["test/vitest.config.ts", "test/ci/runtimes.ts"];
const COMMENT_OR_TYPE_IMPORT = /^\s*(?:\/\/ .*|\/\*\* .*\*\/$|\* .*|import type [^;]*;)/gm;

export function readCheckout(): Checkout {
  const checkout = new Map<string, string>();
  for (const path of listFiles()) {
    const stats = lstatSync(path, { throwIfNoEntry: false });
    if (stats === undefined || stats.isDirectory()) continue;
    const contents = stats.isSymbolicLink() ? readlinkSync(path) : readFileSync(path, "latin1");
    checkout.set(path, `${stats.mode & 0o100}\n${contents}`);
  }
  return checkout;
}

export function hashOf(...parts: readonly string[]): string {
  const hash = createHash("sha256");
  for (const part of parts) hash.update(`${part.length}:`).update(part);
  return hash.digest("hex");
}

export function inputsOf(checkout: Checkout): Inputs {
  const paths = [...checkout.keys()];
  const hashes = new Map([...checkout].map(([path, text]) => [path, hashOf(path, text)]));
  const hashFiles = (files: Iterable<string>): string =>
    hashOf(...[...files].sort().map((path) => hashes.get(path) ?? ""));
  const codeOf = (path: string): string =>
    (checkout.get(path) ?? "").replace(COMMENT_OR_TYPE_IMPORT, "");

  const modules = paths.filter((path) => TEST_MODULE.test(path));
  const scripts = paths.filter((path) => /^test\/.*\.(?:ts|mjs|sh|py)$/.test(path));
  const used = new Map(scripts.map((path) => [path, modulesUsed(path, codeOf(path), modules)]));
  const withUsedModules = (roots: readonly string[]): Set<string> => {
    const found = new Set(roots);
    // The iteration also visits what it adds.
    for (const path of found) for (const module of used.get(path) ?? []) found.add(module);
    return found;
  };

  const owned = withUsedModules(modules.filter((path) => ENTRY_POINT.test(path)));
  const isShared = (path: string): boolean =>
    !owned.has(path) && !MANUAL.test(path) && !UNUSED_BY_SLOW_TESTS.test(path);
  const shared = hashFiles(withUsedModules([...CONFIGURATION, ...paths.filter(isShared)]));
  const manual = hashFiles(paths.filter((path) => MANUAL.test(path)));
  const readers = modules.filter((path) => MENTIONS_MANUAL.test(codeOf(path)));
  return {
    all: hashFiles(paths),
    of(testFile) {
      const own = withUsedModules([testFile]);
      return hashOf(shared, hashFiles(own), readers.some((path) => own.has(path)) ? manual : "");
    },
  };
}

/** Those of `modules` that the code at `path` imports, or may bundle or start by their name. */
function modulesUsed(path: string, code: string, modules: readonly string[]): string[] {
  const matches = (pattern: RegExp): string[] =>
    [...code.matchAll(pattern)].map(([, it = ""]) => it);
  const named = (name: string): string[] => {
    const beside = join(dirname(path), name);
    if (name.startsWith(".") && (!beside.startsWith("test/") || modules.includes(beside)))
      return TEST_MODULE.test(beside) ? [beside] : [];
    // Lists name test files, but only vitest runs them.
    if (name.endsWith(".test.ts")) return [];
    // Scripts count for every test, and `run.mjs` would otherwise add every command.
    if (!TEST_MODULE.test(path))
      return modules.filter((it) => it === beside || `/${name}`.endsWith(`/${it}`));
    const ending = name.replace(/^[./]*/, "/");
    return modules.filter((module) => `/${module}`.endsWith(ending));
  };
  // As in `import.meta.glob("./clients/*.ts")`, or an import whose file name is computed.
  const folders = matches(/["`](\.[\w./-]*\/)(?:\*|\$\{)/g).map((it) => join(dirname(path), it));
  // `run.mjs` takes the folder of a `main.ts`.
  const commands = code.includes("run.mjs") ? matches(/(?:"|run\.mjs )([\w/-]+)/g) : [];
  return [
    ...matches(/(?<![\w./-])([\w./-]+\.ts)\b/g).flatMap(named),
    ...folders.flatMap((folder) => modules.filter((module) => module.startsWith(folder))),
    ...commands.map((folder) => `test/${folder}/main.ts`).filter((it) => modules.includes(it)),
  ];
}
