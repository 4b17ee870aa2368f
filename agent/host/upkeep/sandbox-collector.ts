/**
 * Removes the sandboxes of ended executors, oldest first. The maximum age shrinks as the disk runs
 * out of bytes or inodes (semantics.md#sandboxes).
 *
 * 1. A sandbox with a live container or a mount in it is kept.
 * 2. It is first moved out of reach of tasks, and `rm` follows no symlinks.
 * 3. Nothing is persisted: `scan` finds earlier sandboxes and finishes interrupted removals.
 */
import { randomUUID } from "node:crypto";
import { readlinkSync, renameSync, rmdirSync, unlinkSync } from "node:fs";
import { lstat, readdir, readFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Change } from "../../../worker/std/table.ts";
import type { ContainerId } from "../../containerizer/containerizer.ts";
import { errnoOf, makeDirectory, unescapePath } from "../../containerizer/host/files.ts";
import { removeTree } from "../../containerizer/host/programs.ts";
import type { Pruned } from "../../containerizer/images/store.ts";
import { type CompletedRunRow, executorContainer } from "../../core/rows.ts";
import type { AgentState } from "../../core/state.ts";
import type { Log } from "../log.ts";
import { keepStartReserve, releaseStartReserve } from "../reserve-space.ts";
import { sandboxPath } from "../sandbox.ts";
import { roomOn } from "./launch-watch.ts";

export interface SandboxCollectorOptions {
  readonly workDirectory: string;
  /** Private to the agent. */
  readonly metaDirectory: string;
  /** Read-only. */
  readonly state: AgentState;
  /** The maximum age of an ended sandbox. */
  readonly delayMs: number;
  /** The fraction of the disk to keep free. At that level all ended sandboxes are removed. */
  readonly headroom: number;
  readonly log: Log;
  readonly nowMs: () => number;
  /** Whether an expired sandbox must stay for now. */
  readonly isHeld?: (containerId: ContainerId, disk: { isDiskShort: boolean }) => Promise<boolean>;
  /** Overrides the measured fraction of the disk in use. */
  readonly diskUsage?: () => Promise<number>;
}

interface Ended {
  readonly path: string;
  readonly endedMs: number;
}

export class SandboxCollector {
  readonly #options: SandboxCollectorOptions;
  readonly #ended = new Map<ContainerId, Ended>();
  readonly #trash: string;
  #running: Promise<void> | undefined;
  #isDiskShort = false;
  succeeded = 0;
  failed = 0;
  /** The maximum age as of the last disk check. */
  ageAllowedMs: number;

  constructor(options: SandboxCollectorOptions) {
    this.#options = options;
    this.ageAllowedMs = options.delayMs;
    this.#trash = join(options.metaDirectory, "trash");
  }

  /** The number of sandboxes awaiting removal. */
  get pending(): number {
    return this.#ended.size;
  }

