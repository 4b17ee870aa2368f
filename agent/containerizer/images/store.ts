/**
 * The image store. Every entry is either complete or absent.
 *
 *   <store>/l/<short>/             a layer's files in overlayfs format, shared by containers
 *   <store>/l/<short>.json         its metadata; the layer exists only if this does
 *   <store>/images/<hash>.json     an image: name, configuration, layers
 *   <store>/containers/<id>/       a container's root file system: `root`, `upper`, `work`
 *   <store>/tmp/                   entries being created or deleted
 *
 * 1. A layer is immutable and named by its uncompressed digest. `short` truncates that, because all
 *    layer paths of a mount must fit in one page.
 * 2. Metadata is written, synced and renamed after its data is on disk. A crash leaves only data
 *    without metadata, which the next start removes.
 * 3. Nothing is deleted while a container, an image or a running pull uses it.
 */
import { createHash, randomUUID } from "node:crypto";
import { existsSync, readdirSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { mkdir, open, readdir, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { errnoOf, makeDirectory, readIfExists, withFile } from "../../system/files.ts";
import type { ImageLayer } from "../containerizer.ts";
import { type Json, objectOf, parseJson, strings, text } from "../docker/json.ts";
import type { ImageConfig } from "./manifest.ts";

export interface StoredImage {
  /** As tasks name it. */
  readonly name: string;
  /** Set for an image that the cluster stores. Other roles must not get it from here. */
  readonly role?: string;
  /** The manifest's digest. */
  readonly digest: string;
  /** Of the index that its name stood for at the last pull. */
  readonly indexDigest?: string;
  readonly config: ImageConfig;
}

export interface StoredLayer extends ImageLayer {
  readonly diffId: string;
  /** Total size of its files. */
  readonly bytes: number;
}

/** 96 bits: finding another layer with the same prefix is infeasible. */
const SHORT_BYTES = 12;

export class ImageStore {
  readonly directory: string;
  /** Reference counts of the layers that pulls are using. */
  readonly #pinned = new Map<string, number>();

  /** Creates `directory`, which must be absolute. Throws file system errors. */
  constructor(directory: string) {
    for (const name of ["l", "images", "containers", "tmp"]) {
      makeDirectory(join(directory, name), 0o700);
    }
    // runc rejects a root behind a symlink, and an absolute link would leave /proc/<pid>/root.
    this.directory = realpathSync(directory);
  }

  /** Throws if another work directory owns the store: we would delete that agent's layers. */
  claim(owner: string): void {
    const path = join(this.directory, "owner");
    const other = existsSync(path) ? readFileSync(path, "utf8") : "";
    if (other !== "" && other !== owner && existsSync(other)) {
      throw new Error(`the directory is in use by another agent, whose --work-dir is ${other}`);
    }
    writeFileSync(path, owner, { mode: 0o600 });
  }

  get temporaryDirectory(): string {
    return join(this.directory, "tmp");
  }

  image(name: string, role?: string): StoredImage | undefined {
    return this.#readImage(join(this.directory, "images", imageFile({ name, role })));
  }

  images(): readonly StoredImage[] {
    const folder = join(this.directory, "images");
    return readdirSync(folder).flatMap((name) => this.#readImage(join(folder, name)) ?? []);
  }

  async writeImage(image: StoredImage): Promise<void> {
    const path = join(this.directory, "images", imageFile(image));
    await this.#writeWhole(path, JSON.stringify(image));
  }

  /**
   * Top layer first; undefined if any is missing. A repeated layer appears only at its highest
   * position: lower copies change nothing, and overlayfs rejects duplicates.
   */
  layersOf({ config }: { config: Pick<ImageConfig, "diffIds"> }): StoredLayer[] | undefined {
    const layers = [...new Set(config.diffIds.toReversed())].map((diffId) => this.layer(diffId));
    const found = layers.flatMap((layer) => (layer === undefined ? [] : [layer]));
    if (found.length < layers.length) return undefined;
    // overlayfs ignores an opaque root, so drop the layers below one.
    const lowest = found.findIndex(({ opaque }) => opaque.includes(""));
    return lowest < 0 ? found : found.slice(0, lowest + 1);
  }

  layer(diffId: string): StoredLayer | undefined {
    const path = this.#layerPath(diffId);
    const stored = readJson(`${path}.json`);
    if (stored?.diffId !== diffId || typeof stored.bytes !== "number") return undefined;
    const { bytes, opaque, implied } = stored;
    if (!Array.isArray(opaque)) return undefined;
    // Earlier releases did not record `implied`.
    return { path, diffId, bytes, opaque: strings(opaque), implied: strings(implied) };
  }

  /** `from`: a synced directory on the store's file system. */
  async addLayer(from: string, layer: Omit<StoredLayer, "path">): Promise<void> {
    const path = this.#layerPath(layer.diffId);
    if (this.layer(layer.diffId) !== undefined) return;
    // Remove any leftover from a crash.
    await this.discard(path);
    await rename(from, path);
    await this.#writeWhole(`${path}.json`, JSON.stringify(layer));
  }

  async temporaryFolder(): Promise<string> {
    const path = join(this.directory, "tmp", randomUUID());
    await mkdir(path, { mode: 0o700 });
    return path;
  }

  /** Moves the path aside at once, and deletes it in the background. */
  async discard(path: string): Promise<void> {
    const gone = join(this.directory, "tmp", randomUUID());
    try {
      await rename(path, gone);
    } catch (cause) {
      if (errnoOf(cause) === "ENOENT") return;
      throw cause;
    }
    // If this fails, the next start removes it.
    void rm(gone, { recursive: true, force: true }).catch(() => {});
  }

  /** The layers are not pruned until `unpin`. */
  pin(diffIds: readonly string[]): void {
    for (const id of diffIds) this.#pinned.set(id, (this.#pinned.get(id) ?? 0) + 1);
  }

  unpin(diffIds: readonly string[]): void {
    for (const id of diffIds) {
      const left = (this.#pinned.get(id) ?? 1) - 1;
      if (left === 0) this.#pinned.delete(id);
      else this.#pinned.set(id, left);
    }
  }

  /** Deletes the images not kept and the layers left unused. Chooses them all before any await. */
  async prune(kept: {
    readonly images: (image: StoredImage) => boolean;
    readonly layers: ReadonlySet<string>;
  }): Promise<Pruned> {
    const all = this.images();
    const gone = all.filter((image) => !kept.images(image));
    const used = new Set([...kept.layers, ...this.#pinned.keys()]);
    for (const image of all.filter((each) => !gone.includes(each))) {
      for (const diffId of image.config.diffIds) used.add(diffId);
    }
    const files = gone.map((image) => join(this.directory, "images", imageFile(image)));
    const unused = this.#layers().filter(({ diffId }) => !used.has(diffId));
    // Metadata first: without it, the data counts as absent.
    await Promise.all(files.map((path) => this.discard(path)));
    await Promise.all(unused.map(({ path }) => this.discard(`${path}.json`)));
    await Promise.all(unused.map(({ path }) => this.discard(path)));
    const bytes = unused.reduce((sum, layer) => sum + layer.bytes, 0);
    return { images: gone.map(({ name }) => name), bytes };
  }

  /** Deletes what an earlier process left behind. */
  async sweep(): Promise<void> {
    const temporary = join(this.directory, "tmp");
    for (const name of await readdir(temporary)) {
      await rm(join(temporary, name), { recursive: true, force: true });
    }
    const names = new Set(await readdir(join(this.directory, "l")));
    for (const name of names) {
      const isDescribed = name.endsWith(".json")
        ? names.has(name.slice(0, -".json".length))
        : names.has(`${name}.json`);
      if (!isDescribed) await this.discard(join(this.directory, "l", name));
    }
  }

  containerFolder(id: string): string {
    return join(this.directory, "containers", id);
  }

  containers(): readonly string[] {
    return readdirSync(join(this.directory, "containers"));
  }

  #layers(): readonly StoredLayer[] {
    const folder = join(this.directory, "l");
    return readdirSync(folder).flatMap((name) => {
      if (!name.endsWith(".json")) return [];
      const diffId = text(readJson(join(folder, name))?.diffId);
      return diffId === undefined ? [] : (this.layer(diffId) ?? []);
    });
  }

  #layerPath(diffId: string): string {
    const digest = Buffer.from(diffId.slice("sha256:".length), "hex");
    return join(this.directory, "l", digest.subarray(0, SHORT_BYTES).toString("base64url"));
  }

  #readImage(path: string): StoredImage | undefined {
    const json = readJson(path);
    const [name, digest] = [text(json?.name), text(json?.digest)];
    if (json === undefined || name === undefined || digest === undefined) return undefined;
    // Only `writeImage` writes these files, and a torn one would not parse.
    const config = objectOf(json.config) as unknown as ImageConfig;
    return { name, role: text(json.role), digest, indexDigest: text(json.indexDigest), config };
  }

  async #writeWhole(path: string, content: string): Promise<void> {
    const fresh = join(this.directory, "tmp", randomUUID());
    await withFile(open(fresh, "wx", 0o600), async (file) => {
      await file.writeFile(content);
      await file.sync();
    });
    await rename(fresh, path);
    await withFile(open(join(path, ".."), "r"), (folder) => folder.sync());
  }
}

/** Hashes the name, which has slashes and may be too long for a file name. */
function imageFile({ name, role }: Pick<StoredImage, "name" | "role">): string {
  const key = role === undefined ? name : `${name} ${role}`;
  return `${createHash("sha256").update(key).digest("hex").slice(0, 32)}.json`;
}

function readJson(path: string): Json | undefined {
  return parseJson(readIfExists(path) ?? "");
}

/** The images and bytes that a prune deleted. */
export interface Pruned {
  readonly images: readonly string[];
  readonly bytes: number;
}
