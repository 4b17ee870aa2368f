/** Makes the readings for the estimate of spare CPUs from the tasks' meters. */
import { cpus } from "node:os";
import type { Containerizer } from "../../containerizer/containerizer.ts";
import { amountOf } from "../../core/amount.ts";
import { taskInfo } from "../../core/facts.ts";
import { executorContainer, killCause } from "../../core/rows.ts";
import { isSpare } from "../../core/spare.ts";
import type { AgentState } from "../../core/state.ts";
import { decodeStored } from "../../core/stored.ts";
import type { Meter } from "./meter.ts";
import type { MeteredRun } from "./meters.ts";
import type { CpuTime, TaskReading } from "./spare-estimator.ts";
import type { Readings } from "./spare-watch.ts";

export class SpareReadings {
  readonly #state: AgentState;
  readonly #containerizer: Pick<Containerizer, "isRunnable">;
  /** Saves decoding each task in each round. */
  readonly #requests = new WeakMap<Meter, { request: number; isSpare: boolean }>();
  #idle: CpuTime | undefined;

  constructor(state: AgentState, containerizer: Pick<Containerizer, "isRunnable">) {
    this.#containerizer = containerizer;
    this.#state = state;
  }

  async of(runs: readonly MeteredRun[], nowMs: number): Promise<Readings> {
    const before = this.#idle;
    const seconds = cpus().reduce((sum, { times }) => sum + times.idle / 1_000, 0);
    // Without /proc/stat, Node reports no time at all.
    this.#idle = seconds > 0 ? { atMs: nowMs, seconds } : undefined;
    const tasks = runs
      .toSorted((a, b) => a.run.seq - b.run.seq)
      .map(async (it): Promise<TaskReading> => {
        const reading = this.#readingOf(it);
        if (reading.kind !== "SPARE") return reading;
        const container = it.run.entrustedBy === undefined ? reading.id : reading.executor;
        // The scan of /proc fails when the agent is out of file descriptors or memory.
        const isRunnable = await this.#containerizer.isRunnable?.(container).catch(() => undefined);
        return { ...reading, isRunnable };
      });
    return {
      tasks: await Promise.all(tasks),
      idle: before && (1e6 * (seconds - before.seconds)) / (nowMs - before.atMs),
    };
  }

  #readingOf({ run, meter }: MeteredRun): TaskReading {
    let known = this.#requests.get(meter);
    if (known === undefined) {
      const task = taskInfo(this.#state, run);
      const row = run.parentId && this.#state.executor.get(run.parentId);
      const executor = row ? decodeStored("mesos.v1.ExecutorInfo", row.info) : undefined;
      const request = Math.round(1_000 * amountOf(task.resources, "cpus"));
      known = { request, isSpare: isSpare(this.#state, task, executor) };
      this.#requests.set(meter, known);
    }
    const isEnding = run.isStarved || killCause(run.stage) !== undefined;
    return {
      id: run.containerId,
      executor: executorContainer(run),
      request: known.request,
      kind: !known.isSpare ? "OWNER" : isEnding ? "ENDING" : "SPARE",
      latest: { atMs: meter.readMs, seconds: meter.used?.cpu_seconds ?? 0 },
      earlier: { atMs: meter.sampledMs, seconds: meter.sampledCpuSeconds },
    };
  }
}
