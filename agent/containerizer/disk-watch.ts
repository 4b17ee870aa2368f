/**
 * Measures containers' disk usage periodically, one at a time, with du(1). That misses mounts in a
 * sandbox (they are in the container's namespace), symlinked volumes and deleted open files.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { ResourceStatistics } from "../../worker/protocol/v1/mesos.ts";
import { megabytes } from "../../worker/std/readable.ts";
import { ok, type Result } from "../../worker/std/result.ts";
import { ignoreErrors, writePrivate } from "../system/files.ts";
import { captureProgram } from "../system/programs.ts";
import type { FileError } from "../system/types.ts";
import type {
  ContainerId,
  ContainerizerOptions,
  ContainerSpec,
  Limitation,
} from "./containerizer.ts";
import { findProgram } from "./supervisor/host-tools.ts";

export const DISK_WATCH_MS = 15_000;
/** A sandbox that takes longer is skipped, so that it does not delay the others. */
const MEASURE_TIMEOUT_MS = 30_000;
const KILOBYTE = 1_024;

interface Watched {
  readonly sandboxDirectory: string;
  /** The writable layer, if the container has an image. */
  readonly changesDirectory?: string;
  limitBytes: number;
  usedBytes?: number;
}

interface DiskWatchHooks {
  /** Bytes that a container uses; undefined if that cannot be measured now. */
  readonly measure: (id: ContainerId, sandboxDirectory: string) => Promise<number | undefined>;
  /** Called once for each container that exceeds its limit, if limits are enforced. */
  readonly exceeded: (id: ContainerId, limitation: Limitation) => void;
}

export class DiskWatch {
  readonly #options: ContainerizerOptions & DiskWatchHooks;
  readonly #watched = new Map<ContainerId, Watched>();
  #timer: NodeJS.Timeout | undefined;
  #isMeasuring = false;

  constructor(options: ContainerizerOptions, hooks: DiskWatchHooks) {
    this.#options = { ...options, ...hooks };
  }

  /** Watches a container that has a disk limit, and records that in `<id>.disk`. */
  add({ containerId: id, sandboxDirectory, limits, root }: ContainerSpec): Result<void, FileError> {
    if (limits.diskLimitBytes === undefined) return ok(undefined);
    const changesDirectory = root && join(root.folder, "upper");
    const watched = { sandboxDirectory, limitBytes: limits.diskLimitBytes, changesDirectory };
    const written = writePrivate(this.#pathOf(id), JSON.stringify(watched));
    if (written.ok) this.#watch(id, watched);
    return written;
  }

  /** The record is missing if the container has no limit, and torn if the disk was full. */
  recover(id: ContainerId): void {
    ignoreErrors(() => this.#watch(id, JSON.parse(readFileSync(this.#pathOf(id), "utf8"))));
  }

  setLimit(id: ContainerId, limitBytes: number): void {
    const watched = this.#watched.get(id);
    if (watched !== undefined) watched.limitBytes = limitBytes;
  }

  statistics(id: ContainerId): Partial<ResourceStatistics> {
    const watched = this.#watched.get(id);
    if (watched === undefined) return {};
    return {
      disk_limit_bytes: BigInt(watched.limitBytes),
      ...(watched.usedBytes !== undefined && { disk_used_bytes: BigInt(watched.usedBytes) }),
    };
  }

  delete(id: ContainerId): void {
    this.#watched.delete(id);
    if (this.#watched.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #watch(id: ContainerId, watched: Watched): void {
    this.#watched.set(id, watched);
    const everyMs = this.#options.disk?.everyMs ?? DISK_WATCH_MS;
    this.#timer ??= setInterval(() => void this.#measureAll(), everyMs).unref();
  }

  async #measureAll(): Promise<void> {
    if (this.#isMeasuring) return;
    this.#isMeasuring = true;
    for (const [id, watched] of [...this.#watched]) {
      const usedBytes = await this.#measure(id, watched);
      if (usedBytes === undefined || this.#watched.get(id) !== watched) continue;
      watched.usedBytes = usedBytes;
      const { limitBytes } = watched;
      if (usedBytes <= limitBytes || this.#options.disk?.isEnforced !== true) continue;
      this.delete(id);
      const used = `limit ${megabytes(limitBytes)}, used ${megabytes(usedBytes)}`;
      this.#options.exceeded(id, { reason: "DISK", message: `Disk limit exceeded: ${used}` });
    }
    this.#isMeasuring = false;
  }

  async #measure(id: ContainerId, watched: Watched): Promise<number | undefined> {
    const { sandboxDirectory, changesDirectory } = watched;
    const used = await this.#options.measure(id, sandboxDirectory);
    if (changesDirectory === undefined) return used;
    const changed = await measureFolder(changesDirectory);
    return used === undefined || changed === undefined ? undefined : used + changed;
  }

  #pathOf(id: ContainerId): string {
    return `${this.#options.runtimeDirectory}/${id}.disk`;
  }
}

/** Bytes on disk, or undefined on failure. Tolerates files that vanish during the scan. */
export async function measureFolder(folder: string): Promise<number | undefined> {
  const argv = ["-s", "-x", "-k", "--", folder];
  const { stdout } = await captureProgram(findProgram("du") ?? "du", argv, {
    stdio: ["ignore", "pipe", "ignore"],
    env: { LC_ALL: "C" },
    timeout: MEASURE_TIMEOUT_MS,
    killSignal: "SIGKILL",
  });
  const kilobytes = /^(\d+)\s/.exec(stdout)?.[1];
  return kilobytes === undefined ? undefined : Number(kilobytes) * KILOBYTE;
}
