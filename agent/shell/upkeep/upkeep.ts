/**
 * What an agent does now and then beside its tasks: removes old sandboxes and images, keeps logs
 * within their bounds, notices when nothing can be started. A failure is logged and the next time
 * comes.
 */
import { setImmediate } from "node:timers/promises";
import type { Change } from "../../../worker/std/table.ts";
import { type ExecutorRow, executorContainer, type RunRow } from "../../core/rows.ts";
import type { AgentState } from "../../core/state.ts";
import { decodeStored } from "../../core/stored.ts";
import { errnoOf } from "../errno.ts";
import type { Log } from "../log.ts";
import { sandboxPath, taskSandboxPath } from "../sandbox.ts";
import { LaunchWatch, roomOn } from "./launch-watch.ts";
import { cutEndedLogs, type LogRotationOptions, rotateLogs } from "./log-rotation.ts";
import type { ImageCollector, SandboxCollector } from "./sandbox-collector.ts";

export interface UpkeepOptions extends Omit<LogWatchOptions, "rotation"> {
  readonly collector: SandboxCollector;
  /** Undefined: images stay. */
  readonly images?: ImageCollector | undefined;
  /** How often the disk is looked at, ms. */
  readonly diskWatchMs: number;
  /** Undefined: logs grow as they like. */
  readonly rotation: LogWatchOptions["rotation"] | undefined;
}

export class Upkeep {
  readonly #options: UpkeepOptions;
  readonly collector: SandboxCollector;
  readonly #logs: LogWatch | undefined;
  #launches: LaunchWatch | undefined;
  readonly #timers: NodeJS.Timeout[] = [];

  constructor(options: UpkeepOptions) {
    this.#options = options;
    this.collector = options.collector;
    const { rotation } = options;
    this.#logs = rotation && new LogWatch({ ...options, rotation });
  }

  /**
   * Never keeps the process. `tellObstacle`: why nothing can be started on this machine, as a
   * clause; undefined: it can again.
   */
  start(tellObstacle: (obstacle: string | undefined) => void): void {
    const { diskWatchMs, images, workDirectory, log } = this.#options;
    const { collector } = this;
    const logs = this.#logs;
    void this.#guarded(() => collector.scan().then(() => collector.collect()));
    this.#every(diskWatchMs, () => collector.collect());
    if (images !== undefined) this.#every(images.everyMs, () => images.collect());
    if (logs !== undefined) {
      logs.cutEnded();
      this.#every(LOG_WATCH_MS, () => logs.rotateAll());
      this.#every(GROWTH_WATCH_MS, () => logs.lookAtGrowth());
    }
    this.#launches = new LaunchWatch({
      directory: workDirectory,
      tell: tellObstacle,
      log,
      makeRoom: () => this.#makeRoom(),
    });
    this.#launches.start();
  }

  stop(): void {
    for (const timer of this.#timers.splice(0)) clearInterval(timer);
    this.#launches?.stop();
  }

  /** Told of all Changes, once they are committed. */
  follow(changes: readonly Change[]): void {
    this.collector.follow(changes);
    this.#logs?.follow(changes);
    if (changes.some(isFailedLaunch)) this.#launches?.launchFailed();
  }

  async #makeRoom(): Promise<void> {
    await this.#guarded(() => this.collector.collect());
    await this.#guarded(async () => this.#options.images?.collect());
  }

  /** The next time begins after this one has ended. */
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
      this.#options.log(`upkeep failed, and is tried again: ${errnoOf(cause)}`);
    }
  }
}

function isFailedLaunch({ table, after }: Change): boolean {
  if (table !== "run" || after === undefined) return false;
  // The row of a table is one of that table's rows.
  const { stage, status } = after as RunRow;
  if (stage.state !== "ENDED" || status === undefined) return false;
  return decodeStored("mesos.v1.TaskStatus", status).reason === "REASON_CONTAINER_LAUNCH_FAILED";
}

