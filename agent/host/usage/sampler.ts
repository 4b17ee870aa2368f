/**
 * Decides when the agent measures its tasks, and when it sends the samples.
 *
 * 1. No timer is set without a running task, and neither a launch nor an end waits for a reading.
 * 2. A sample is sent until the master confirms it. The master skips repeats.
 * 3. The meters are kept before a batch leaves, so totals do not fall when the agent restarts.
 */
import type * as link from "../../../worker/protocol/link/messages.ts";
import {
  SAMPLE_BATCH_MS,
  SAMPLE_MS,
  WATCHED_SAMPLE_MS,
} from "../../../worker/protocol/link/usage.ts";
import { least } from "../../../worker/std/least.ts";
import type { Change } from "../../../worker/std/table.ts";
import type { ExecutorRow, RunRow } from "../../core/rows.ts";
import type { Runtime, UsageSource } from "../ports.ts";
import { takeSample } from "./meter.ts";
import { type Measurer, type MeteredRun, Meters } from "./meters.ts";

export interface SamplerPorts {
  readonly runtime: Pick<Runtime, "nowMs" | "after" | "log">;
  readonly containerizer: Measurer;
  /** Calls `confirmed` if the master has got the batch. */
  send(batch: link.UsageReport, confirmed: () => void): void;
  /** Stores a text for the next process's `start`. */
  keep(text: string): void;
  /** A task has started, or was recovered. */
  started?(run: RunRow): void;
}

/** Young tasks are read more often, so that short ones have totals for their memory too. */
const FIRST_READING_MS = 1_000;
const YOUNG_READING_MS = 10_000;
const SAMPLES_PER_REPORT = 2_000;

export class Sampler implements UsageSource {
  readonly #ports: SamplerPorts;
  readonly #meters: Meters;
  #youngDueMs: number | undefined;
  #sampleDueMs: number | undefined;
  #sendDueMs = 0;
  #watchedUntilMs = 0;
  #cancelTimer: (() => void) | undefined;
  #isReading = false;
  #isClosed = false;

  constructor(ports: SamplerPorts) {
    this.#ports = ports;
    this.#meters = new Meters(ports.containerizer, () => ports.runtime.nowMs());
  }

