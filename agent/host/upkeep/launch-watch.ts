/**
 * Detects when this host cannot launch tasks, and when it can again.
 *
 * 1. One statfs(2) checks the disk every few seconds. A trial process is spawned only after a
 *    failed launch, and then until one succeeds.
 * 2. Recovery needs twice the minimum space, so that an agent near the limit does not flap.
 * 3. A full disk triggers garbage collection at once.
 */
import { statfs } from "node:fs/promises";
import { errnoOf } from "../../system/files.ts";
import { captureProgram } from "../../system/programs.ts";
import type { Log } from "../log.ts";
import { isReadOnly } from "../stored/work-directory.ts";

export interface LaunchWatchOptions {
  /** Any directory on the disk to watch. */
  readonly directory: string;
  /** Called when the obstacle changes: a clause, or undefined once launches work again. */
  readonly report: (obstacle: string | undefined) => void;
  /** Collects garbage. */
  readonly makeRoom: () => Promise<void>;
  readonly log: Log;
  /** Replaces the real trial. Resolves to an errno on failure. */
  readonly tryProcess?: () => Promise<string | undefined>;
}

/** Several times what a launch needs. */
const LEAST: Omit<DiskRoom, "share"> = { bytes: 1024 * 1024, inodes: 64 };
const CHECK_EVERY_MS = 5_000;

export class LaunchWatch {
  readonly #options: LaunchWatchOptions;
  #obstacle: string | undefined;
  /** A launch or the last trial process has failed. */
  #needsTrial = false;
  /** The time of the last trial. */
  #triedMs = -Infinity;
  #checking: Promise<void> | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: LaunchWatchOptions) {
    this.#options = options;
  }

  /** The timer does not keep the process alive. */
  start(): void {
    this.#timer ??= setInterval(() => void this.check(), CHECK_EVERY_MS).unref();
    void this.check();
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  launchFailed(): void {
    this.#needsTrial = true;
    // Rate-limited; the timer checks again soon.
    if (performance.now() - this.#triedMs >= CHECK_EVERY_MS) void this.check();
  }

  /** Concurrent calls share one check. */
  async check(): Promise<void> {
    this.#checking ??= this.#check().finally(() => {
      this.#checking = undefined;
    });
    await this.#checking;
  }

  async #check(): Promise<void> {
    const { directory } = this.#options;
    // Nothing can be deleted either.
    if (isReadOnly(directory))
      return this.#report(
        `the file system of ${directory} is read-only (EROFS); repair it, and mount it writable`,
      );
    let obstacle = await this.#diskObstacle();
    if (obstacle !== undefined) {
      this.#report(obstacle);
      await this.#options.makeRoom().catch(() => {});
      obstacle = await this.#diskObstacle();
    }
    obstacle ??= await this.#processObstacle();
    this.#report(obstacle);
  }

  async #diskObstacle(): Promise<string | undefined> {
    const { directory } = this.#options;
    const factor = this.#obstacle === undefined ? 1 : 2;
    try {
      const { bytes, inodes } = await roomOn(directory);
      if (bytes < factor * LEAST.bytes) return `the disk of ${directory} is full (ENOSPC)`;
      if (inodes < factor * LEAST.inodes) {
        return `the disk of ${directory} has no inodes left (ENOSPC)`;
      }
      return undefined;
    } catch (cause) {
      return `the disk of ${directory} cannot be used (${errnoOf(cause)})`;
    }
  }

  async #processObstacle(): Promise<string | undefined> {
    if (!this.#needsTrial) return undefined;
    this.#triedMs = performance.now();
    const errno = await (this.#options.tryProcess ?? tryProcess)();
    this.#needsTrial = errno !== undefined;
    return errno === undefined ? undefined : `the agent cannot start new processes (${errno})`;
  }

  #report(obstacle: string | undefined): void {
    if (obstacle === this.#obstacle) return;
    this.#obstacle = obstacle;
    const { log, report } = this.#options;
    log(
      obstacle === undefined
        ? "tasks can be started again, so this agent accepts new tasks"
        : `cannot start tasks: ${obstacle}; no new tasks are scheduled on this agent until this is fixed`,
    );
    report(obstacle);
  }
}

/** Undefined if a process starts and exits normally. */
async function tryProcess(): Promise<string | undefined> {
  const { code, signal, error } = await captureProgram("/bin/sh", ["-c", ":"], { stdio: "ignore" });
  if (error !== undefined) return errnoOf(error);
  return code === 0 ? undefined : String(signal ?? code);
}

/** Free space on a file system. Many small files exhaust inodes before bytes. */
interface DiskRoom {
  readonly bytes: number;
  /** Infinity where the file system does not count them. */
  readonly inodes: number;
  /** The free fraction of bytes or inodes, whichever is lower. */
  readonly share: number;
}

/** Throws file system errors. */
export async function roomOn(directory: string): Promise<DiskRoom> {
  const { bsize, blocks, bavail, files, ffree } = await statfs(directory);
  const ofBytes = blocks === 0 ? 1 : bavail / blocks;
  const ofInodes = files === 0 ? 1 : ffree / files;
  return {
    bytes: bavail * bsize,
    inodes: files === 0 ? Infinity : ffree,
    share: Math.min(ofBytes, ofInodes),
  };
}