  /** Finds the sandboxes that earlier processes left, and finishes what they were removing. */
  async scan(): Promise<void> {
    const { workDirectory, state } = this.#options;
    const endings = new Map([...state.completedRun.values()].map((row) => endingOf(row)));
    let folders = [join(workDirectory, "slaves")];
    for (const level of ["*", "frameworks", "*", "executors", "*", "runs", "*"]) {
      const deeper = await Promise.all(
        folders.map(async (folder) => {
          if (level !== "*") return [join(folder, level)];
          return (await foldersIn(folder)).map((name) => join(folder, name));
        }),
      );
      folders = deeper.flat();
    }
    for (const path of folders) {
      // The agent named the directory after the container's id.
      const containerId = path.slice(path.lastIndexOf("/") + 1) as ContainerId;
      const endedMs = endings.get(containerId) ?? (await lstat(path).catch(() => {}))?.mtimeMs;
      if (endedMs !== undefined && !this.#ended.has(containerId)) {
        this.#ended.set(containerId, { path, endedMs });
      }
    }
    const left = await readdir(this.#trash).catch(() => []);
    for (const name of left) await removeTree(join(this.#trash, name));
  }

  /** Receives every committed Change. */
  follow(changes: readonly Change[]): void {
    for (const { table, after } of changes) {
      if (table !== "completedRun" || after === undefined) continue;
      // The table's name determines the row's type.
      const row = after as CompletedRunRow;
      const [containerId, endedMs] = endingOf(row);
      const { agentId, frameworkId, executorId } = row;
      const place = { agentId, frameworkId, executorId, containerId };
      const path = sandboxPath(this.#options.workDirectory, place);
      this.#ended.set(containerId, { path, endedMs });
    }
  }

  /** Removes expired sandboxes. Concurrent calls share one run. */
  async collect(): Promise<void> {
    this.#running ??= this.#collect().finally(() => {
      this.#running = undefined;
    });
    await this.#running;
  }

  async #updateMaxAge(): Promise<void> {
    const { delayMs, headroom } = this.#options;
    const spare = Math.max(0, 1 - headroom - (await this.#usage()));
    this.#isDiskShort = spare === 0;
    this.ageAllowedMs = delayMs * spare;
  }

  async #collect(): Promise<void> {
    await this.#updateMaxAge();
    const oldestFirst = [...this.#ended].sort(([, a], [, b]) => a.endedMs - b.endedMs);
    for (const [containerId, { path, endedMs }] of oldestFirst) {
      if (this.#options.nowMs() - endedMs < this.ageAllowedMs) return;
      if (this.#isLive(containerId)) continue;
      if (await this.#options.isHeld?.(containerId, { isDiskShort: this.#isDiskShort })) continue;
      this.#ended.delete(containerId);
      const removed = await this.#remove(path);
      if (removed === undefined) this.succeeded++;
      else {
        this.failed++;
        this.#options.log(
          `cannot remove the sandbox ${path}: ${removed}; this directory of a finished task still uses disk space`,
        );
      }
      // Each removal frees space, which may spare the next sandbox.
      await this.#updateMaxAge();
    }
  }

  /** Returns an error clause, or undefined on success. */
  async #remove(path: string): Promise<string | undefined> {
    const mounts = parseMountPoints(await readFile("/proc/self/mountinfo", "utf8"));
    const inside = mounts.find((mount) => mount === path || mount.startsWith(`${path}/`));
    if (inside !== undefined) return `${inside} is still mounted inside it`;
    const moved = join(this.#trash, randomUUID());
    const hasReserve = this.#makeTrash();
    try {
      renameSync(path, moved);
    } catch (cause) {
      return errnoOf(cause) === "ENOENT" ? undefined : errnoOf(cause);
    }
    prune(path, this.#options.workDirectory);
    const removed = await removeTree(moved);
    if (!hasReserve) keepStartReserve(this.#options.metaDirectory);
    return removed.ok ? undefined : removed.error;
  }

  /** False if it had to use the space reserved for the next start. */
  #makeTrash(): boolean {
    try {
      makeDirectory(this.#trash, 0o700);
      return true;
    } catch {
      releaseStartReserve(this.#options.metaDirectory);
      makeDirectory(this.#trash, 0o700);
      return false;
    }
  }

  #isLive(containerId: ContainerId): boolean {
    const { run, executor } = this.#options.state;
    if (run.get(containerId) !== undefined || executor.get(containerId) !== undefined) return true;
    for (const { parentId } of run.values()) if (parentId === containerId) return true;
    return false;
  }

  async #usage(): Promise<number> {
    const { diskUsage, workDirectory } = this.#options;
    return diskUsage === undefined ? 1 - (await roomOn(workDirectory)).share : await diskUsage();
  }
}

function endingOf(row: CompletedRunRow): [ContainerId, number] {
  return [executorContainer(row), row.endedMs];
}

/** Removes empty parent directories. Synchronous, so that it cannot race with a launch. */
function prune(sandbox: string, workDirectory: string): void {
  const runs = dirname(sandbox);
  const latest = join(runs, "latest");
  try {
    if (sandbox.endsWith(`/${readlinkSync(latest)}`)) unlinkSync(latest);
  } catch {
    // The link went with another run's sandbox.
  }
  const top = join(workDirectory, "slaves");
  for (let folder = runs; folder !== top && folder.startsWith(top); folder = dirname(folder)) {
    try {
      rmdirSync(folder);
    } catch {
      // Not empty, so its parents are not either.
      return;
    }
  }
}

async function foldersIn(path: string): Promise<readonly string[]> {
  const entries = await readdir(path, { withFileTypes: true }).catch(() => []);
  return entries.filter((entry) => entry.isDirectory()).map(({ name }) => name);
}

function parseMountPoints(mountinfo: string): readonly string[] {
  return mountinfo.split("\n").map((line) => unescapePath(line.split(" ")[4] ?? ""));
}

/** Mesos' `--image_gc_config`: removes unused images when the disk fills. */
export interface ImageGcConfig {
  /** The fraction of the disk to keep free. */
  readonly headroom: number;
  readonly everyMs: number;
  /** Names of images to keep. */
  readonly excluded: readonly string[];
}

interface ImageCollectorOptions {
  readonly config: ImageGcConfig;
  /** Any directory on the disk to watch. */
  readonly directory: string;
  readonly prune: (excluded: readonly string[]) => Promise<Pruned>;
  readonly log: Log;
  /** Overrides the measured free fraction of the disk. */
  readonly freeShare?: (directory: string) => Promise<number>;
}

const MEGABYTE = 1_000_000;

export class ImageCollector {
  readonly #options: ImageCollectorOptions;

  constructor(options: ImageCollectorOptions) {
    this.#options = options;
  }

  get everyMs(): number {
    return this.#options.config.everyMs;
  }

  async collect(): Promise<void> {
    const { config, directory, prune, log, freeShare = shareOn } = this.#options;
    const free = await freeShare(directory);
    if (free >= config.headroom) return;
    const { images, bytes } = await prune(config.excluded);
    if (images.length === 0) return;
    const freed = `${(bytes / MEGABYTE).toFixed(1)} MB of layers`;
    const why = `${(100 * free).toFixed(1)} % of the disk of ${directory} was free`;
    log(`removed ${images.length} unused images (${freed}), because only ${why}`);
  }
}

async function shareOn(directory: string): Promise<number> {
  return (await roomOn(directory)).share;
}
