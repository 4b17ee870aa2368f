/**
 * Images, brought into the store: from a registry, or from a folder of archives. What many
 * containers want at once is fetched once; it ends early only when none of them waits any more.
 */
import { randomUUID } from "node:crypto";
import { open, rm } from "node:fs/promises";
import { join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { ImageSpec } from "../containerizer.ts";
import { findLogin, type RegistryLogin } from "../docker/credentials.ts";
import { describeDockerError } from "../docker/errors.ts";
import type { ImageName } from "../docker/image-name.ts";
import { parseJson } from "../docker/json.ts";
import { errnoOf } from "../host/files.ts";
import { SharedJobs } from "../host/waiting.ts";
import { importArchive } from "./archive.ts";
import { machineFacts } from "./machine.ts";
import { chooseImage, type Descriptor, parseConfig } from "./manifest.ts";
import type { ImageOptions } from "./options.ts";
import { platformsOf } from "./platforms.ts";
import { placeOf, Registry, type RegistryPlace } from "./registry.ts";
import type { ImageStore, StoredImage } from "./store.ts";
import { unpackLayer } from "./unpack.ts";

export interface PullRequest {
  readonly name: ImageName;
  readonly spec: ImageSpec;
  readonly sandboxDirectory: string;
  /** Ends this wait. */
  readonly signal: AbortSignal;
  /** A line for whoever looks at the task. */
  readonly say: (line: string) => void;
}

type Pulled = Result<StoredImage, string>;

/** Layers of one image that are fetched at one time. */
const LAYERS_AT_ONCE = 3;

export class Pulls {
  readonly #store: ImageStore;
  readonly #options: ImageOptions;
  /** By image and who asks. */
  readonly #pulls = new SharedJobs<Pulled>();
  /** By digest: several images may share what is under way. */
  readonly #layers = new Map<string, Promise<Result<void, string>>>();

  constructor(store: ImageStore, options: ImageOptions) {
    this.#store = store;
    this.#options = options;
  }

  /** The layers stay until they are unpinned (`ImageStore.unpin`). The error is a clause. */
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
    // Who has other credentials may be refused what the first one gets.
    const key = JSON.stringify([spec.name, login.value]);
    const waiter = { signal: request.signal, report: request.say };
    const pulled = await this.#pulls.join(key, waiter, ({ signal }, say) => {
      const pulling =
        source.kind === "FOLDER"
          ? importArchive(name, source.path, { store: this.#store, signal })
          : this.#pull(name, login.value, { signal, say });
      return pulling.catch((cause) => err(errnoOf(cause)));
    });
    if (pulled?.ok === true) this.#store.pin(pulled.value.config.diffIds);
    return pulled ?? err("it was cancelled");
  }

  /** One whose layers are all there. */
  #stored(name: string): StoredImage | undefined {
    const image = this.#store.image(name);
    return image !== undefined && this.#store.layersOf(image) !== undefined ? image : undefined;
  }

  async #pull(
    name: ImageName,
    login: RegistryLogin | undefined,
    { signal, say }: { readonly signal: AbortSignal; readonly say: (line: string) => void },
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
    // Those that are there must not be pruned while the others come.
    this.#store.pin(diffIds);
    try {
      const wanted = diffIds.flatMap((diffId, index): WantedLayer[] => {
        const from = layers[index];
        // An image may have the same one several times.
        const isFirst = diffIds.indexOf(diffId) === index;
        const isThere = from === undefined || this.#store.layer(diffId) !== undefined;
        return isThere || !isFirst ? [] : [{ diffId, from }];
      });
      const sizes = wanted.map(({ from }) => from.size);
      const progress = new Progress(name.text, sizes, say);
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

  /** An image that wants the same layer at the same time waits for it, and tries if it failed. */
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
    if (signal.aborted) return err("it was cancelled");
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
  const configs = [config];
  if (spec.credentials !== undefined) {
    const own = parseJson(spec.credentials);
    if (own === undefined) return err("the credentials in its `docker.config` are not JSON");
    // A task must not name a helper program for the agent to run.
    const { credHelpers: _helpers, credsStore: _store, ...data } = own;
    configs.unshift(JSON.stringify(data));
  }
  for (const each of configs) {
    const login = await findLogin(registry, { config: each, sandboxDirectory });
    if (!login.ok) return err(describeDockerError(login.error));
    if (login.value !== undefined) return login;
  }
  return ok(undefined);
}

/** How long nothing is said, and then again; ms. */
const EVERY_MS = 5_000;
const MEGABYTE = 1_000_000;

/** Tells now and then how far the download of an image is, in lines for its tasks. */
class Progress {
  readonly #image: string;
  readonly #total: number;
  readonly #layers: number;
  readonly #say: (line: string) => void;
  readonly #startMs = performance.now();
  #saidMs = performance.now();
  #bytes = 0;
  #done = 0;

  /** `sizes`: of the layers that have to come. */
  constructor(image: string, sizes: readonly number[], say: (line: string) => void) {
    this.#image = image;
    this.#total = sizes.reduce((sum, size) => sum + size, 0);
    this.#layers = sizes.length;
    this.#say = say;
    if (sizes.length > 0) {
      say(`Fetching the image '${image}': ${sizes.length} layers, ${megabytes(this.#total)}`);
    }
  }

  add(bytes: number): void {
    this.#bytes += bytes;
    if (performance.now() - this.#saidMs < EVERY_MS) return;
    this.#saidMs = performance.now();
    this.#say(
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
    this.#say(`Fetched the image '${this.#image}' in ${seconds.toFixed(1)} s`);
  }
}

function megabytes(bytes: number): string {
  return `${(bytes / MEGABYTE).toFixed(1)} MB`;
}