  start(runs: Iterable<RunRow>, kept: string | undefined): void {
    this.#meters.recover(runs, kept);
    for (const { run } of this.#meters.running()) this.#taskStarted(run);
  }

  /** Takes committed Changes, before their effects are performed. */
  follow(changes: readonly Change[]): void {
    // The table name determines the row type.
    for (const { table, before, after } of changes) {
      if (table === "executor" && !after)
        this.#meters.forgetContainer((before as ExecutorRow).containerId);
      if (table !== "run") continue;
      if (after === undefined) this.#meters.forgetRun(before as RunRow);
      else if (this.#meters.follow(after as RunRow)) this.#taskStarted(after as RunRow);
    }
  }

  watch(durationMs: number): void {
    const nowMs = this.#ports.runtime.nowMs();
    if (nowMs >= this.#watchedUntilMs && this.#sampleDueMs !== undefined) this.#sampleDueMs = nowMs;
    this.#watchedUntilMs = nowMs + durationMs;
    this.#setTimer();
  }

  withEnds(updates: readonly link.StatusUpdate[]): Pick<link.ReportRequest, "updates" | "usage"> {
    const ended = new Set(updates.flatMap((update) => this.#meters.ended(update) ?? []));
    const runs = firstBatch([...ended]);
    return {
      updates: updates.map((update) => this.#meters.withTotals(update)),
      usage: runs.length > 0 ? this.#reportOf(runs) : undefined,
    };
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelTimer?.();
    this.#keep();
  }

  /** Reads the running tasks now, without taking a sample. */
  async readAll(): Promise<readonly MeteredRun[]> {
    await this.#read(() => true);
    return this.#meters.running();
  }

  async #read(isWanted: (meter: MeteredRun["meter"]) => boolean): Promise<void> {
    await this.#meters
      .read(isWanted)
      .catch((cause) =>
        this.#ports.runtime.log(
          `cannot measure the resource usage of tasks: ${cause}; the tasks are not affected, and the agent will try again`,
        ),
      );
  }

  #taskStarted(run: RunRow): void {
    this.#ports.started?.(run);
    const nowMs = this.#ports.runtime.nowMs();
    if (this.#sampleDueMs === undefined) {
      this.#sampleDueMs = nowMs + this.#intervalMs(nowMs);
      this.#sendDueMs = nowMs + SAMPLE_BATCH_MS;
    }
    this.#youngDueMs = least([this.#youngDueMs, nowMs + FIRST_READING_MS]);
    this.#setTimer();
  }

  #intervalMs(nowMs: number): number {
    return nowMs < this.#watchedUntilMs ? WATCHED_SAMPLE_MS : SAMPLE_MS;
  }

  #setTimer(): void {
    const { runtime } = this.#ports;
    const dueMs = least([this.#youngDueMs, this.#sampleDueMs]);
    this.#cancelTimer?.();
    if (dueMs === undefined || this.#isReading || this.#isClosed) return;
    this.#cancelTimer = runtime.after(
      Math.max(0, dueMs - runtime.nowMs()),
      () => void this.#tick(dueMs),
    );
  }

  async #tick(dueMs: number): Promise<void> {
    const { runtime } = this.#ports;
    // Node's timers may fire a little early.
    const nowMs = Math.max(dueMs, runtime.nowMs());
    const isSample = nowMs >= (this.#sampleDueMs ?? 0);
    if (isSample) this.#sampleDueMs = nowMs + this.#intervalMs(nowMs);
    this.#youngDueMs = undefined;
    this.#isReading = true;
    await this.#read(
      (meter) =>
        isSample || !meter.used || (isYoung(meter) && nowMs - meter.readMs > YOUNG_READING_MS / 2),
    );
    this.#isReading = false;
    if (this.#isClosed) return;
    const meters = this.#meters.running().map(({ meter }) => meter);
    if (isSample) for (const meter of meters) takeSample(meter);
    if (isSample && (nowMs >= this.#sendDueMs || nowMs < this.#watchedUntilMs)) {
      this.#keep();
      this.#send(nowMs);
    }
    if (meters.some(isYoung)) this.#youngDueMs ??= nowMs + YOUNG_READING_MS;
    if (meters.length === 0) this.#sampleDueMs = undefined;
    this.#setTimer();
  }

  /** Sends one report after the other. After a failure, the next sample tries again. */
  #send(sampledMs: number): void {
    const runs = firstBatch(this.#meters.running());
    if (runs.length === 0) {
      this.#sendDueMs = sampledMs + SAMPLE_BATCH_MS;
      return;
    }
    const sent = new Set(runs.flatMap(({ meter }) => meter.unsent));
    for (const { meter } of runs) meter.wasSent = true;
    this.#ports.send(this.#reportOf(runs), () => {
      for (const { meter } of runs)
        meter.unsent = meter.unsent.filter((sample) => !sent.has(sample));
      this.#send(sampledMs);
    });
  }

  #reportOf(runs: readonly MeteredRun[]): link.UsageReport {
    const tasks = runs.map(({ run, meter }) => ({
      task: {
        framework_id: { value: run.frameworkId },
        task_id: { value: run.taskId },
        run_number: BigInt(run.runNumber),
      },
      samples: meter.unsent,
    }));
    return { clock_ms: this.#ports.runtime.nowMs(), tasks };
  }

  #keep(): void {
    const text = this.#meters.textToKeep();
    if (text !== undefined) this.#ports.keep(text);
  }
}

/** It has no sample yet. */
function isYoung({ wasSent, unsent }: MeteredRun["meter"]): boolean {
  return !wasSent && unsent.length === 0;
}

/** The runs with unsent samples that fit into one report. */
function firstBatch(runs: readonly MeteredRun[]): readonly MeteredRun[] {
  let count = 0;
  return runs.filter(({ meter: { unsent } }) => {
    count += unsent.length;
    return unsent.length > 0 && count <= SAMPLES_PER_REPORT;
  });
}
