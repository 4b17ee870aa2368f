/**
 * Resolves paths in an image's merged layers without mounting them. Symlinks resolve inside the
 * image, never out of it. Layers are immutable, so the results stay valid.
 */
import {
  chmodSync,
  chownSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  type Stats,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf } from "../../system/files.ts";
import type { ImageLayer } from "../containerizer.ts";

export interface FoundInImage {
  readonly kind: "FOLDER" | "FILE" | "OTHER";
  /** The host path in the topmost layer that has it. */
  readonly path: string;
  readonly stat: Stats;
}

export interface ResolvedPath {
  /** The components, with symlinks resolved. Missing ones are kept as given. */
  readonly names: readonly string[];
  readonly found: FoundInImage | undefined;
}

/** A directory in one layer. */
interface Part {
  readonly layer: ImageLayer;
  /** Relative to the layer's root. */
  readonly names: readonly string[];
}

type Entry =
  | { readonly kind: "FOLDER"; readonly parts: readonly Part[]; readonly found: FoundInImage }
  | { readonly kind: "LINK"; readonly target: string; readonly found: FoundInImage }
  | { readonly kind: "FILE" | "OTHER"; readonly found: FoundInImage };

const LINKS_MAX = 40;

export class LayeredTree {
  readonly #layers: readonly ImageLayer[];

  /** Top layer first. */
  constructor(layers: readonly ImageLayer[]) {
    this.#layers = layers;
  }

  /**
   * `path` starts at the image's root, with or without a slash. `why` is a clause. Each component,
   * also of a symlink's target, takes one step from `budget`.
   */
  resolve(path: string, budget = { steps: Infinity }): ResolvedPath | { readonly why: string } {
    const rest = path.split("/").filter(Boolean);
    const way: { readonly name: string; readonly entry: Entry | undefined }[] = [];
    for (let links = 0; rest.length > 0;) {
      if (--budget.steps < 0) return { why: "the path is too long" };
      const name = rest.shift() ?? "";
      if (name === ".") continue;
      if (name === "..") {
        way.pop();
        continue;
      }
      const last = way.at(-1);
      const parts = last === undefined ? this.#top() : partsOf(last.entry);
      const entry = parts === undefined ? undefined : entryIn(parts, name);
      if (entry?.kind === "LINK") {
        if (++links > LINKS_MAX) return { why: "the path has too many levels of symlinks" };
        if (entry.target.startsWith("/")) way.length = 0;
        rest.unshift(...entry.target.split("/").filter(Boolean));
        continue;
      }
      const isFile = last?.entry !== undefined && last.entry.kind !== "FOLDER";
      if (isFile) return { why: `'${nameOf(way)}' is not a directory in the image` };
      way.push({ name, entry });
    }
    const entry = way.length === 0 ? this.#root() : way.at(-1)?.entry;
    const found = entry === undefined || entry.kind === "LINK" ? undefined : entry.found;
    return { names: way.map(({ name }) => name), found };
  }

  /** Undefined if the file is missing or too large. */
  read(path: string, bytesMax: number): string | undefined {
    const resolved = this.resolve(path);
    if ("why" in resolved || resolved.found?.kind !== "FILE") return undefined;
    if (resolved.found.stat.size > bytesMax) return undefined;
    return readFileSync(resolved.found.path, "utf8");
  }

  /** What is below a resolved directory, by relative path, parents first. Follows no symlink. */
  walk({ names }: ResolvedPath): Iterable<readonly [string, FoundInImage]> {
    return entriesBelow(
      names.reduce((at, name) => partsOf(entryIn(at, name)) ?? [], this.#top()),
      "",
    );
  }

  #top(): readonly Part[] {
    return this.#layers.map((layer) => ({ layer, names: [] }));
  }

  #root(): Entry | undefined {
    const layer = this.#layers[0];
    if (layer === undefined) return undefined;
    const found: FoundInImage = { kind: "FOLDER", path: layer.path, stat: lstatSync(layer.path) };
    return { kind: "FOLDER", parts: this.#top(), found };
  }
}

function* entriesBelow(
  folder: readonly Part[],
  at: string,
): Iterable<readonly [string, FoundInImage]> {
  for (const name of new Set(
    folder.flatMap((it) => readdirSync(join(it.layer.path, ...it.names))),
  )) {
    const entry = entryIn(folder, name);
    if (entry !== undefined) yield [join(at, name), entry.found];
    yield* entriesBelow(partsOf(entry) ?? [], join(at, name));
  }
}

function nameOf(way: readonly { readonly name: string }[]): string {
  return `/${way.map(({ name }) => name).join("/")}`;
}

function partsOf(entry: Entry | undefined): readonly Part[] | undefined {
  return entry?.kind === "FOLDER" ? entry.parts : undefined;
}

