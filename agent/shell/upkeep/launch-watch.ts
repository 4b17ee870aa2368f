import { statfs } from "node:fs/promises";
import { captureProgram } from "../../containerizer/host/programs.ts";
import { errnoOf } from "../errno.ts";
import type { Log } from "../log.ts";

export interface LaunchWatchOptions {
  /** Any on the disk in question. */
  readonly directory: string;
  /**
   * Why nothing can be started, as a clause; undefined: it can. Called when that changes, for the
   * first time when something is in the way.
   */
  readonly tell: (obstacle: string | undefined) => void;
  /** Removes what may go. */
  readonly makeRoom: () => Promise<void>;
  readonly log: Log;
  /** Absent: as the machine says. The error is the system's short name of it. */
  readonly tryProcess?: () => Promise<string | undefined>;
}

/** What a task needs before its command begins, some times over. */
const LEAST: Omit<DiskRoom, "share"> = { bytes: 1024 * 1024, inodes: 64 };
const LOOK_EVERY_MS = 5_000;

export class LaunchWatch {
  readonly #options: LaunchWatchOptions;
  #obstacle: string | undefined;
  /** A launch has failed, or the last process that was tried. */
  #isInDoubt = false;
  /** When that was. */
  #triedMs = -Infinity;
  #looking: Promise<void> | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: LaunchWatchOptions) {
    this.#options = options;
  }

  /** Never keeps the process. */
  start(): void {
    this.#timer ??= setInterval(() => void this.look(), LOOK_EVERY_MS).unref();
    void this.look();
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  /** Of a task that could not be started, for whatever reason. */
  launchFailed(): void {
    this.#isInDoubt = true;
    // However many fail: the next look is never far.
    if (performance.now() - this.#triedMs >= LOOK_EVERY_MS) void this.look();
  }

  /** One look at a time; others wait for that one. */
  async look(): Promise<void> {
    this.#looking ??= this.#look().finally(() => {
      this.#looking = undefined;
    });
    await this.#looking;
  }

  async #look(): Promise<void> {
    let obstacle = await this.#diskObstacle();
    if (obstacle !== undefined) {
      this.#tell(obstacle);
      await this.#options.makeRoom().catch(() => {});
      obstacle = await this.#diskObstacle();
    }
    obstacle ??= await this.#processObstacle();
    this.#tell(obstacle);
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
    if (!this.#isInDoubt) return undefined;
    this.#triedMs = performance.now();
    const errno = await (this.#options.tryProcess ?? tryProcess)();
    this.#isInDoubt = errno !== undefined;
    return errno === undefined ? undefined : `no process can be started (${errno})`;
  }

  #tell(obstacle: string | undefined): void {
    if (obstacle === this.#obstacle) return;
    this.#obstacle = obstacle;
    const { log, tell } = this.#options;
    log(
      obstacle === undefined
        ? "tasks can be started again"
        : `no task can be started: ${obstacle}; nothing of this agent is offered until then`,
    );
    tell(obstacle);
  }
}

/** Undefined: one can be started, and ends as it should. */
async function tryProcess(): Promise<string | undefined> {
  const { code, signal, error } = await captureProgram("/bin/sh", ["-c", ":"], { stdio: "ignore" });
  if (error !== undefined) return errnoOf(error);
  return code === 0 ? undefined : String(signal ?? code);
}

/**
 * What is left of a file system. It has two ends: of bytes, and of inodes, of which every file and
 * folder takes one however small it is. Many small files use up those first.
 */
interface DiskRoom {
  readonly bytes: number;
  /** Infinity where the file system does not count them. */
  readonly inodes: number;
  /** Share that is free, 0 to 1, of what is scarcer. */
  readonly share: number;
}

/** `directory`: any on that file system. Throws what the system says. */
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
