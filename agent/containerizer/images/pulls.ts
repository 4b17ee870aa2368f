/**
 * Brings images into the store, from a registry or a directory of archives. Concurrent requests
 * share a pull, which is aborted only when all of them are cancelled.
 */
import { randomUUID } from "node:crypto";
import { open, rm } from "node:fs/promises";
import { join } from "node:path";
import type { ImageName } from "../../../worker/protocol/docker/image-name.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { findLogin, type RegistryLogin } from "../docker/credentials.ts";
import { describeDockerError } from "../docker/errors.ts";
import { errnoOf } from "../host/files.ts";
import { SharedJobs } from "../host/waiting.ts";
import { importArchive } from "./archive.ts";
import { machineFacts } from "./machine.ts";
import { chooseImage, type Descriptor, parseConfig } from "./manifest.ts";
import type { ImageOptions } from "./options.ts";
import { platformsOf } from "./platforms.ts";
import { placeOf, Registry, type RegistryPlace } from "./registry.ts";
import type { ImageSpec } from "./spec.ts";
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
    const stored = spec.cached ? this.#stored(spec.name) : undefined;
    if (stored !== undefined) {
      this.#store.pin(stored.config.diffIds);
      return ok(stored);
    }
    const { source, dockerConfig } = this.#options;
    const login = await loginFor(this.#placeOf(name), request, dockerConfig);
    if (!login.ok) return login;
    // Share a pull only between equal credentials: others might be denied the image.
    const key = JSON.stringify([spec.name, login.value]);
    const pulled = await this.#pulls.join(key, request, ({ signal }, report) => {
      const pulling =
        source.kind === "FOLDER"
          ? importArchive(name, source.path, { store: this.#store, signal })
          : this.#pull(name, login.value, { signal, report });
      return pulling.catch((cause) => err(errnoOf(cause)));
    });
    if (pulled?.ok === true) this.#store.pin(pulled.value.config.diffIds);
    return pulled ?? err("the pull was canceled");
  }

  /** The stored image, if all its layers are present. */
  #stored(name: string): StoredImage | undefined {
    const image = this.#store.image(name);
    return image !== undefined && this.#store.layersOf(image) !== undefined ? image : undefined;
  }

  async #pull(
    name: ImageName,
    login: RegistryLogin | undefined,
    { signal, report }: { readonly signal: AbortSignal; readonly report: (line: string) => void },
  ): Promise<Pulled> {
    const startMs = performance.now();
    const registry = new Registry({ ...this.#options, ...this.#placeOf(name), login, signal });
    const platforms = platformsOf(machineFacts());
    const chosen = await chooseImage(registry, name.version, { platforms });
    if (!chosen.ok) return chosen;
    const { digest, config: configAt, layers } = chosen.value;
    const stored = this.#stored(name.text);
    if (stored?.digest === digest) return ok(stored);
    const content = await registry.config(configAt);
    if (!content.ok) return content;
    const config = parseConfig(content.value, layers.length);
    if (!config.ok) return config;
    const { diffIds } = config.value;
    // Keep the stored layers from being pruned while the rest download.
    this.#store.pin(diffIds);
    try {
      const wanted = diffIds.flatMap((diffId, index): WantedLayer[] => {
        const from = layers[index];
        // An image may list a layer more than once.
        const isFirst = diffIds.indexOf(diffId) === index;
        const isThere = from === undefined || this.#store.layer(diffId) !== undefined;
        return isThere || !isFirst ? [] : [{ diffId, from }];
      });
      const sizes = wanted.map(({ from }) => from.size);
      const progress = new Progress(name.text, sizes, report);
      const fetched = await this.#fetchAll(wanted, { registry, progress, signal });
      if (!fetched.ok) return fetched;
      const image = { name: name.text, digest, config: config.value };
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
      const other = this.#layers.get(layer.diffId);
      if (other === undefined) break;
      if ((await other).ok) return ok(undefined);
    }
    const done = this.#fetchLayer(layer, fetch).finally(() => this.#layers.delete(layer.diffId));
    this.#layers.set(layer.diffId, done);
    return await done;
  }

  async #fetchLayer(
    { diffId, from }: WantedLayer,
    { registry, progress, signal }: LayerFetch,
  ): Promise<Result<void, string>> {
    if (signal.aborted) return err("the pull was canceled");
    if (this.#store.layer(diffId) !== undefined) return ok(undefined);
    const path = join(this.#store.directory, "tmp", randomUUID());
    const file = await open(path, "wx", 0o600);
    try {
      const fetched = await registry.blob(from, file, (bytes) => progress.add(bytes));
      if (!fetched.ok) return fetched;
      const unpacked = await unpackLayer(path, diffId, { store: this.#store, signal });
      if (unpacked.ok) progress.layerDone();
      return unpacked;
    } finally {
      await file.close();
      await rm(path, { force: true });
    }
  }
}

interface WantedLayer {
  readonly diffId: string;
  readonly from: Descriptor;
}

interface LayerFetch {
  readonly registry: Registry;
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

  /** `sizes`: bytes of each layer to download. */
  constructor(image: string, sizes: readonly number[], report: (line: string) => void) {
    this.#image = image;
    this.#total = sizes.reduce((sum, size) => sum + size, 0);
    this.#layers = sizes.length;
    this.#report = report;
    if (sizes.length > 0) {
      report(`Fetching the image '${image}': ${sizes.length} layers, ${megabytes(this.#total)}`);
    }
  }

  add(bytes: number): void {
    this.#bytes += bytes;
    if (performance.now() - this.#reportedMs < EVERY_MS) return;
    this.#reportedMs = performance.now();
    this.#report(
      `Fetching the image '${this.#image}': ${megabytes(this.#bytes)} of ` +
        `${megabytes(this.#total)}, ${this.#done} of ${this.#layers} layers done`,
    );
  }

  layerDone(): void {
    this.#done++;
  }

  end(): void {
    if (this.#layers === 0) return;
    const seconds = (performance.now() - this.#startMs) / 1_000;
    this.#report(`Fetched the image '${this.#image}' in ${seconds.toFixed(1)} s`);
  }
}

function megabytes(bytes: number): string {
  return `${(bytes / MEGABYTE).toFixed(1)} MB`;
}
