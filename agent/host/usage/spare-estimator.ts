/**
 * Estimates spare CPUs from the CPU time of tasks, and finds the tasks that starve on them
 * (semantics.md#spare-cpus). Pure. Amounts of CPUs are thousandths.
 */
import { SPARE_STEP } from "../../../worker/protocol/agents/spare.ts";
import type { ContainerId } from "../../containerizer/containerizer.ts";

/** The estimate subtracts the peak of this period, and starvation must last as long. */
const WINDOW_MS = 60_000;
/** A task that was observed for less counts as using its whole request. */
const OBSERVED_MIN_MS = 10_000;
/** CPU time comes in ticks of 10 ms, so a rate over a shorter time would be noise. */
const INTERVAL_MIN_MS = 1_000;
/** Use below this part of the requests is ignored, so that 4 idle CPUs take four tasks of 1. */
const NEGLIGIBLE = 0.05;
/** Tasks starve if less than this part of their requests is left for them. */
const STARVED = 0.5;

export interface CpuTime {
  readonly atMs: number;
  readonly seconds: number;
}

export interface TaskReading {
  readonly id: ContainerId;
  /** The tasks of an executor are preempted together. */
  readonly executor: ContainerId;
  readonly request: number;
  /** Whether it is running or waiting for a CPU right now. Default: unknown, so it may be. */
  readonly isRunnable?: boolean;
  /** ENDING: on spare CPUs, and already being killed. */
  readonly kind: "OWNER" | "SPARE" | "ENDING";
  readonly latest: CpuTime;
  /** Used only for a task that the estimator has not seen before. */
  readonly earlier: CpuTime;
}

export interface Round {
  readonly nowMs: number;
  /** Oldest first. */
  readonly tasks: readonly TaskReading[];
  /** What nothing on the machine has used since the last round. Default: unknown. */
  readonly idle?: number;
}

export interface Estimate {
  /** In total, including what tasks on spare CPUs hold. */
  readonly spare: number;
  /** The executors to preempt. */
  readonly starved: readonly ContainerId[];
}

type Rates = ReadonlyMap<ContainerId, number>;

export class SpareEstimator {
  readonly #cores: number;
  #seen = new Map<ContainerId, { readonly sinceMs: number; readonly last: CpuTime }>();
  #window: { readonly atMs: number; readonly rates: Rates }[] = [];
  #starvedSinceMs: number | undefined;
  /** When each task on spare CPUs was last seen asleep, within the window. */
  readonly #asleepMs = new Map<ContainerId, number>();

  constructor(cores: number) {
    this.#cores = cores;
  }

  take(round: Round): Estimate {
    const { nowMs, tasks } = round;
    const rates = this.#measure(tasks);
    this.#window = this.#window.filter(({ atMs }) => nowMs - atMs < WINDOW_MS);
    this.#window.push({ atMs: nowMs, rates });
    const owners = tasks.filter(({ kind }) => kind === "OWNER");
    return { spare: this.#spare(owners, rates), starved: this.#starved(round, rates) };
  }

  /** Leaves out the tasks that have no new reading. */
  #measure(tasks: readonly TaskReading[]): Rates {
    const before = this.#seen;
    const rates = new Map<ContainerId, number>();
    this.#seen = new Map();
    for (const { id, latest, earlier } of tasks) {
      const { sinceMs, last } = before.get(id) ?? { sinceMs: earlier.atMs, last: earlier };
      const intervalMs = latest.atMs - last.atMs;
      const isMeasured = intervalMs >= INTERVAL_MIN_MS;
      if (isMeasured) rates.set(id, (1e6 * (latest.seconds - last.seconds)) / intervalMs);
      this.#seen.set(id, { sinceMs, last: isMeasured ? latest : last });
    }
    return rates;
  }

  /** Use is summed before it is subtracted, because a task may use more than its request. */
  #spare(owners: readonly TaskReading[], latest: Rates): number {
    const isKnown = ({ id }: TaskReading): boolean => {
      const seen = this.#seen.get(id);
      return latest.has(id) && !!seen && seen.last.atMs - seen.sinceMs >= OBSERVED_MIN_MS;
    };
    const known = owners.filter(isKnown);
    const unknown = requestOf(owners) - requestOf(known);
    const lendable = Math.min(requestOf(known), this.#cores - unknown);
    const peak = Math.max(...this.#window.map(({ rates }) => useOf(known, rates)));
    const unused = peak < NEGLIGIBLE * lendable ? lendable : lendable - peak;
    return Math.max(0, Math.floor(unused / SPARE_STEP) * SPARE_STEP);
  }

  /**
   * Judges by what is left for the tasks, since they may want less than they hold. A low estimate
   * does not count, since it also falls when an owner ends.
   */
  #starved({ nowMs, tasks, idle = Infinity }: Round, rates: Rates): readonly ContainerId[] {
    const owners = tasks.filter(({ kind }) => kind === "OWNER");
    const unowned = this.#cores - useOf(owners, rates);
    const left = Math.min(unowned, idle + useOf(tasks, rates) - useOf(owners, rates));
    // If only other programs were in the way, the next attempt would start here and starve again.
    const starves = (some: readonly TaskReading[]): boolean =>
      some.length > 0 &&
      left < STARVED * requestOf(some) &&
      unowned < (1 - NEGLIGIBLE) * requestOf(some);
    const spare = tasks.filter(({ kind }) => kind === "SPARE");
    // Starving and sleeping both use no CPU time, so only the threads' states distinguish them.
    const isAsleep = (task: TaskReading): boolean =>
      task.isRunnable === false && useOf([task], rates) < NEGLIGIBLE * task.request;
    for (const { id } of spare.filter(isAsleep)) this.#asleepMs.set(id, nowMs);
    for (const [id, atMs] of this.#asleepMs)
      if (nowMs - atMs > WINDOW_MS) this.#asleepMs.delete(id);
    const awake = spare.filter((task) => !isAsleep(task));
    this.#starvedSinceMs = starves(awake) ? (this.#starvedSinceMs ?? nowMs) : undefined;
    if (nowMs - (this.#starvedSinceMs ?? nowMs) < WINDOW_MS) return [];
    // A task that has just woken up has not starved for a whole window.
    let rest = awake.filter(({ id }) => !this.#asleepMs.has(id));
    const starved: ContainerId[] = [];
    // The youngest lose the least work.
    for (const executor of [...new Set(rest.map((task) => task.executor))].reverse()) {
      if (!starves(rest)) break;
      starved.push(executor);
      rest = rest.filter((task) => task.executor !== executor);
    }
    return starved;
  }
}

function requestOf(tasks: readonly TaskReading[]): number {
  return tasks.reduce((sum, { request }) => sum + request, 0);
}

function useOf(tasks: readonly TaskReading[], rates: Rates): number {
  return tasks.reduce((sum, { id }) => sum + (rates.get(id) ?? 0), 0);
}
