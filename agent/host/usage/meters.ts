/** The meters of the agent's tasks. Those of a custom executor share its container equally. */
import { setImmediate as nextTurn } from "node:timers/promises";
import type * as link from "../../../worker/protocol/link/messages.ts";
import { taskUseOf } from "../../../worker/protocol/link/usage.ts";
import type { ContainerId, Containerizer } from "../../containerizer/containerizer.ts";
import { executorContainer, isLive, isRestarting, type RunRow } from "../../core/rows.ts";
import { ignoreErrors } from "../../system/files.ts";
import {
  addGpuUse,
  addMemoryPeak,
  addReading,
  closeMeter,
  MEGABYTE,
  type Meter,
  newMeter,
} from "./meter.ts";

export type Measurer = Pick<Containerizer, "usage" | "totals" | "takeGpuUse">;

/** Each reading blocks for a moment, or takes a connection to Docker. */
const READINGS_AT_ONCE = 32;

export interface MeteredRun {
  readonly run: RunRow;
  readonly meter: Meter;
}

interface Kept {
  readonly meters: readonly (readonly [ContainerId, Meter])[];
  readonly cpuSeconds: readonly (readonly [ContainerId, number])[];
}

export class Meters {
  readonly #containerizer: Measurer;
  readonly #nowMs: () => number;
  /** By `nameOf`. */
  readonly #runs = new Map<string, MeteredRun>();
  /** The highest reading of each container. Without cgroups, readings fall when an orphan exits. */
  #cpuSeconds = new Map<ContainerId, number>();
  /** The meters of an earlier process, until their container is seen running. */
  readonly #unseen = new WeakSet<Meter>();

  constructor(containerizer: Measurer, nowMs: () => number) {
    this.#containerizer = containerizer;
    this.#nowMs = nowMs;
  }

  all(): readonly MeteredRun[] {
    return [...this.#runs.values()];
  }

  running(): readonly MeteredRun[] {
    return this.all().filter(({ meter }) => !meter.hasEnded);
  }

  /** `text`: from `textToKeep`. Without it, memory is estimated from the next reading. */
  recover(runs: Iterable<RunRow>, text = ""): void {
    const kept = ignoreErrors(() => {
      const { meters, cpuSeconds }: Kept = JSON.parse(text);
      this.#cpuSeconds = new Map(cpuSeconds);
      return new Map(meters);
    });
    for (const run of runs) {
      const meter = kept?.get(run.containerId);
      if (meter) {
        this.#runs.set(nameOf(run), { run, meter });
        this.#unseen.add(meter);
      }
      this.follow(run);
    }
  }

  /** Undefined if nothing has been measured. */
  textToKeep(): string | undefined {
    const meters = this.all().flatMap(({ run, meter }) =>
      meter.used ? [[run.containerId, meter] as const] : [],
    );
    return meters.length === 0
      ? undefined
      : JSON.stringify({ meters, cpuSeconds: [...this.#cpuSeconds] } satisfies Kept);
  }

  /** Whether the task has just started. It must see a task's end before the container's removal. */
  follow(run: RunRow): boolean {
    const { stage, containerId } = run;
    // The next container counts its CPU time from zero.
    if (isRestarting(run)) this.forgetContainer(containerId);
    if (!("startedMs" in stage) && stage.state !== "ENTRUSTED" && isLive(run)) return false;
    const known = this.#runs.get(nameOf(run))?.meter;
    const meter = known ?? newMeter("startedMs" in stage ? stage.startedMs : this.#nowMs());
    this.#runs.set(nameOf(run), { run, meter });
    if (isLive(run)) return known === undefined;
    const endMs = this.#unseen.has(meter) ? undefined : this.#nowMs();
    if (meter.hasEnded) return false;
    const gpus = this.#containerizer.takeGpuUse?.(containerId);
    if (gpus) addGpuUse(meter, gpus);
    closeMeter(meter, this.#containerizer.totals?.(containerId), endMs);
    return false;
  }

  forgetRun(run: RunRow): void {
    this.#runs.delete(nameOf(run));
    this.forgetContainer(run.containerId);
  }

  forgetContainer(containerId: ContainerId): void {
    this.#cpuSeconds.delete(containerId);
  }

  /** The run that the update is about, if it has ended. */
  ended({ status, run_number }: link.StatusUpdate): MeteredRun | undefined {
    const found = this.#runs.get(
      nameOf({ taskId: status.task_id.value, runNumber: String(run_number) }),
    );
    return found?.meter.hasEnded ? found : undefined;
  }

  withTotals(update: link.StatusUpdate): link.StatusUpdate {
    const used = this.ended(update)?.meter.used;
    return used ? { ...update, used: taskUseOf(used) } : update;
  }

  /** Reads the containers that have a task whose meter `isWanted`. */
  async read(isWanted: (meter: Meter) => boolean): Promise<void> {
    const containers = new Map<ContainerId, Meter[]>();
    for (const { run, meter } of this.running()) {
      const id = run.entrustedBy === undefined ? run.containerId : executorContainer(run);
      containers.set(id, [...(containers.get(id) ?? []), meter]);
    }
    const wanted = [...containers].filter(([, meters]) => meters.some(isWanted));
    while (wanted.length > 0) {
      await Promise.all(
        wanted.splice(0, READINGS_AT_ONCE).map(([id, meters]) => this.#readOne(id, meters)),
      );
      if (wanted.length > 0) await nextTurn();
    }
  }

  async #readOne(id: ContainerId, meters: readonly Meter[]): Promise<void> {
    const read = await this.#containerizer.usage(id);
    const sharing = meters.filter(({ hasEnded }) => !hasEnded);
    // The container has ended, or its next reading covers this time too.
    if (!read.ok || sharing.length === 0) return;
    const { cpus_user_time_secs = 0, cpus_system_time_secs = 0, mem_rss_bytes = 0n } = read.value;
    const before = this.#cpuSeconds.get(id) ?? 0;
    const total = Math.max(before, cpus_user_time_secs + cpus_system_time_secs);
    this.#cpuSeconds.set(id, total);
    const share = {
      cpuSeconds: (total - before) / sharing.length,
      mem: Number(mem_rss_bytes) / MEGABYTE / sharing.length,
    };
    const gpus = this.#containerizer.takeGpuUse?.(id);
    for (const [at, meter] of sharing.entries()) {
      addReading(meter, share, this.#nowMs());
      if (meters.length === 1) addMemoryPeak(meter, this.#containerizer.totals?.(id));
      if (gpus)
        addGpuUse(meter, { seconds: gpus.seconds / sharing.length, idle: at ? 0 : gpus.idle });
      this.#unseen.delete(meter);
    }
  }
}

function nameOf({
  runNumber,
  taskId,
}: {
  readonly runNumber: string;
  readonly taskId: string;
}): string {
  return `${runNumber}/${taskId}`;
}
