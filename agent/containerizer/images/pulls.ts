/**
 * Brings images into the store, from a registry or a directory of archives. Concurrent requests
 * share a pull, which is aborted only when all of them are cancelled.
 */

import { randomUUID } from "node:crypto";
import { type FileHandle, open, rm } from "node:fs/promises";
import { join } from "node:path";
import type { ImageName } from "../../../worker/protocol/docker/image-name.ts";
import { storedDigestOf } from "../../../worker/protocol/files/blobs.ts";
import { IMAGE_NOTES } from "../../../worker/protocol/files/task-output.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf } from "../../system/files.ts";
import { SharedJobs } from "../../system/waiting.ts";
import { findLogin, type RegistryLogin } from "../docker/credentials.ts";
import { describeDockerError } from "../docker/errors.ts";
import { importArchive } from "./archive.ts";
import { privateLayerId, readBuiltConfig } from "./built-image.ts";
import { machineFacts } from "./machine.ts";
import { chooseImage, parseConfig } from "./manifest.ts";
import type { ImageOptions } from "./options.ts";
import { platformsOf } from "./platforms.ts";
import { placeOf, Registry, type RegistryPlace } from "./registry.ts";
import type { ImageSpec, RoleBlobs } from "./spec.ts";
import type { ImageStore, StoredImage } from "./store.ts";
import { unpackLayer } from "./unpack.ts";

export interface PullRequest {
  readonly name: ImageName;
  readonly spec: ImageSpec;
  readonly sandboxDirectory: string;
  /** Cancels this request. */
  readonly signal: AbortSignal;
  /** Writes a progress line to the task's stderr. */
  readonly report: (line: string) => void;
}

type PullJob = Pick<PullRequest, "signal" | "report"> & { readonly startMs: number };
type Pulled = Result<StoredImage, string>;

/** Concurrent downloads per image. */
const LAYERS_AT_ONCE = 3;

export class Pulls {
  readonly #store: ImageStore;
  readonly #options: ImageOptions;
  readonly #pulls = new SharedJobs<Pulled>();
  /** Downloads in progress by digest, since images share layers. */
  readonly #layers = new Map<string, Promise<Result<void, string>>>();

  constructor(store: ImageStore, options: ImageOptions) {
    this.#store = store;
    this.#options = options;
  }