/** Merges like overlayfs: the top entry wins, and directories combine down to an opaque one. */
function entryIn(folder: readonly Part[], name: string): Entry | undefined {
  const parts: Part[] = [];
  let uppermost: FoundInImage | undefined;
  let isImplied = false;
  let isHidden = false;
  for (const { layer, names } of folder) {
    const inLayer = [...names, name];
    const path = join(layer.path, ...inLayer);
    const stat = lstatIfThere(path);
    if (stat === undefined) continue;
    if (!stat.isDirectory()) {
      // A directory hides a non-directory in a lower layer, and every layer below that.
      return parts.length === 0 ? fileEntry(path, stat) : folderEntry(parts, uppermost);
    }
    const ownName = inLayer.join("/");
    if (!isHidden) parts.push({ layer, names: inLayer });
    // Owner and mode come from the topmost layer in which the directory is not implied.
    if (uppermost === undefined || isImplied) {
      uppermost = { kind: "FOLDER", path, stat };
      isImplied = layer.implied.includes(ownName);
    }
    isHidden ||= layer.opaque.includes(ownName);
    if (isHidden && !isImplied) break;
  }
  return folderEntry(parts, uppermost);
}

function folderEntry(parts: readonly Part[], found: FoundInImage | undefined): Entry | undefined {
  return found === undefined ? undefined : { kind: "FOLDER", parts, found };
}

function fileEntry(path: string, stat: Stats): Entry | undefined {
  if (stat.isSymbolicLink())
    return { kind: "LINK", target: readlinkSync(path), found: { kind: "OTHER", path, stat } };
  // A whiteout.
  if (stat.isCharacterDevice() && stat.rdev === 0) return undefined;
  const kind = stat.isFile() ? "FILE" : "OTHER";
  return { kind, found: { kind, path, stat } };
}

function lstatIfThere(path: string): Stats | undefined {
  try {
    return lstatSync(path);
  } catch (cause) {
    const errno = errnoOf(cause);
    if (errno === "ENOENT" || errno === "ENOTDIR" || errno === "ENAMETOOLONG") return undefined;
    throw cause;
  }
}

// Mount points are created with all their parents in the container's top layer, before anything is
// mounted. They are real directories there, so no symlink in the image can redirect mount(8).

/**
 * Creates `path` in the top layer, and returns it absolute and with symlinks resolved. `mode` is
 * for a directory that the image lacks. The error is a clause.
 */
export function makeMountPoint(
  { tree, upper }: { readonly tree: LayeredTree; readonly upper: string },
  path: string,
  { kind, mode = 0o755 }: { readonly kind: "FOLDER" | "FILE"; readonly mode?: number },
): Result<string, string> {
  const resolved = tree.resolve(path);
  if ("why" in resolved) return err(resolved.why);
  const { names, found } = resolved;
  if (names.length === 0) return err("the path is the container's root directory");
  if (found !== undefined && found.kind !== kind) {
    return err(`'${path}' in the image is ${kind === "FILE" ? "not a file" : "not a directory"}`);
  }
  try {
    for (let length = 1; length <= names.length; length++) {
      const isLast = length === names.length;
      const way = names.slice(0, length);
      const at = join(upper, ...way);
      if (lstatSync(at, { throwIfNoEntry: false })?.isDirectory() === true) continue;
      if (isLast && kind === "FILE") {
        writeFileSync(at, "", { mode: 0o644 });
        continue;
      }
      mkdirSync(at);
      const same = tree.resolve(way.join("/"));
      const stat = "why" in same ? undefined : same.found?.stat;
      // Copy owner and mode, since the top layer's hide those below.
      if (stat !== undefined) chownSync(at, stat.uid, stat.gid);
      chmodSync(at, stat === undefined ? (isLast ? mode : 0o755) : stat.mode & 0o7777);
    }
    return ok(`/${names.join("/")}`);
  } catch (cause) {
    return err(`the path cannot be created in the container: ${errnoOf(cause)}`);
  }
}

/** Gives implied directories the lower layers' owner and mode, which overlayfs would hide. */
export function makeImplied(
  place: { readonly tree: LayeredTree; readonly upper: string },
  layers: readonly ImageLayer[],
): Result<void, string> {
  for (const name of new Set(layers.flatMap(({ implied }) => implied))) {
    const resolved = place.tree.resolve(name);
    // A higher layer may have deleted it or replaced it with a symlink.
    if ("why" in resolved || resolved.names.join("/") !== name) continue;
    const { found } = resolved;
    if (found?.kind !== "FOLDER") continue;
    // Below the topmost layer that has it, the path may lead through a file or a symlink.
    const top = layers.find(({ path }) => lstatIfThere(join(path, name)));
    const shown = top && lstatIfThere(join(top.path, name));
    if (shown === undefined || isAlike(found.stat, shown)) continue;
    const made = makeMountPoint(place, name, { kind: "FOLDER" });
    if (!made.ok) return made;
  }
  return ok(undefined);
}

function isAlike(one: Stats, other: Stats): boolean {
  return one.uid === other.uid && one.gid === other.gid && one.mode === other.mode;
}
