/**
 * Removes the sandboxes of ended executors, oldest first. The maximum age shrinks as the disk runs
 * out of bytes or inodes (semantics.md#sandboxes).
 *
 * 1. A sandbox with a live container or a mount in it is kept.
 * 2. It is first moved out of reach of tasks, and `rm` follows no symlinks.
 * 3. Nothing is persisted: `scan` finds earlier sandboxes and finishes interrupted removals.
 */
import { randomUUID } from "node:crypto";
import { existsSync, readlinkSync, renameSync, rmdirSync, unlinkSync } from "node:fs";
import { lstat, readdir, readFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Change } from "../../../worker/std/table.ts";
import type { ContainerId } from "../../containerizer/containerizer.ts";
import type { Pruned } from "../../containerizer/images/store.ts";
import { type CompletedRunRow, executorContainer } from "../../core/rows.ts";
import type { AgentState } from "../../core/state.ts";
import { errnoOf, makeDirectory, unescapePath } from "../../system/files.ts";
import { removeTree } from "../../system/programs.ts";
import type { Log } from "../log.ts";
import { executorsPath } from "../sandbox.ts";
import { keepStartReserve, releaseStartReserve } from "../stored/reserve-space.ts";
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

/** A busy agent has hundreds of thousands, so they share the long start of their paths. */
interface Ended {
  /** The `executors` directory of its framework. */
  readonly parent: string;
  readonly executorId: string;
  readonly endedMs: number;
}

/** How many executors' directories `scan` reads at once. */
const SCAN_BATCH = 32;
/** With one `rm` for each sandbox, a busy agent would create them faster than it removes them. */
const REMOVAL_BATCH_MAX = 64;

export class SandboxCollector {
  readonly #options: SandboxCollectorOptions;
  readonly #ended = new Map<ContainerId, Ended>();
  /** One copy of each `parent` that `follow` has seen since the last collection. */
  readonly #parents = new Map<string, string>();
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
    const scanRuns = async (parent: string, executorId: string): Promise<void> => {
      const executor = await lstat(join(parent, executorId)).catch(() => {});
      if (!executor?.isDirectory()) return;
      const runs = join(parent, executorId, "runs");
      for (const name of await foldersIn(runs)) {
        // The agent named the directory after the container's id.
        const id = name as ContainerId;
        const endedMs = endings.get(id) ?? (await lstat(join(runs, id)).catch(() => {}))?.mtimeMs;
        if (endedMs !== undefined && !this.#ended.has(id))
          this.#ended.set(id, { parent, executorId, endedMs });
      }
    };
    for (const agentId of await foldersIn(join(workDirectory, "slaves"))) {
      const frameworks = join(workDirectory, "slaves", agentId, "frameworks");
      for (const frameworkId of await foldersIn(frameworks)) {
        const parent = executorsPath(workDirectory, { agentId, frameworkId });
        const executorIds = await readdir(parent).catch(() => []);
        for (let start = 0; start < executorIds.length; start += SCAN_BATCH) {
          const batch = executorIds.slice(start, start + SCAN_BATCH);
          await Promise.all(batch.map((executorId) => scanRuns(parent, executorId)));
        }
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
      const parent = executorsPath(this.#options.workDirectory, { agentId, frameworkId });
      if (!this.#parents.has(parent)) this.#parents.set(parent, parent);
      this.#ended.set(containerId, {
        parent: this.#parents.get(parent) ?? parent,
        executorId,
        endedMs,
      });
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
    this.#parents.clear();
    const isExpired = ({ endedMs }: Ended): boolean =>
      this.#options.nowMs() - endedMs >= this.ageAllowedMs;
    const expired: [ContainerId, Ended][] = [];
    for (const entry of this.#ended) if (isExpired(entry[1])) expired.push(entry);
    const batch: string[] = [];
    let batchSize = 1;
    for (const [containerId, ended] of expired.sort(([, a], [, b]) => a.endedMs - b.endedMs)) {
      if (!isExpired(ended)) break;
      if (this.#isLive(containerId)) continue;
      if (await this.#options.isHeld?.(containerId, { isDiskShort: this.#isDiskShort })) continue;
      this.#ended.delete(containerId);
      batch.push(join(ended.parent, ended.executorId, "runs", containerId));
      if (batch.length < batchSize) continue;
      await this.#remove(batch.splice(0));
      // Each removal frees space, which may spare the next sandbox. So the batches start small.
      await this.#updateMaxAge();
      batchSize = Math.min(2 * batchSize, REMOVAL_BATCH_MAX);
    }
    if (batch.length > 0) await this.#remove(batch);
  }

  async #remove(paths: readonly string[]): Promise<void> {
    const mounts = parseMountPoints(await readFile("/proc/self/mountinfo", "utf8"));
    const hasReserve = this.#makeTrash();
    const trashed = new Map<string, string>();
    for (const path of paths) {
      const inside = mounts.find((mount) => mount === path || mount.startsWith(`${path}/`));
      if (inside !== undefined) {
        this.#count(path, `${inside} is still mounted inside it`);
        continue;
      }
      const moved = join(this.#trash, randomUUID());
      try {
        renameSync(path, moved);
        trashed.set(path, moved);
        prune(path, this.#options.workDirectory);
      } catch (cause) {
        this.#count(path, errnoOf(cause) === "ENOENT" ? undefined : errnoOf(cause));
      }
    }
    const removed = await removeTree(...trashed.values());
    if (!hasReserve) keepStartReserve(this.#options.metaDirectory);
    for (const [path, moved] of trashed)
      this.#count(path, !removed.ok && existsSync(moved) ? removed.error : undefined);
  }

  /** `error` is a clause. */
  #count(path: string, error: string | undefined): void {
    if (error === undefined) this.succeeded++;
    else {
      this.failed++;
      this.#options.log(
        `cannot remove the sandbox ${path}: ${error}; this directory of a finished task still uses disk space`,
      );
    }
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
  /** Any directory on the disk to watch. A function may find that there is nothing to collect. */
  readonly directory: string | (() => Promise<string | undefined>);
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
    const { config, directory: where, prune, log, freeShare = shareOn } = this.#options;
    const directory = typeof where === "string" ? where : await where();
    if (directory === undefined) return;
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
