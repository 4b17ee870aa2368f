/**
 * Measures the CPU time of a process and its descendants. The kernel adds a child's time to its
 * parent only if the parent waits for it, and tests kill whole trees, so the meter takes samples.
 * It misses a killed tree's time since the last sample, and daemons that detach before one.
 */
import { readdirSync, readFileSync } from "node:fs";

const TICKS_PER_SECOND = 100;

interface Usage {
  readonly parent: number;
  readonly ownTicks: number;
  /** The time of the children that the process has waited for. */
  readonly childTicks: number;
}

export class CpuMeter {
  readonly #root: number;
  #tree = new Map<number, Usage>();
  #foreign = new Set<number>();
  #ticks = 0;

  constructor(pid: number) {
    this.#root = pid;
  }

  /** Returns the CPU seconds since the process started. */
  sample(): number {
    const before = this.#tree;
    this.#readTree();
    let exitedTicks = 0;
    for (const [pid, { ownTicks, childTicks }] of this.#tree) {
      this.#ticks += ownTicks - (before.get(pid)?.ownTicks ?? 0);
      exitedTicks += childTicks - (before.get(pid)?.childTicks ?? 0);
    }
    // Earlier samples have counted this part of the processes that have exited.
    for (const [pid, { ownTicks, childTicks }] of before)
      if (!this.#tree.has(pid)) exitedTicks -= ownTicks + childTicks;
    this.#ticks += Math.max(exitedTicks, 0);
    return this.#ticks / TICKS_PER_SECOND;
  }

  #readTree(): void {
    const pids = readdirSync("/proc").map(Number).filter(Boolean);
    const usages = new Map(
      pids.map((pid) => [pid, this.#foreign.has(pid) ? undefined : usageOf(pid)]),
    );
    const isOwn = (pid: number | undefined): boolean =>
      pid !== undefined &&
      (pid === this.#root || this.#tree.has(pid) || isOwn(usages.get(pid)?.parent));
    const tree = new Map<number, Usage>();
    for (const [pid, usage] of usages) if (usage !== undefined && isOwn(pid)) tree.set(pid, usage);
    this.#tree = tree;
    this.#foreign = new Set(pids.filter((pid) => !tree.has(pid)));
  }
}

/** Undefined if the process has exited. The fields are those of proc_pid_stat(5). */
function usageOf(pid: number): Usage | undefined {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, "latin1");
    const afterName = text.slice(text.lastIndexOf(")") + 2).split(" ");
    const field = (number: number): number => Number(afterName[number - 3]);
    return { parent: field(4), ownTicks: field(14) + field(15), childTicks: field(16) + field(17) };
  } catch {
    return undefined;
  }
}
