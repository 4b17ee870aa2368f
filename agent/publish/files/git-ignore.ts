/**
 * Which paths git ignores. It reads git's files instead of running git, which may be missing, and
 * which runs programs that a repository's configuration names. File errors are thrown.
 */

import { existsSync, lstatSync, readFileSync, statSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, join, relative, resolve, sep } from "node:path";
import { isWithin } from "../../../worker/std/paths.ts";
import { type IgnoreRule, matchesRules, parseRules, type RuleScope } from "./ignore-rules.ts";

/** What holds for the entries of one folder. Its paths have one character per byte. */
export interface Ignoring extends RuleScope {
  readonly rules: readonly IgnoreRule[];
  /** The paths in git's index and their folders. Git never ignores those. */
  readonly tracked: ReadonlySet<string>;
  /** The tracked paths that a checkout may lack: submodules, and what a sparse one leaves out. */
  readonly optional: readonly string[];
  /** The folder is ignored, so only its tracked entries count. */
  readonly isIgnored: boolean;
}

/**
 * For a folder that the user has named. Outside a repository, `project` stands for the root if it
 * contains the folder. Both are real paths.
 */
export function ignoringAt(folder: string, project: string): Ignoring {
  const root = repositoryOf(folder) ?? (isWithin(folder, project, sep) ? project : folder);
  let [at, ignoring] = [root, ignoringAtRoot(root)];
  for (const name of relative(root, folder).split(sep).filter(Boolean)) {
    at = join(at, name);
    ignoring = ignoringBelow(ignoring, at, name);
  }
  // The user wants this folder, such as a build's output, whatever its parents say.
  return ignoring.isIgnored ? withOwnRules({ ...ignoring, ...NO_RULES }, folder) : ignoring;
}

const SUBMODULE_MODE = 0o160000;
const NO_RULES = { rules: [], isIgnored: false } as const;

/** For the subfolder `name`, which is at `folder`. */
export function ignoringBelow(above: Ignoring, folder: string, name: string): Ignoring {
  if (existsSync(join(folder, ".git"))) return ignoringAtRoot(folder);
  const path = above.prefix + bytesOf(name);
  const isIgnored = above.isIgnored || matchesRules(above.rules, { path, isFolder: true });
  return withOwnRules({ ...above, prefix: `${path}/`, isIgnored }, folder);
}

export function ignores(
  { prefix, rules, tracked, isIgnored }: Ignoring,
  { name, isFolder }: { readonly name: string; readonly isFolder: boolean },
): boolean {
  if (name === ".git") return true;
  const path = prefix + bytesOf(name);
  return !tracked.has(path) && (isIgnored || matchesRules(rules, { path, isFolder }));
}

export function tracks({ prefix, tracked }: Ignoring, name: string): boolean {
  return tracked.has(prefix + bytesOf(name));
}

/** The optional paths below the folder, such as `/lib`. */
export function optionalBelow({ prefix, optional }: Ignoring): string[] {
  const below = optional.filter((it) => it.startsWith(prefix));
  return below.map((it) => `/${Buffer.from(it.slice(prefix.length), "latin1")}`);
}

function repositoryOf(folder: string): string | undefined {
  if (existsSync(join(folder, ".git"))) return folder;
  return dirname(folder) === folder ? undefined : repositoryOf(dirname(folder));
}

function ignoringAtRoot(root: string): Ignoring {
  const dotGit = join(root, ".git");
  // In a submodule or a linked work tree, `.git` is a file that names the directory.
  const own = resolve(root, /^gitdir: (.*)/.exec(read(dotGit).toString())?.[1] ?? dotGit);
  const common = resolve(own, read(join(own, "commondir")).toString().trim());
  const user = join(process.env.XDG_CONFIG_HOME || join(homedir(), ".config"), "git");
  const config = [join(user, "config"), join(homedir(), ".gitconfig"), join(common, "config")]
    .map(read)
    .join("\n");
  const excludes = setting(config, "excludesFile")?.replace(/^~(?=\/)/, homedir);
  const ignoresCase = /^(true|yes|on|1)$/i.test(setting(config, "ignoreCase") ?? "");
  const scope = { prefix: "", ignoresCase };
  const rules = [resolve(root, excludes ?? join(user, "ignore")), join(common, "info/exclude")]
    .map((path) => read(path).toString("latin1"))
    .flatMap((text) => parseRules(text, scope));
  const hashBytes = setting(config, "objectFormat") === "sha256" ? 32 : 20;
  const entries = readIndex(join(own, "index"), hashBytes);
  const tracked = new Set<string>();
  for (const { path } of entries)
    for (let it = path; it !== "" && !tracked.has(it); it = it.replace(/\/?[^/]*$/, ""))
      tracked.add(it);
  const optional = entries.flatMap(({ path, isOptional }) => (isOptional ? path : []));
  return withOwnRules({ ...scope, rules, tracked, optional, isIgnored: false }, root);
}