/**
 * Decides when the logs of tasks are looked at; what is too large is rotated.
 *
 * 1. All of those that live, every 10 s. 2. Sooner when the disk has lost as much room as one log
 * may take: that is asked every second with one statfs(2), however many tasks there are. 3. Those
 * of a container that has ended, once more: a task that lives for a second is in no list.
 */
interface LogWatchOptions {
  readonly workDirectory: string;
  /** Only read here. */
  readonly state: AgentState;
  readonly rotation: Omit<LogRotationOptions, "log">;
  readonly log: Log;
}

/** Looked at in one go: a millisecond or two. */
const SLICE_SANDBOXES = 200;
const LOG_WATCH_MS = 10_000;
const GROWTH_WATCH_MS = 1_000;

export class LogWatch {
  readonly #options: LogWatchOptions;
  /** One sandbox is worked on at a time: a log that is being rotated may end. */
  #last: Promise<void> = Promise.resolve();
  /** Free on the disk, bytes: the most since the logs were looked at. */
  #roomBytes = 0;

  constructor(options: LogWatchOptions) {
    this.#options = options;
  }

  /** Looks at the logs of every task that lives. */
  async rotateAll(): Promise<void> {
    const { state, workDirectory, rotation, log } = this.#options;
    const sandboxes = new Set<string>();
    for (const run of state.run.values()) if (isLive(run)) sandboxes.add(this.#sandboxOf(run));
    for (const row of state.executor.values()) {
      if (hasOutput(row)) sandboxes.add(sandboxPath(workDirectory, row));
    }
    for (const [at, sandbox] of [...sandboxes].entries()) {
      await this.#inTurn(() => rotateLogs(sandbox, { ...rotation, log }));
      if (at % SLICE_SANDBOXES === SLICE_SANDBOXES - 1) await setImmediate();
    }
    this.#roomBytes = (await roomOn(workDirectory)).bytes;
  }

  /** Looks at the logs if something has taken much of the disk since the last time. */
  async lookAtGrowth(): Promise<void> {
    const { state, workDirectory, rotation } = this.#options;
    if (state.run.size + state.executor.size === 0) return;
    const { bytes } = await roomOn(workDirectory);
    if (this.#roomBytes - bytes >= rotation.bytesMax) await this.rotateAll();
    else this.#roomBytes = Math.max(this.#roomBytes, bytes);
  }

  /** Told of all Changes, once they are committed. */
  follow(changes: readonly Change[]): void {
    for (const { table, before, after } of changes) {
      if (before === undefined) continue;
      // Each row is one of the table that it stands beside.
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

  /** What ended just before the last agent process did. */
  cutEnded(): void {
    for (const run of this.#options.state.run.values()) {
      if (!isLive(run) && run.entrustedBy === undefined) this.#cut(this.#sandboxOf(run));
    }
  }

  /** Resolves when what was begun by now is done. */
  async idle(): Promise<void> {
    await this.#last;
  }

  #cut(sandbox: string): void {
    const { rotation, log } = this.#options;
    void this.#inTurn(() => cutEndedLogs(sandbox, { ...rotation, log }));
  }

  /** `work` never fails. */
  #inTurn(work: () => Promise<void>): Promise<void> {
    this.#last = this.#last.then(work);
    return this.#last;
  }

  /** Where the run's own output goes; of an entrusted one, that of its executor. */
  #sandboxOf(run: RunRow): string {
    const { agentId, frameworkId, executorId, containerId, parentId, entrustedBy } = run;
    const place = { agentId, frameworkId, executorId, containerId: executorContainer(run) };
    const outer = sandboxPath(this.#options.workDirectory, place);
    const isOwn = parentId === undefined || entrustedBy !== undefined;
    return isOwn ? outer : taskSandboxPath(outer, containerId);
  }
}

function isLive({ stage }: RunRow): boolean {
  return stage.state !== "ENDED";
}

/** The built-in executor is no process, and writes nothing. */
function hasOutput({ process, stage }: ExecutorRow): boolean {
  return process !== undefined && stage === "RUNNING";
}
