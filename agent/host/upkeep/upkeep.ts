/**
 * The agent's periodic work: collects sandboxes and images, rotates and samples logs, and detects
 * when tasks cannot launch. A failure is logged and retried at the next interval.
 */

import { setImmediate } from "node:timers/promises";
import type { Change } from "../../../worker/std/table.ts";
import type { ExecutorRow, RunRow } from "../../core/rows.ts";
import type { AgentState } from "../../core/state.ts";
import { decodeStored } from "../../core/stored.ts";
import { errnoOf } from "../../system/files.ts";
import type { Log } from "../log.ts";
import { outputFolder, sandboxPath } from "../sandbox.ts";
import { diskPressure } from "./disk-pressure.ts";
import { LaunchWatch, roomOn } from "./launch-watch.ts";
import { cutEndedLogs, type LogDrop, type LogRotationOptions, rotateLogs } from "./log-rotation.ts";
import { LogTimes } from "./log-times.ts";
import type { ImageCollector, SandboxCollector } from "./sandbox-collector.ts";

export interface UpkeepOptions extends LogWatchOptions {
  readonly collector: SandboxCollector;
  /** Of the agent's own store and of Docker, with the same interval. */
  readonly images?: readonly ImageCollector[];
  /** Interval between disk checks. */
  readonly diskWatchMs: number;
  /** Called when the result of `diskPressure` changes. */
  readonly onDiskPressure: (percent: number | undefined) => void;
}

export class Upkeep {
  readonly #options: UpkeepOptions;
  readonly collector: SandboxCollector;
  readonly logs: LogWatch;
  #launches: LaunchWatch | undefined;
  #pressure: number | undefined;
  #pruning: Promise<void> | undefined;
  readonly #timers: NodeJS.Timeout[] = [];

  constructor(options: UpkeepOptions) {
    this.#options = options;
    this.collector = options.collector;
    this.logs = new LogWatch(options);
  }

  /** The timers do not keep the process alive. For the callback, see `LaunchWatchOptions`. */
  start(reportObstacle: (obstacle: string | undefined) => void): void {
    const { diskWatchMs, images, workDirectory, log } = this.#options;
    const { collector, logs } = this;
    void this.#guarded(() => collector.scan().then(() => this.#makeRoom()));
    this.#every(diskWatchMs, () => this.#makeRoom());
    this.#every(PRESSURE_WATCH_MS, () => this.#checkPressure());
    if (images?.[0]) this.#every(images[0].everyMs, () => this.#collectImages());
    logs.cutEnded();
    this.#every(LOG_WATCH_MS, () => logs.rotateAll());
    this.#every(GROWTH_WATCH_MS, () => logs.checkGrowth());
    this.#every(SAMPLE_MS, () => logs.sampleTimes());
    this.#launches = new LaunchWatch({
      directory: workDirectory,
      report: reportObstacle,
      log,
      makeRoom: () => this.#makeRoom(),
    });
    this.#launches.start();
  }

  stop(): void {
    for (const timer of this.#timers.splice(0)) clearInterval(timer);
    this.#launches?.stop();
  }

  /** Receives every committed Change. */
  follow(changes: readonly Change[]): void {
    this.collector.follow(changes);
    this.logs.follow(changes);
    if (changes.some(isFailedLaunch)) this.#launches?.launchFailed();
  }

  /** Resolves when the rotations that have begun are done. */
  async logsSettled(): Promise<void> {
    await this.logs.idle();
  }

  /** Images go first, because they can be downloaded again. */
  async #makeRoom(): Promise<void> {
    await this.#collectImages();
    await this.#guarded(() => this.collector.collect());
  }

  /** Concurrent calls share one run, so that none returns before the space is free. */
  #collectImages(): Promise<void> {
    const collect = async (): Promise<void> => {
      for (const each of this.#options.images ?? []) await this.#guarded(() => each.collect());
    };
    this.#pruning ??= collect().finally(() => {
      this.#pruning = undefined;
    });
    return this.#pruning;
  }

  async #checkPressure(): Promise<void> {
    const pressure = await diskPressure(this.#options.workDirectory, this.#pressure);
    if (pressure !== this.#pressure) this.#options.onDiskPressure(pressure);
    this.#pressure = pressure;
  }

  /** Skips a tick while the previous run is still busy. */
  #every(ms: number, work: () => Promise<void>): void {
    let busy = false;
    const timer = setInterval(() => {
      if (busy) return;
      busy = true;
      void this.#guarded(work).finally(() => {
        busy = false;
      });
    }, ms);
    this.#timers.push(timer.unref());
  }

  async #guarded(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (cause) {
      this.#options.log(`disk cleanup failed, and will be retried: ${errnoOf(cause)}`);
    }
  }
}

function isFailedLaunch({ table, after }: Change): boolean {
  if (table !== "run" || after === undefined) return false;
  // The table's name determines the row's type.
  const { stage, status } = after as RunRow;
  if (stage.state !== "ENDED" || status === undefined) return false;
  return decodeStored("mesos.v1.TaskStatus", status).reason === "REASON_CONTAINER_LAUNCH_FAILED";
}

/**
 * `LogWatch` checks the sizes of logs:
 *
 * 1. every 10 s, for all live tasks;
 * 2. sooner if the disk has lost one log's worth of space, polled by one statfs(2) per second;
 * 3. when a container ends, since a short task misses the periodic check.
 */
interface LogWatchOptions {
  readonly workDirectory: string;
  /** Read-only. */
  readonly state: AgentState;
  /** Undefined disables log rotation. */
  readonly rotation: Omit<LogRotationOptions, "log"> | undefined;
  readonly log: Log;
}