function withOwnRules(ignoring: Ignoring, folder: string): Ignoring {
  const path = join(folder, ".gitignore");
  // Git does not follow a symbolic link here.
  if (!lstatSync(path, { throwIfNoEntry: false })?.isFile()) return ignoring;
  const own = parseRules(readFileSync(path, "latin1"), ignoring);
  return { ...ignoring, rules: [...ignoring.rules, ...own] };
}

/** The last value. The keys that we read each occur in only one section. */
function setting(config: string, key: string): string | undefined {
  const line = new RegExp(`^[ \\t]*${key}[ \\t]*=[ \\t]*(?:"(.*?)"|([^#;\\n]*))`, "gim");
  const [, quoted, plain] = [...config.matchAll(line)].at(-1) ?? [];
  return quoted ?? plain?.trim();
}

interface IndexEntry {
  readonly path: string;
  readonly isOptional: boolean;
}

function readIndex(path: string, hashBytes: number): readonly IndexEntry[] {
  try {
    return entriesOf(path, hashBytes);
  } catch (cause) {
    if (!(cause instanceof RangeError)) throw cause;
    throw Object.assign(new Error("the index is cut short"), { path, code: "damaged git index" });
  }
}

/** Source: gitformat-index(5), versions 2 to 4. */
function entriesOf(file: string, hashBytes: number): IndexEntry[] {
  const [index, entries]: [Buffer, IndexEntry[]] = [read(file), []];
  if (index.length < 12) return entries;
  const isCompressed = index.readUInt32BE(4) === 4;
  let [start, path] = [12, ""];
  for (let left = index.readUInt32BE(8); left > 0; left--) {
    const flagsAt = start + 40 + hashBytes;
    const isExtended = (index.readUInt16BE(flagsAt) & 0x4000) !== 0;
    const isSparse = isExtended && (index.readUInt16BE(flagsAt + 2) & 0x4000) !== 0;
    const isOptional = isSparse || index.readUInt32BE(start + 24) === SUBMODULE_MODE;
    let at = flagsAt + (isExtended ? 4 : 2);
    // Version 4 says how much to drop from the end of the previous path.
    let dropped = isCompressed ? -1 : path.length;
    for (let byte = isCompressed ? 0x80 : 0; byte & 0x80;) {
      byte = index.readUInt8(at++);
      dropped = (dropped + 1) * 0x80 + (byte & 0x7f);
    }
    const end = index.indexOf(0, at);
    if (end < 0) throw new RangeError("a path has no end");
    path = path.slice(0, path.length - dropped) + index.toString("latin1", at, end);
    entries.push({ path: path.replace(/\/$/, ""), isOptional });
    start = isCompressed ? end + 1 : start + ((end - start + 8) & ~7);
  }
  if (index.toString("latin1", start, start + 4) !== "link") return entries;
  // A split index has only the changes to a shared one. Those without a path replace its entries.
  const link = index.subarray(start + 8, start + 8 + index.readUInt32BE(start + 4));
  const shared = join(dirname(file), `sharedindex.${link.toString("hex", 0, hashBytes)}`);
  const bitmaps = link.subarray(hashBytes);
  const deleted = bitsOf(bitmaps);
  const replaced = bitsOf(bitmaps.subarray(bitmaps.length && 12 + 8 * bitmaps.readUInt32BE(4)));
  const optional = new Map([...replaced].map((at, rank) => [at, entries[rank]?.isOptional]));
  const kept = entriesOf(shared, hashBytes).flatMap((it, at) =>
    deleted.has(at) ? [] : { ...it, isOptional: optional.get(at) ?? it.isOptional },
  );
  return [...kept, ...entries.slice(replaced.size)];
}

/** The set bits of an EWAH bitmap. Source: git's Documentation/technical/bitmap-format. */
function bitsOf(bitmap: Buffer): ReadonlySet<number> {
  const bits = new Set<number>();
  const end = bitmap.length === 0 ? 0 : 8 + 8 * bitmap.readUInt32BE(4);
  for (let [at, bit, literals] = [8, 0, 0]; at < end; at += 8) {
    const word = bitmap.readBigUInt64BE(at);
    const isLiteral = literals > 0;
    const count = isLiteral ? 64 : 64 * Number((word >> 1n) & 0xffffffffn);
    for (let it = 0; it < Math.min(count, bitmap.readUInt32BE(0) - bit); it++)
      if ((isLiteral ? word >> BigInt(it) : word) & 1n) bits.add(bit + it);
    bit += count;
    literals = isLiteral ? literals - 1 : Number(word >> 33n);
  }
  return bits;
}

/** Empty unless a regular file is there. */
function read(path: string): Buffer {
  return existsSync(path) && statSync(path).isFile() ? readFileSync(path) : Buffer.alloc(0);
}

function bytesOf(name: string): string {
  return Buffer.from(name).toString("latin1");
}
