/** Best fit: a task takes the machine with the fewest free GPUs, and then the fewest free CPUs. */
import type { Pod, Size } from "./logs.ts";

/** A task that never ends is withdrawn unless it fits at once. Any other waits. */
export interface Arrival extends Pod {
  readonly submitted: number;
}

const KINDS = ["cpus", "mem", "gpus", "shares"] as const;

export function gpusOf({ gpus, shares }: Size): number {
  return gpus + shares / 2;
}

export function fitsInto(machine: Size, task: Size): boolean {
  return KINDS.every((kind) => task[kind] <= machine[kind] + 1e-6);
}

/** Returns when each task starts, if it does. */
export function bestFit(tasks: readonly Arrival[], machines: readonly Size[]): number[] {
  const free = machines.map((it) => ({ ...it }));
  const starts = new Map<Arrival, number>();
  const running = new Set<{ task: Arrival; machine: (typeof free)[number]; end: number }>();
  let waiting: Arrival[] = [];
  for (let next = 0; next < tasks.length || waiting.length > 0;) {
    const now = Math.min(tasks[next]?.submitted ?? Infinity, ...[...running].map((it) => it.end));
    for (const ended of [...running].filter(({ end }) => end <= now)) {
      running.delete(ended);
      for (const kind of KINDS) ended.machine[kind] += ended.task[kind];
    }
    while (tasks[next]?.submitted <= now) waiting.push(tasks[next++]);
    for (const task of waiting) {
      const [machine] = free
        .filter((it) => fitsInto(it, task))
        .sort((a, b) => gpusOf(a) - gpusOf(b) || a.cpus - b.cpus);
      if (machine === undefined) continue;
      for (const kind of KINDS) machine[kind] -= task[kind];
      starts.set(task, now);
      running.add({ task, machine, end: now + task.seconds });
    }
    waiting = waiting.filter((it) => !starts.has(it) && it.seconds < Infinity);
  }
  return tasks.map((it) => starts.get(it));
}
