/**
 * What a container made of layers would find at a path, read without mounting anything. Links lead
 * where they would lead inside the image, never out of it. The layers are nobody's to change, so
 * what was found stays true.
 */
import {
  chmodSync,
  chownSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  type Stats,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { ImageLayer } from "../containerizer.ts";
import { errnoOf } from "../host/files.ts";

export interface FoundInImage {
  readonly kind: "FOLDER" | "FILE" | "OTHER";
  /** Of the uppermost layer that has it, on the machine. */
  readonly path: string;
  readonly stat: Stats;
}

export interface ResolvedPath {
  /** Without links; of what is missing as it was asked for. */
  readonly names: readonly string[];
  /** Undefined: there is no such thing. */
  readonly found: FoundInImage | undefined;
}

/** A folder as one layer has it. */
interface Part {
  readonly layer: ImageLayer;
  /** From the layer's top. */
  readonly names: readonly string[];
}

type Entry =
  | { readonly kind: "FOLDER"; readonly parts: readonly Part[]; readonly found: FoundInImage }
  | { readonly kind: "LINK"; readonly target: string }
  | { readonly kind: "FILE" | "OTHER"; readonly found: FoundInImage };

const LINKS_MAX = 40;

export class LayeredTree {
  readonly #layers: readonly ImageLayer[];

  /** The uppermost first. */
  constructor(layers: readonly ImageLayer[]) {
    this.#layers = layers;
  }

  /** `path`: begins at the image's root, whether with a slash or not. The error is a clause. */
  resolve(path: string): ResolvedPath | { readonly why: string } {
    const rest = path.split("/").filter(Boolean);
    const way: { readonly name: string; readonly entry: Entry | undefined }[] = [];
    for (let links = 0; rest.length > 0; ) {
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
        if (++links > LINKS_MAX) return { why: "it has too many links on its way" };
        if (entry.target.startsWith("/")) way.length = 0;
        rest.unshift(...entry.target.split("/").filter(Boolean));
        continue;
      }
      const isFile = last?.entry !== undefined && last.entry.kind !== "FOLDER";
      if (isFile) return { why: `'${nameOf(way)}' is no folder in the image` };
      way.push({ name, entry });
    }
    const entry = way.length === 0 ? this.#root() : way.at(-1)?.entry;
    const found = entry === undefined || entry.kind === "LINK" ? undefined : entry.found;
    return { names: way.map(({ name }) => name), found };
  }

  /** Text of a file of at most so many bytes; undefined: there is none. */
  read(path: string, bytesMax: number): string | undefined {
    const resolved = this.resolve(path);
    if ("why" in resolved || resolved.found?.kind !== "FILE") return undefined;
    if (resolved.found.stat.size > bytesMax) return undefined;
    return readFileSync(resolved.found.path, "utf8");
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

function nameOf(way: readonly { readonly name: string }[]): string {
  return `/${way.map(({ name }) => name).join("/")}`;
}

function partsOf(entry: Entry | undefined): readonly Part[] | undefined {
  return entry?.kind === "FOLDER" ? entry.parts : undefined;
}

/** As overlayfs merges them: the uppermost counts, and folders add up until one hides the rest. */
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
      // What is below a folder and is none is hidden by it, with all that is further below.
      return parts.length === 0 ? fileEntry(path, stat) : folderEntry(parts, uppermost);
    }
    const ownName = inLayer.join("/");
    if (!isHidden) parts.push({ layer, names: inLayer });
    // Owner and mode are the uppermost layer's that says something of them.
    if (uppermost === undefined || isImplied) uppermost = { kind: "FOLDER", path, stat };
    isImplied = layer.implied.includes(ownName);
    isHidden ||= layer.opaque.includes(ownName);
    if (isHidden && !isImplied) break;
  }
  return folderEntry(parts, uppermost);
}

function folderEntry(parts: readonly Part[], found: FoundInImage | undefined): Entry | undefined {
  return found === undefined ? undefined : { kind: "FOLDER", parts, found };
}

function fileEntry(path: string, stat: Stats): Entry | undefined {
  if (stat.isSymbolicLink()) return { kind: "LINK", target: readlinkSync(path) };
  // A device 0:0 says that there is nothing.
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

// Where something can be mounted in a container's file system. Every folder on the way to it is
// made in the container's own layer, the uppermost one, before anything is mounted: there it is a
// folder for sure, and no link of the image's leads mount(8) anywhere else.

/**
 * Makes what is missing at `path`, or hides what is there until something is mounted. `mode`: of a
 * folder that the image does not have. The value is the path without links, absolute; the error a
 * clause.
 */
export function makeMountPoint(
  { tree, upper }: { readonly tree: LayeredTree; readonly upper: string },
  path: string,
  { kind, mode = 0o755 }: { readonly kind: "FOLDER" | "FILE"; readonly mode?: number },
): Result<string, string> {
  const resolved = tree.resolve(path);
  if ("why" in resolved) return err(resolved.why);
  const { names, found } = resolved;
  if (names.length === 0) return err("it is the container's root");
  if (found !== undefined && found.kind !== kind) {
    return err(`'${path}' in the image is ${kind === "FILE" ? "no file" : "no folder"}`);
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
      // A folder of the upper layer hides the mode and owner of those below.
      if (stat !== undefined) chownSync(at, stat.uid, stat.gid);
      chmodSync(at, stat === undefined ? (isLast ? mode : 0o755) : stat.mode & 0o7777);
    }
    return ok(`/${names.join("/")}`);
  } catch (cause) {
    return err(`it cannot be made in the container: ${errnoOf(cause)}`);
  }
}

/**
 * Folders that a layer has for what is in them have the owner and mode of those below, where
 * overlayfs would show the layer's own. The error is a clause.
 */
export function makeImplied(
  place: { readonly tree: LayeredTree; readonly upper: string },
  layers: readonly ImageLayer[],
): Result<void, string> {
  for (const name of new Set(layers.flatMap(({ implied }) => implied))) {
    const resolved = place.tree.resolve(name);
    // A layer further up may have a link there, or nothing.
    if ("why" in resolved || resolved.names.join("/") !== name) continue;
    const { found } = resolved;
    const shown = layers
      .map(({ path }) => lstatSync(join(path, name), { throwIfNoEntry: false }))
      .find((stat) => stat !== undefined);
    if (found?.kind !== "FOLDER" || shown === undefined || isAlike(found.stat, shown)) continue;
    const made = makeMountPoint(place, name, { kind: "FOLDER" });
    if (!made.ok) return made;
  }
  return ok(undefined);
}

function isAlike(one: Stats, other: Stats): boolean {
  return one.uid === other.uid && one.gid === other.gid && one.mode === other.mode;
}
