/**
 * Remembers which of Docker's images this agent has pulled, and removes those when the disk fills.
 *
 * 1. A name that Docker had before the pull is the operator's, and is never removed.
 * 2. Nothing is forced, so Docker keeps an image that any container uses.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Result } from "../../../worker/std/result.ts";
import { readIfReadable, replacePrivate } from "../../system/files.ts";
import type { Pruned } from "../images/store.ts";
import type { Engine } from "./engine.ts";
import { isStatus } from "./engine-calls.ts";
import type { DockerError } from "./errors.ts";
import { type Json, listOf, number, objectOf, parseJson, text } from "./json.ts";

const PULLED_FILE = "docker-images";
const CONTAINERD_CONFIG = "/etc/containerd/config.toml";
const CONTAINERD_ROOT = "/var/lib/containerd";
/** A containerd that Docker starts has another socket, and its data below Docker's. */
const SYSTEM_CONTAINERD = /^(\/var)?\/run\/containerd\/containerd\.sock$/;

interface PulledImage {
  /** As tasks name it. A later pull may have given the name to another image. */
  readonly name: string;
  readonly id: string;
}

export class PulledImages {
  readonly #engine: Engine;
  readonly #path: string;
  readonly #log: (line: string) => void;
  /** The names whose containers are about to be created, once for each. */
  readonly #launching: string[] = [];

  constructor(engine: Engine, runtimeDirectory: string, log: (line: string) => void) {
    this.#engine = engine;
    this.#path = join(runtimeDirectory, PULLED_FILE);
    this.#log = log;
  }

  /** Records the image if it is new. Until `use` has ended, a prune leaves it alone. */
  async pulling<T>(
    name: string,
    pull: () => Promise<Result<void, DockerError>>,
    use: () => Promise<Result<T, DockerError>>,
  ): Promise<Result<T, DockerError>> {
    this.#launching.push(name);
    try {
      const before = await this.#inspect(name);
      const isOurs = isStatus(before, 404) || (before.ok && this.#has(name, before.value));
      const pulled = await pull();
      if (!pulled.ok) return pulled;
      const after = isOurs ? await this.#inspect(name) : undefined;
      if (after?.ok && !this.#has(name, after.value))
        this.#write([...this.#read(), { name, id: text(after.value.Id) ?? "" }]);
      return await use();
    } finally {
      this.#launching.splice(this.#launching.indexOf(name), 1);
    }
  }

  /** Where Docker keeps them. Undefined if there are none, or the agent cannot see that disk. */
  async directory(): Promise<string | undefined> {
    if (this.#read().length === 0) return undefined;
    const operation = "report its data directory";
    const info = await this.#engine.json({ method: "GET", path: "/info", operation });
    // An older daemon does not say that it runs a containerd of its own.
    const guesses = info.ok ? [imageDirectoryOf(info.value), text(info.value.DockerRootDir)] : [];
    return guesses.find((directory) => directory !== undefined && existsSync(directory));
  }

  /** The bytes include layers that other images share. */
  async prune(excluded: readonly string[]): Promise<Pruned> {
    const images: string[] = [];
    let bytes = 0;
    // One image can have several names, such as a tag and a digest.
    const spared = await Promise.all(excluded.map((name) => this.#inspect(name)));
    if (!spared.every((it) => it.ok || isStatus(it, 404) || isStatus(it, 400)))
      return { images, bytes };
    for (const image of this.#read()) {
      const { name, id } = image;
      const [named, found] = [await this.#inspect(name), await this.#inspect(id)];
      if (!(found.ok || isStatus(found, 404)) || !(named.ok || isStatus(named, 404))) break;
      const hasName = named.ok && named.value.Id === id;
      if (this.#launching.includes(name) || spared.some((it) => it.ok && it.value.Id === id))
        continue;
      // An image that has only other names is the operator's now, or has another record.
      if (found.ok && (hasName || listOf(found.value.RepoTags).length === 0)) {
        const path = `/images/${hasName ? name : id}`;
        const operation = `remove the image '${name}'`;
        if (!(await this.#engine.json({ method: "DELETE", path, operation })).ok) continue;
        images.push(name);
        bytes += number(found.value.Size) ?? 0;
      }
      this.#write(this.#read().filter((it) => it.name !== name || it.id !== id));
    }
    return { images, bytes };
  }

  #inspect(image: string): Promise<Result<Json, DockerError>> {
    const operation = `inspect the image '${image}'`;
    return this.#engine.json({
      method: "GET",
      path: `/images/${encodeURI(image)}/json`,
      operation,
    });
  }

  #has(name: string, { Id }: Json): boolean {
    return this.#read().some((it) => it.name === name && it.id === Id);
  }

  #read(): readonly PulledImage[] {
    return listOf(parseJson(readIfReadable(this.#path) ?? "")?.images).flatMap((it) => {
      const [name, id] = [text(objectOf(it).name), text(objectOf(it).id)];
      return name && id ? { name, id } : [];
    });
  }

  #write(images: readonly PulledImage[]): void {
    const written = replacePrivate(this.#path, JSON.stringify({ images }), "~");
    if (!written.ok)
      this.#log(`cannot record the images pulled into Docker: ${written.error.errno}`);
  }
}

/** With containerd's image store, the default from Docker 29 on, `data-root` has no images. */
export function imageDirectoryOf(info: Json, configPath = CONTAINERD_CONFIG): string | undefined {
  const details = listOf(info.DriverStatus).flatMap(listOf);
  const address = text(objectOf(info.Containerd).Address);
  const isInContainerd =
    details.some((it) => text(it)?.startsWith("io.containerd.snapshotter")) &&
    (!address || SYSTEM_CONTAINERD.test(address));
  if (!isInContainerd) return text(info.DockerRootDir);
  // The tables of plugins have keys of the same name.
  const [topLevel = ""] = (readIfReadable(configPath) ?? "").split(/^\s*\[/m);
  return /^\s*root\s*=\s*(["'])(.+?)\1/m.exec(topLevel)?.[2] ?? CONTAINERD_ROOT;
}
