/**
 * Finds the directory of a container's records. That is the runtime directory, except for a nested
 * container that starts while the disk is full. Its records go to a file system in memory, so that
 * command checks keep working, and `exec` can delete the file that filled the disk.
 *
 * Freeing reserved space would not do, because the task that filled the disk would take it.
 */
import { createHash } from "node:crypto";
import { lstatSync, readdirSync, rmdirSync, statfsSync } from "node:fs";
import { ignoreErrors, makePrivateDirectory } from "../system/files.ts";
import { type ContainerId, containerId } from "./containerizer.ts";

/** With less, the disk could be full before the container's records are complete. */
const FREE_MIN = { bytes: 16 * 1_048_576, inodes: 256 };

export class RecordFolders {
  readonly #onDisk: string;
  /** Exists only while it has records. */
  readonly #inMemory: string;
  readonly #moved = new Set<ContainerId>();

  constructor(runtimeDirectory: string) {
    const hash = createHash("sha256").update(runtimeDirectory).digest("hex").slice(0, 16);
    const parent = process.geteuid?.() === 0 ? "/run" : "/dev/shm";
    this.#onDisk = runtimeDirectory;
    this.#inMemory = `${parent}/rimrock-records-${hash}`;
  }

  of(id: ContainerId): string {
    return this.#moved.has(id) && this.#isOwn() ? this.#inMemory : this.#onDisk;
  }

  /** Call it before the first record. If memory is unusable too, the disk's error is reported. */
  chooseForNested(id: ContainerId): void {
    const disk = ignoreErrors(() => statfsSync(this.#onDisk));
    if (disk === undefined) return;
    // Some file systems have no limit on inodes, and report none.
    const hasInodes = disk.files === 0 || disk.ffree >= FREE_MIN.inodes;
    if (hasInodes && disk.bavail * disk.bsize >= FREE_MIN.bytes) return;
    if (makePrivateDirectory(this.#inMemory).ok && this.#isOwn()) this.#moved.add(id);
  }

  /** The containers with a file `<id><suffix>`, also those of earlier agent processes. */
  list(suffix: string): ContainerId[] {
    const moved = this.#isOwn() ? listRecords(this.#inMemory, suffix) : [];
    for (const id of moved) this.#moved.add(id);
    return [...listRecords(this.#onDisk, suffix), ...moved];
  }

  /** Call it after removing the container's records. */
  forget(id: ContainerId): void {
    // Fails while other containers have records there.
    if (this.#moved.delete(id)) ignoreErrors(() => rmdirSync(this.#inMemory));
  }

  /** Any user can create the name in /dev/shm, and the agent kills the PIDs that records name. */
  #isOwn(): boolean {
    const found = ignoreErrors(() => lstatSync(this.#inMemory));
    return found?.isDirectory() === true && found.uid === process.geteuid?.();
  }
}

/** The containers with a file `<id><suffix>` in `directory`, unordered. Throws if unreadable. */
export function listRecords(directory: string, suffix: string): ContainerId[] {
  return readdirSync(directory).flatMap((name) => {
    const id = name.endsWith(suffix) ? containerId(name.slice(0, -suffix.length)) : undefined;
    return id?.ok === true ? [id.value] : [];
  });
}
