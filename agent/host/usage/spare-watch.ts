/**
 * Decides when the agent estimates its spare CPUs, and when it reports them.
 *
 * 1. A timer is set only during the master's lease, or while a task runs on spare CPUs.
 * 2. Reports are sent only during the lease, and repeated until the master confirms one.
 */
import type * as link from "../../../worker/protocol/link/messages.ts";
import type { ContainerId } from "../../containerizer/containerizer.ts";
import type { Runtime } from "../ports.ts";
import { type Round, SpareEstimator } from "./spare-estimator.ts";

export const SPARE_ROUND_MS = 5_000;
/** A rise wakes the frameworks, so it waits this long after the last report. A fall does not. */
const RISE_PAUSE_MS = 30_000;

export type Readings = Omit<Round, "nowMs">;

export interface SpareWatchPorts {
  readonly runtime: Pick<Runtime, "nowMs" | "after">;
  /** Thousandths. */
  readonly cores: number;
  /** Calls `done` once. */
  read(done: (readings: Readings) => void): void;
  /** Calls `confirmed` if the master has got the estimate. */
  send(estimate: link.SpareEstimate, confirmed: () => void): void;
  preempt(executor: ContainerId): void;
}

export class SpareWatch {
  readonly #ports: SpareWatchPorts;
  /** Undefined while nothing is measured. */
  #estimator: SpareEstimator | undefined;
  #leaseEndsMs = Number.NEGATIVE_INFINITY;
  #report = { number: 0, spare: 0, sentMs: Number.NEGATIVE_INFINITY };
  #owesReport = false;
  #hasNewTask = false;
  #cancelTimer: (() => void) | undefined;
  #isClosed = false;

  constructor(ports: SpareWatchPorts) {
    this.#ports = ports;
  }

  /** In CPUs. */
  get offered(): number {
    return this.#ports.runtime.nowMs() < this.#leaseEndsMs ? this.#report.spare / 1_000 : 0;
  }

  /** The master may have restarted and forgotten the estimate, so it gets it again. */
  ask(durationMs: number): void {
    this.#leaseEndsMs = this.#ports.runtime.nowMs() + durationMs;
    this.#owesReport ||= this.#report.spare > 0;
    this.#start();
  }

  spareTaskStarted(): void {
    // A reading in progress does not include it.
    this.#hasNewTask = true;
    this.#start();
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelTimer?.();
  }

  #start(): void {
    if (this.#estimator !== undefined || this.#isClosed) return;
    this.#estimator = new SpareEstimator(this.#ports.cores);
    this.#measureAfter(0, this.#estimator);
  }

  #measureAfter(delayMs: number, estimator: SpareEstimator): void {
    this.#cancelTimer = this.#ports.runtime.after(delayMs, () => {
      this.#hasNewTask = false;
      this.#ports.read((readings) => this.#isClosed || this.#take(readings, estimator));
    });
  }

  #take(readings: Readings, estimator: SpareEstimator): void {
    const nowMs = this.#ports.runtime.nowMs();
    const { spare, starved } = estimator.take({ ...readings, nowMs });
    const isAsked = nowMs < this.#leaseEndsMs;
    if (isAsked) this.#reportIfDue(spare, nowMs);
    for (const executor of starved) this.#ports.preempt(executor);
    if (isAsked || this.#hasNewTask || readings.tasks.some(({ kind }) => kind === "SPARE"))
      this.#measureAfter(SPARE_ROUND_MS, estimator);
    else this.#estimator = undefined;
  }

  #reportIfDue(spare: number, nowMs: number): void {
    const last = this.#report;
    const isRiseDue = spare > last.spare && nowMs - last.sentMs >= RISE_PAUSE_MS;
    if (!this.#owesReport && spare >= last.spare && !isRiseDue) return;
    const report = { number: last.number + 1, spare, sentMs: nowMs };
    this.#report = report;
    this.#owesReport = true;
    this.#ports.send({ number: report.number, cpus: spare / 1_000 }, () => {
      if (this.#report === report) this.#owesReport = false;
    });
  }
}
