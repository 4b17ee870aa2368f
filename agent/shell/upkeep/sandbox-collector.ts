/**
 * Removes sandboxes: those whose executor ended longer ago than an age that shrinks as the disk
 * fills (http-semantics 17.4), with bytes or with inodes, the oldest first.
 *
 * 1. A sandbox in which anything lives, or that has something mounted in it, stays. 2. It is moved
 * out of every task's reach before anything of it is removed, and `rm` never follows a link: a
 * task that plays with its old folders leads nowhere. 3. Nothing here is written down: what an
 * earlier process left is found by looking (`scan`), and half a removal is finished by the next.
 */
import { randomUUID } from "node:crypto";
import { readlinkSync, renameSync, rmdirSync, unlinkSync } from "node:fs";
import { lstat, readdir, readFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Change } from "../../../worker/std/table.ts";
import type { ContainerId } from "../../containerizer/containerizer.ts";
import { unescapePath } from "../../containerizer/host/files.ts";
import { removeTree } from "../../containerizer/host/programs.ts";
import type { Pruned } from "../../containerizer/images/store.ts";
import { type CompletedRunRow, executorContainer } from "../../core/rows.ts";
import type { AgentState } from "../../core/state.ts";
import { errnoOf } from "../errno.ts";
import type { Log } from "../log.ts";
import { makeDirectory } from "../make-directory.ts";
import { keepStartReserve, releaseStartReserve } from "../reserve-space.ts";
import { sandboxPath } from "../sandbox.ts";
import { roomOn } from "./launch-watch.ts";

export interface SandboxCollectorOptions {
  readonly workDirectory: string;
  /** The agent's own folder, which no task can reach. */
  readonly metaDirectory: string;
  /** Only read here. */
  readonly state: AgentState;
  /** How long a sandbox stays at most after its end, ms. */
  readonly delayMs: number;
  /** Share of the disk, 0 to 1, that is to stay free: at that point nothing that ended stays. */
  readonly headroom: number;
  readonly log: Log;
  readonly nowMs: () => number;
  /** Share of the disk that is used, 0 to 1; absent: as the file system says. */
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
  succeeded = 0;
  failed = 0;
  /** How old a sandbox may become, as of the last look at the disk: ms. */
  ageAllowedMs: number;

  constructor(options: SandboxCollectorOptions) {
    this.#options = options;
    this.ageAllowedMs = options.delayMs;
    this.#trash = join(options.metaDirectory, "trash");
  }

  /** Sandboxes that wait for their time. */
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
      // The folder's name is the container's id: the agent gave it.
      const containerId = path.slice(path.lastIndexOf("/") + 1) as ContainerId;
      const endedMs = endings.get(containerId) ?? (await lstat(path).catch(() => {}))?.mtimeMs;
      if (endedMs !== undefined && !this.#ended.has(containerId)) {
        this.#ended.set(containerId, { path, endedMs });
      }
    }
    const left = await readdir(this.#trash).catch(() => []);
    for (const name of left) await removeTree(join(this.#trash, name));
  }

  /** Told of all Changes, once they are committed. */
  follow(changes: readonly Change[]): void {
    for (const { table, after } of changes) {
      if (table !== "completedRun" || after === undefined) continue;
      // The row of a table is one of that table's rows.
      const row = after as CompletedRunRow;
      const [containerId, endedMs] = endingOf(row);
      const { agentId, frameworkId, executorId } = row;
      const place = { agentId, frameworkId, executorId, containerId };
      const path = sandboxPath(this.#options.workDirectory, place);
      this.#ended.set(containerId, { path, endedMs });
    }
  }

  /** Removes what is old enough by now. One call at a time does it; others wait for that one. */
  async collect(): Promise<void> {
    this.#running ??= this.#collect().finally(() => {
      this.#running = undefined;
    });
    await this.#running;
  }

  async #lookAtDisk(): Promise<void> {
    const { delayMs, headroom } = this.#options;
    this.ageAllowedMs = delayMs * Math.max(0, 1 - headroom - (await this.#usage()));
  }

  async #collect(): Promise<void> {
    await this.#lookAtDisk();
    const oldestFirst = [...this.#ended].sort(([, a], [, b]) => a.endedMs - b.endedMs);
    for (const [containerId, { path, endedMs }] of oldestFirst) {
      if (this.#options.nowMs() - endedMs < this.ageAllowedMs) return;
      if (this.#isLive(containerId)) continue;
      this.#ended.delete(containerId);
      const removed = await this.#remove(path);
      if (removed === undefined) this.succeeded++;
      else {
        this.failed++;
        this.#options.log(`cannot remove the sandbox ${path}: ${removed}`);
      }
      // Every removal makes room, so the next one may stay.
      await this.#lookAtDisk();
    }
  }

  /** The error is a clause; undefined = it is gone. */
  async #remove(path: string): Promise<string | undefined> {
    const mounts = parseMountPoints(await readFile("/proc/self/mountinfo", "utf8"));
    const inside = mounts.find((mount) => mount === path || mount.startsWith(`${path}/`));
    if (inside !== undefined) return `${inside} is mounted in it`;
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

  /** False: it took the room that is kept for the next start. */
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

/** Takes away the folders above that are empty by now; at once, so that nobody fills one then. */
function prune(sandbox: string, workDirectory: string): void {
  const runs = dirname(sandbox);
  const latest = join(runs, "latest");
  try {
    if (sandbox.endsWith(`/${readlinkSync(latest)}`)) unlinkSync(latest);
  } catch {
    // There is no such link: another run's removal was here.
  }
  const top = join(workDirectory, "slaves");
  for (let folder = runs; folder !== top && folder.startsWith(top); folder = dirname(folder)) {
    try {
      rmdirSync(folder);
    } catch {
      // Something else is in it, so it stays, and what is above it.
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

/**
 * Removes images that no container uses when their disk fills, as Mesos' `--image_gc_config` has
 * it. An image that is wanted again is fetched again.
 */
export interface ImageGcConfig {
  /** Share of the disk that is to stay free, 0 to 1. */
  readonly headroom: number;
  readonly everyMs: number;
  /** Names of images that stay. */
  readonly excluded: readonly string[];
}

interface ImageCollectorOptions {
  readonly config: ImageGcConfig;
  /** Of the disk in question. */
  readonly directory: string;
  readonly prune: (excluded: readonly string[]) => Promise<Pruned>;
  readonly log: Log;
  /** Share of a disk that is free, 0 to 1; absent: as the file system says. */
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

  /** Looks at the disk, and removes what nobody uses if there is too little room. */
  async collect(): Promise<void> {
    const { config, directory, prune, log, freeShare = shareOn } = this.#options;
    const free = await freeShare(directory);
    if (free >= config.headroom) return;
    const { images, bytes } = await prune(config.excluded);
    if (images.length === 0) return;
    const freed = `${(bytes / MEGABYTE).toFixed(1)} MB of layers`;
    const why = `${(100 * free).toFixed(1)} % of the disk of ${directory} are free`;
    log(`removed ${images.length} images that no container uses, ${freed}: ${why}`);
  }
}

async function shareOn(directory: string): Promise<number> {
  return (await roomOn(directory)).share;
}
