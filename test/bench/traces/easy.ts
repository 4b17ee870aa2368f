/** EASY backfilling (Lifka, 1995), and the figures by which schedules are compared. */
import type { Job } from "./logs.ts";

/** Returns when each job starts. A later job may pass if it cannot delay the first that waits. */
export function easy(jobs: readonly Job[], machines: number): number[] {
  const starts = new Map<Job, number>();
  let running: Job[] = [];
  let waiting: Job[] = [];
  let next = 0;
  const endOf = (job: Job): number => starts.get(job) + job.seconds;
  const limitOf = (job: Job): number => starts.get(job) + job.limit;
  const freeBeside = (some: Job[]): number => some.reduce((n, it) => n - it.size, machines);
  while (starts.size < jobs.length) {
    const now = Math.min(jobs[next]?.submitted ?? Infinity, ...running.map(endOf));
    running = running.filter((job) => endOf(job) > now);
    while (jobs[next]?.submitted <= now) waiting.push(jobs[next++]);
    const freeAt = (time: number): number => freeBeside(running.filter((it) => limitOf(it) > time));
    let first: { size: number; start: number } | undefined;
    for (const job of waiting) {
      const { size, limit } = job;
      if (size > freeBeside(running))
        first ??= {
          size,
          start: Math.min(...running.map(limitOf).filter((it) => freeAt(it) >= size)),
        };
      else if (!first || now + limit <= first.start || size + first.size <= freeAt(first.start)) {
        starts.set(job, now);
        running.push(job);
      }
    }
    waiting = waiting.filter((job) => !starts.has(job));
  }
  return jobs.map((job) => starts.get(job));
}

export function mean(values: readonly number[]): number {
  return values.reduce((sum, it) => sum + it, 0) / values.length;
}

/** A job is wide from a quarter of the cluster. For its slowdown, it counts as at least 10 s. */
export function queueFigures(jobs: readonly Job[], starts: readonly number[], machines: number) {
  const waits = jobs.map((job, at) => starts[at] - job.submitted);
  const slowdowns = jobs.map(({ seconds }, at) => (waits[at] + seconds) / Math.max(10, seconds));
  return {
    wait: mean(waits),
    slowdown: mean(slowdowns.map((it) => Math.max(1, it))),
    wideWait: Math.max(0, ...waits.filter((_, at) => jobs[at].size >= machines / 4)),
  };
}
