/**
 * Decides when the last output of ended tasks goes to the cluster's bucket.
 *
 * 1. No status update waits for an upload.
 * 2. Once the master has answered that it has no bucket, nothing is noted, read or sent.
 * 3. A run is noted before its end is committed, and until it is uploaded or given up.
 */
import type { Change } from "../../../worker/std/table.ts";
import type { LeaveReason } from "../host.ts";
import type { Log } from "../log.ts";
import { type BatchPorts, uploadBatch } from "./batch.ts";
import { type EndedRun, endedRuns } from "./ended-runs.ts";
import { PendingUploads } from "./pending-uploads.ts";

export interface UploaderOptions extends BatchPorts {
  /** For the notes; private to the agent. */
  readonly directory: string;
  readonly log: Log;
  /** The master's limit for each stream: 0 without a bucket, undefined before its first answer. */
  tailBytes(): number | undefined;
  /** Resolves when no log is being rotated. */
  logsSettled(): Promise<void>;
}

/** Tasks that end within this time share a request. */
const GATHER_MS = 1_000;
const RETRY_MAX_MS = 300_000;
/** While a fleet keeps the machine on for these uploads. */
const FINISHING_RETRY_MAX_MS = 10_000;
const PENDING_MAX = 5_000;
const PENDING_MAX_MS = 24 * 3_600_000;
/** How long uploads may delay the exit. After a signal, a next process usually finishes them. */
const LEAVING_MS = { afterSignal: 2_000, forGood: 20_000 };
const FULL_DISK_MS = 5_000;

export class OutputUploader {
  readonly #options: UploaderOptions;
  readonly #pending: PendingUploads;
  #timer: NodeJS.Timeout | undefined;
  #running: Promise<void> | undefined;
  /** Consecutive batches in which every run has failed. */
  #failures = 0;
  #trouble: string | undefined;
  /** Each resolves a call of `finish`. */
  readonly #finishing: (() => void)[] = [];

  constructor(options: UploaderOptions) {
    this.#options = options;
    this.#pending = new PendingUploads(options.directory, options.log);
    this.#schedule();
  }

  /** Call this before committing the Changes. */
  note(changes: readonly Change[]): void {
    const { state, tailBytes } = this.#options;
    if (tailBytes() === 0) return;
    const runs = endedRuns(state, changes, Date.now());
    for (const run of runs) this.#pending.add(run);
    // A drained machine may be switched off at any moment.
    if (runs.length > 0 && state.drain.size > 0) setImmediate(() => void this.flush());
    else this.#schedule();
  }

  /** Uploads until nothing is left or a whole batch fails. Concurrent calls share the work. */
  flush(): Promise<void> {
    this.#running ??= this.#uploadAll().finally(() => {
      clearTimeout(this.#timer);
      this.#timer = undefined;
      this.#running = undefined;
      if (this.#pending.size === 0) for (const resolve of this.#finishing.splice(0)) resolve();
      this.#schedule();
    });
    return this.#running;
  }

  /** Uploads at once. Resolves when every run is uploaded or given up, at most a day after it. */
  async finish(): Promise<void> {
    const finished = new Promise<void>((resolve) => this.#finishing.push(resolve));
    await this.flush();
    const left = this.#pending.size;
    if (left > 0)
      this.#options.log(`this machine stays on until the logs of ${left} tasks are uploaded`);
    await finished;
  }

  /** Whether a sandbox must stay. A failing bucket must not keep a disk full. */
  async holds(sandboxId: string, { isDiskShort }: { isDiskShort: boolean }): Promise<boolean> {
    const waiting = () => this.#pending.list().filter((run) => run.sandboxId === sandboxId);
    if (waiting().length === 0) return false;
    if (!isDiskShort) return true;
    if (this.#failures === 0 && !(await endsWithin(FULL_DISK_MS, this.flush()))) this.#failures++;
    this.#giveUp(waiting(), "the disk is low on space");
    return false;
  }

  /** Makes the last attempt of this process, and then calls `exit`. */
  async leave({ type }: LeaveReason, exit: () => void): Promise<void> {
    const { tailBytes, log } = this.#options;
    if (this.#pending.size > 0 && tailBytes()) {
      const isForGood = type === "ASKED" || type === "MASTER_SHUTDOWN";
      // Twice, because closing the link has broken the requests that were in flight.
      const attempts = this.flush().then(() => this.flush());
      await endsWithin(isForGood ? LEAVING_MS.forGood : LEAVING_MS.afterSignal, attempts);
      const left = this.#pending.size;
      if (left > 0)
        log(
          `the agent is exiting, but the logs of ${left} tasks have not been uploaded to the bucket; they remain in the tasks' sandboxes`,
        );
    }
    exit();
  }

  #schedule(): void {
    if (this.#pending.size === 0) return;
    const longestMs = this.#finishing.length > 0 ? FINISHING_RETRY_MAX_MS : RETRY_MAX_MS;
    const delayMs = Math.min(GATHER_MS * 2 ** this.#failures, longestMs);
    this.#timer ??= setTimeout(() => void this.flush(), delayMs * (1 - Math.random() / 2)).unref();
  }

  async #uploadAll(): Promise<void> {
    for (;;) {
      const tailBytes = this.#options.tailBytes();
      if (tailBytes === 0) for (const run of this.#pending.list()) this.#pending.remove(run);
      if (!tailBytes) return;
      this.#prune();
      const runs = this.#pending.list();
      if (runs.length === 0) return;
      await this.#options.logsSettled();
      const outcomes = await uploadBatch(this.#options, runs, tailBytes);
      for (const [run, { ok }] of outcomes) {
        if (ok) this.#pending.remove(run);
        else this.#pending.moveToEnd(run);
      }
      const problems = [...outcomes.values()].flatMap((outcome) =>
        outcome.ok ? [] : outcome.error,
      );
      this.#logTrouble(problems[0]);
      this.#failures = problems.length === outcomes.size ? this.#failures + 1 : 0;
      if (this.#failures > 0) return;
    }
  }

  #prune(): void {
    const ownId = this.#options.state.agent.get("agent")?.id;
    const foreign = this.#pending.list().filter(({ agentId }) => agentId !== ownId);
    this.#giveUp(foreign, "the agent has a new ID, and these tasks ran under the old one");
    const overdue = this.#pending
      .list()
      .sort((a, b) => b.endedMs - a.endedMs)
      .filter(({ endedMs }, at) => at >= PENDING_MAX || Date.now() - endedMs > PENDING_MAX_MS);
    this.#giveUp(overdue, "the upload backlog is too large or too old");
  }

  #giveUp(runs: readonly EndedRun[], why: string): void {
    for (const run of runs) this.#pending.remove(run);
    if (runs.length > 0)
      this.#options.log(
        `the logs of ${runs.length} tasks will not be uploaded to the bucket: ${why}`,
      );
  }

  #logTrouble(trouble: string | undefined): void {
    if (trouble === this.#trouble) return;
    this.#trouble = trouble;
    this.#options.log(
      trouble === undefined
        ? "uploading task logs works again"
        : `cannot upload task logs: ${trouble}; retrying`,
    );
  }
}

function endsWithin(limitMs: number, work: Promise<void>): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => resolve(false), limitMs);
    work.then(() => resolve(true), reject).finally(() => clearTimeout(timer));
  });
}