  /** Pins the image's layers until `ImageStore.unpin`. The error is a clause. */
  async get(request: PullRequest): Promise<Pulled> {
    const { name, spec } = request;
    const stored = spec.cached ? this.#stored(spec.name, spec.blobs?.role) : undefined;
    if (stored !== undefined) {
      this.#store.pin(stored.config.diffIds);
      return ok(stored);
    }
    const { source, dockerConfig } = this.#options;
    const { blobs } = spec;
    if (storedDigestOf(spec.name) && !blobs)
      return err("only a task with resources can use an image that the cluster stores");
    const login = blobs
      ? ok(undefined)
      : await loginFor(this.#placeOf(name), request, dockerConfig);
    if (!login.ok) return login;
    const pull = (job: PullJob): Promise<Pulled> => {
      if (blobs) return this.#pullBuilt(name, blobs, job);
      if (source.kind === "REGISTRY") return this.#pull(name, login.value, job);
      return importArchive(name, source.path, { store: this.#store, signal: job.signal });
    };
    // Share a pull only between equal credentials: others might be denied the image.
    const key = JSON.stringify([spec.name, login.value, blobs?.role]);
    const pulled = await this.#pulls.join(key, request, ({ signal }, report) =>
      pull({ signal, report, startMs: performance.now() }).catch((cause) => err(errnoOf(cause))),
    );
    if (pulled?.ok === true) this.#store.pin(pulled.value.config.diffIds);
    return pulled ?? err("the pull was canceled");
  }

  /** The stored image, if all its layers are present. */
  #stored(name: string, role?: string): StoredImage | undefined {
    const image = this.#store.image(name, role);
    return image !== undefined && this.#store.layersOf(image) !== undefined ? image : undefined;
  }

  async #pull(name: ImageName, login: RegistryLogin | undefined, job: PullJob): Promise<Pulled> {
    const { signal } = job;
    const registry = new Registry({ ...this.#options, ...this.#placeOf(name), login, signal });
    const platforms = platformsOf(machineFacts());
    const current = this.#stored(name.text) && (await registry.head(name.version));
    // A prune may have run meanwhile.
    const known = this.#stored(name.text);
    if (
      known &&
      current?.state === "FOUND" &&
      current.digest === (known.indexDigest ?? known.digest)
    )
      return ok(known);
    const chosen = await chooseImage(registry, name.version, { platforms });
    if (!chosen.ok) return chosen;
    const { digest, indexDigest, config: configAt, layers } = chosen.value;
    const stored = this.#stored(name.text);
    if (stored?.digest === digest) return await this.#add({ ...stored, indexDigest }, [], job);
    const content = await registry.config(configAt);
    if (!content.ok) return content;
    const config = parseConfig(content.value, layers.length);
    if (!config.ok) return config;
    const sources = layers.map((from, index): WantedLayer => {
      const diffId = config.value.diffIds[index] ?? "";
      return {
        id: diffId,
        diffId,
        size: from.size,
        download: (file, progress) => registry.blob(from, file, progress),
      };
    });
    return await this.#add(
      { name: name.text, digest, indexDigest, config: config.value },
      sources,
      job,
    );
  }

  async #pullBuilt(name: ImageName, blobs: RoleBlobs, job: PullJob): Promise<Pulled> {
    const [{ role }, { signal }, platforms] = [blobs, job, platformsOf(machineFacts())];
    const read = await readBuiltConfig(blobs, name.version, { platforms, signal });
    if (!read.ok) return read;
    const sources = read.value.diffIds.map(
      (diffId): WantedLayer => ({
        id: privateLayerId(role, diffId),
        diffId,
        download: (file, progress) =>
          blobs.download(
            diffId,
            (part) => file.appendFile(part).then(() => progress(part.length)),
            signal,
          ),
      }),
    );
    const config = { ...read.value, diffIds: sources.map(({ id }) => id) };
    return await this.#add({ name: name.text, role, digest: name.version, config }, sources, job);
  }