/** Sandboxes checked before yielding: a millisecond or two of work. */
const SLICE_SANDBOXES = 200;
const LOG_WATCH_MS = 10_000;
const GROWTH_WATCH_MS = 1_000;
const PRESSURE_WATCH_MS = 10_000;
const SAMPLE_MS = 1_000;

export interface LogListener {
  /** Some task or executor has exited. */
  onExit(): void;
  /** See `LogRotationOptions`. Must not reject. */
  beforeDrop(drop: LogDrop): Promise<void>;
}

export class LogWatch {
  readonly #options: LogWatchOptions;
  /** Serializes the work, because a task may end while its log is being rotated. */
  #last: Promise<void> = Promise.resolve();
  /** The most free space seen since the last check of the logs. */
  #roomBytes = 0;
  readonly #times: LogTimes;
  /** Where the next sample continues among the live tasks. */
  #sampledTo = 0;
  readonly #listeners = new Set<LogListener>();

  constructor(options: LogWatchOptions) {
    this.#options = options;
    this.#times = new LogTimes(options.log);
  }

  /** Takes one slice of the sandboxes, so more tasks mean coarser times, and not more work. */
  async sampleTimes(): Promise<void> {
    await this.#enqueue(async () => {
      const writers = this.#writers();
      const from = this.#sampledTo < writers.length ? this.#sampledTo : 0;
      this.#sampledTo = from + SLICE_SANDBOXES;
      for (const sandboxOf of writers.slice(from, this.#sampledTo))
        this.#times.sample(sandboxOf(), Date.now());
    });
  }

  async rotateAll(): Promise<void> {
    const { workDirectory } = this.#options;
    const rotation = this.#rotation();
    if (rotation === undefined) return;
    const sandboxes = new Set(this.#writers().map((sandboxOf) => sandboxOf()));
    for (const [at, sandbox] of [...sandboxes].entries()) {
      await this.#enqueue(() => rotateLogs(sandbox, rotation));
      if (at % SLICE_SANDBOXES === SLICE_SANDBOXES - 1) await setImmediate();
    }
    this.#roomBytes = (await roomOn(workDirectory)).bytes;
  }

  /** Checks the logs if free space has dropped sharply. */
  async checkGrowth(): Promise<void> {
    const { state, workDirectory, rotation } = this.#options;
    if (rotation === undefined || state.run.size + state.executor.size === 0) return;
    const { bytes } = await roomOn(workDirectory);
    if (this.#roomBytes - bytes >= rotation.bytesMax) await this.rotateAll();
    else this.#roomBytes = Math.max(this.#roomBytes, bytes);
  }

  /** Receives every committed Change. */
  follow(changes: readonly Change[]): void {
    for (const { table, before, after } of changes) {
      if (before === undefined) continue;
      // The table's name determines the row's type.
      if (table === "run") {
        const [was, is] = [before as RunRow, after as RunRow | undefined];
        const hasEnded = isLive(was) && (is === undefined || !isLive(is));
        if (hasEnded && was.entrustedBy === undefined) this.#cut(this.#sandboxOf(was));
      } else if (table === "executor") {
        const [was, is] = [before as ExecutorRow, after as ExecutorRow | undefined];
        const hasEnded = hasOutput(was) && (is === undefined || !hasOutput(is));
        if (hasEnded) this.#cut(sandboxPath(this.#options.workDirectory, was));
      }
    }
  }

  /** Catches up on runs that ended just before the last agent process did. */
  cutEnded(): void {
    for (const run of this.#options.state.run.values()) {
      if (!isLive(run) && run.entrustedBy === undefined) this.#cut(this.#sandboxOf(run));
    }
  }

  /** Resolves when the work queued so far is done. */
  async idle(): Promise<void> {
    await this.#last;
  }

  /** Runs `work` while no log is being rotated. It must be brief, and must not reject. */
  betweenRotations<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(work);
    this.#last = result.then(() => {});
    return result;
  }

  /** Returns a function that removes the listener. */
  listen(listener: LogListener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  #rotation(): LogRotationOptions | undefined {
    const { rotation, log } = this.#options;
    const beforeDrop = async (drop: LogDrop): Promise<void> => {
      for (const listener of this.#listeners) await listener.beforeDrop(drop);
    };
    return rotation && { ...rotation, log, beforeDrop };
  }

  #cut(sandbox: string): void {
    const rotation = this.#rotation();
    void this.#enqueue(async () => {
      this.#times.finish(sandbox, Date.now());
      if (rotation !== undefined) await cutEndedLogs(sandbox, rotation);
    });
    for (const listener of this.#listeners) listener.onExit();
  }

  /** The live tasks and executors. A path costs more than a row, so each is made on demand. */
  #writers(): readonly (() => string)[] {
    const { state, workDirectory } = this.#options;
    return [
      ...[...state.run.values()].filter(isLive).map((run) => () => this.#sandboxOf(run)),
      ...[...state.executor.values()]
        .filter(hasOutput)
        .map((row) => () => sandboxPath(workDirectory, row)),
    ];
  }

  /** `work` must not reject. */
  #enqueue(work: () => Promise<void>): Promise<void> {
    this.#last = this.#last.then(work);
    return this.#last;
  }

  #sandboxOf(run: RunRow): string {
    return outputFolder(this.#options.workDirectory, run);
  }
}

function isLive({ stage }: RunRow): boolean {
  return stage.state !== "ENDED";
}

/** The built-in executor has no process, so it writes nothing. */
function hasOutput({ process, stage }: ExecutorRow): boolean {
  return process !== undefined && stage === "RUNNING";
}
