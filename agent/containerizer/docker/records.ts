/**
 * The Docker containerizer's files in the runtime directory, each replaced atomically:
 *
 *   docker-owner      this agent's id in Docker labels; created once
 *   docker-images     the images that it has pulled: see `pulled-images.ts`
 *   <id>.docker       how far the container got, and how it ended
 *   <id>.docker-log   how much of its output is in its sandbox
 *   <id>.docker-limit its time limit is in force: see `watchdog.ts`
 */
import { randomUUID } from "node:crypto";
import { existsSync, linkSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ok, type Result } from "../../../worker/std/result.ts";
import { ignoreErrors, readIfExists, replacePrivate, tryFile } from "../../system/files.ts";
import type { FileError } from "../../system/types.ts";
import type { ContainerId, ContainerTermination, Limitation } from "../containerizer.ts";
import { RecordFolders } from "../record-folders.ts";

/**
 * CREATING: start was not requested. STARTING: it was, but the response has not been seen. INSIDE:
 * an exec, which is orphaned when its agent process dies.
 */
export type DockerStage =
  | { readonly state: "CREATING" }
  | { readonly state: "INSIDE" }
  | { readonly state: "STARTING" | "STARTED"; readonly dockerId: string }
  | {
      readonly state: "ENDED";
      readonly dockerId: string;
      readonly termination: ContainerTermination;
    };

export interface DockerRecord {
  readonly stage: DockerStage;
  readonly sandboxDirectory: string;
  /** Set while a running container is being killed for exceeding a limit. */
  readonly limitation?: Limitation;
}

/** An entry of the container's log, and the sizes of the sandbox's files once it is in them. */
export interface LogPosition {
  /** Empty before the first entry. */
  readonly time: string;
  readonly stream: "stdout" | "stderr";
  /** How many entries of this stream have this time, up to this one. */
  readonly nth: number;
  readonly sizes: { readonly stdout: number; readonly stderr: number };
}

const RECORD = ".docker";
const POSITION = ".docker-log";
const LIMIT = ".docker-limit";
export const OWNER_FILE = "docker-owner";

export class DockerRecords {
  readonly directory: string;
  readonly #folders: RecordFolders;

  constructor(directory: string) {
    this.directory = directory;
    this.#folders = new RecordFolders(directory);
  }

  /** A random id. A path would not do: agents in separate containers may have the same one. */
  owner(): Result<string, FileError> {
    const path = join(this.directory, OWNER_FILE);
    const found = tryFile("write", path, () => readIfExists(path)?.trim() ?? "");
    if (!found.ok || found.value !== "") return found;
    const owner = randomUUID();
    const written = replacePrivate(path, `${owner}\n`, "~");
    return written.ok ? ok(owner) : written;
  }

  has(id: ContainerId): boolean {
    return existsSync(this.#pathOf(id, RECORD));
  }

  list(): ContainerId[] {
    return this.#folders.list(RECORD);
  }

  /** Claims the id before anything else is created. */
  reserve(
    id: ContainerId,
    sandboxDirectory: string,
    state: "CREATING" | "INSIDE" = "CREATING",
  ): Result<void, FileError> {
    if (state === "INSIDE") this.#folders.chooseForNested(id);
    const path = this.#pathOf(id, RECORD);
    const own = `${path}.${process.pid}`;
    const reserved = tryFile("create", path, () => {
      writeFileSync(own, JSON.stringify({ stage: { state }, sandboxDirectory }), { mode: 0o600 });
      // Unlike a rename, this fails if the record exists.
      linkSync(own, path);
    });
    ignoreErrors(() => rmSync(own, { force: true }));
    return reserved;
  }

  write(id: ContainerId, record: DockerRecord): Result<void, FileError> {
    return replacePrivate(this.#pathOf(id, RECORD), JSON.stringify(record), "~");
  }

  read(id: ContainerId): DockerRecord | undefined {
    return this.#read(this.#pathOf(id, RECORD));
  }

  writePosition(id: ContainerId, position: LogPosition): Result<void, FileError> {
    return replacePrivate(this.#pathOf(id, POSITION), JSON.stringify(position), "~");
  }

  position(id: ContainerId): LogPosition | undefined {
    return this.#read(this.#pathOf(id, POSITION));
  }

  limitMarker(id: ContainerId): string {
    return this.#pathOf(id, LIMIT);
  }

  endLimit(id: ContainerId): void {
    rmSync(this.limitMarker(id), { force: true });
  }

  remove(id: ContainerId): void {
    // `devices/pool.ts` and `disk-watch.ts` write `.gpus` and `.disk`.
    for (const suffix of [POSITION, ".gpus", ".disk", LIMIT, RECORD])
      rmSync(this.#pathOf(id, suffix), { force: true });
    this.#folders.forget(id);
  }

  #pathOf(id: ContainerId, suffix: string): string {
    return join(this.#folders.of(id), id + suffix);
  }

  /**
   * Throws if unreadable. Only this class writes the files, atomically, so the shape is known. A
   * power cut may empty one, which then counts as missing.
   */
  #read<T>(path: string): T | undefined {
    const text = readIfExists(path);
    return text === undefined ? undefined : ignoreErrors(() => JSON.parse(text));
  }
}