  async #add(
    image: StoredImage,
    layers: readonly WantedLayer[],
    { signal, report, startMs }: PullJob,
  ): Promise<Pulled> {
    const { diffIds } = image.config;
    // Keep the stored layers from being pruned while the rest download.
    this.#store.pin(diffIds);
    try {
      // An image may list a layer more than once.
      const wanted = layers.filter(
        ({ id }, index) => diffIds.indexOf(id) === index && this.#store.layer(id) === undefined,
      );
      const sizes = wanted.map(({ size = 0 }) => size);
      const progress = new Progress(image.name, sizes, report);
      const fetched = await this.#fetchAll(wanted, { progress, signal });
      if (!fetched.ok) return fetched;
      await this.#store.writeImage(image);
      progress.end();
      if (wanted.length > 0) this.#options.pulled?.(performance.now() - startMs);
      return ok(image);
    } finally {
      this.#store.unpin(diffIds);
    }
  }

  #placeOf(name: ImageName): RegistryPlace {
    const { source } = this.#options;
    return placeOf(name, source.kind === "REGISTRY" ? source.url : undefined);
  }

  async #fetchAll(
    wanted: readonly WantedLayer[],
    fetch: LayerFetch,
  ): Promise<Result<void, string>> {
    const waiting = [...wanted];
    let failed: Result<void, string> | undefined;
    const worker = async (): Promise<void> => {
      for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
        const fetched = await this.#fetchOnce(next, fetch);
        if (fetched.ok) continue;
        failed ??= fetched;
        waiting.length = 0;
      }
    };
    await Promise.all(Array.from({ length: LAYERS_AT_ONCE }, worker));
    return failed ?? ok(undefined);
  }

  /** Waits for another image's download of the same layer, and takes over if that fails. */
  async #fetchOnce(layer: WantedLayer, fetch: LayerFetch): Promise<Result<void, string>> {
    for (;;) {
      const other = this.#layers.get(layer.id);
      if (other === undefined) break;
      if ((await other).ok) return ok(undefined);
    }
    const done = this.#fetchLayer(layer, fetch).finally(() => this.#layers.delete(layer.id));
    this.#layers.set(layer.id, done);
    return await done;
  }

  async #fetchLayer(
    { id, diffId, download }: WantedLayer,
    { progress, signal }: LayerFetch,
  ): Promise<Result<void, string>> {
    if (signal.aborted) return err("the pull was canceled");
    if (this.#store.layer(id) !== undefined) return ok(undefined);
    const path = join(this.#store.directory, "tmp", randomUUID());
    const file = await open(path, "wx", 0o600);
    try {
      const fetched = await download(file, (bytes) => progress.add(bytes));
      if (!fetched.ok) return fetched;
      const unpacked = await unpackLayer(path, diffId, { store: this.#store, signal }, id);
      if (unpacked.ok) progress.layerDone();
      return unpacked;
    } finally {
      await file.close();
      await rm(path, { force: true });
    }
  }
}

interface WantedLayer {
  /** Its name in the store. */
  readonly id: string;
  readonly diffId: string;
  readonly size?: number;
  download(file: FileHandle, progress: (bytes: number) => void): Promise<Result<void, string>>;
}

interface LayerFetch {
  readonly progress: Progress;
  readonly signal: AbortSignal;
}

/** Prefers the task's credentials to the operator's `config`. The error is a clause. */
async function loginFor(
  { registry }: RegistryPlace,
  { spec, sandboxDirectory }: PullRequest,
  config: string | undefined,
): Promise<Result<RegistryLogin | undefined, string>> {
  const login = await findLogin(registry, { config, own: spec.credentials, sandboxDirectory });
  return login.ok ? login : err(describeDockerError(login.error));
}

/** Interval between progress lines. */
const EVERY_MS = 5_000;
const MEGABYTE = 1_000_000;

/** Reports a download's progress to the waiting tasks. */
class Progress {
  readonly #image: string;
  readonly #total: number;
  readonly #layers: number;
  readonly #report: (line: string) => void;
  readonly #startMs = performance.now();
  #reportedMs = performance.now();
  #bytes = 0;
  #done = 0;

  /** `sizes`: bytes of each layer to download, or 0 if unknown. */
  constructor(image: string, sizes: readonly number[], report: (line: string) => void) {
    this.#image = image;
    this.#total = sizes.reduce((sum, size) => sum + size, 0);
    this.#layers = sizes.length;
    this.#report = report;
    if (sizes.length > 0) {
      const total = this.#total > 0 ? `, ${megabytes(this.#total)}` : "";
      report(`${IMAGE_NOTES.fetching}${image}': ${sizes.length} layers${total}`);
    }
  }

  add(bytes: number): void {
    this.#bytes += bytes;
    if (performance.now() - this.#reportedMs < EVERY_MS) return;
    this.#reportedMs = performance.now();
    const total = this.#total > 0 ? ` of ${megabytes(this.#total)}` : "";
    this.#report(
      `${IMAGE_NOTES.fetching}${this.#image}': ${megabytes(this.#bytes)}${total}, ` +
        `${this.#done} of ${this.#layers} layers done`,
    );
  }

  layerDone(): void {
    this.#done++;
  }

  end(): void {
    if (this.#layers === 0) return;
    const seconds = (performance.now() - this.#startMs) / 1_000;
    this.#report(`${IMAGE_NOTES.fetched}${this.#image}' in ${seconds.toFixed(1)} s`);
  }
}

function megabytes(bytes: number): string {
  return `${(bytes / MEGABYTE).toFixed(1)} MB`;
}
