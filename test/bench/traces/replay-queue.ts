/** Replays a log of parallel jobs on virtual time. */
import { VirtualCluster } from "../sharing/virtual.ts";
import type { Job } from "./logs.ts";

export const OWNERS = {
  "one person": () => ({}),
  people: ({ user }: Job) => ({ user: `user${user}` }),
  teams: ({ user, group }: Job) => ({ user: `user${user}`, role: `group${group}` }),
};

export function runOf({ seconds, limit, size }: Job, at: number) {
  const run = { name: `job${at}`, command: `sleep ${seconds}`, cpus: 1, timeLimitSeconds: limit };
  return size > 1 ? { ...run, instances: size, gang: {} } : run;
}

/** Returns when each job starts. */
export async function replayQueue(
  jobs: readonly Job[],
  machines: number,
  ownerOf: (job: Job) => object,
): Promise<number[]> {
  const site = await VirtualCluster.start(machines, 1);
  const { cluster } = site;
  const zeroMs = cluster.nowMs() - 1_000 * jobs[0].submitted;
  for (const [at, job] of jobs.entries()) {
    await cluster.advance(zeroMs + 1_000 * job.submitted - cluster.nowMs());
    await site.submit({ ...runOf(job, at), ...ownerOf(job) });
  }
  await site.drain();
  return jobs.map(({ size }, at) => {
    const tasks = site.named(`job${at}-`);
    if (tasks.length !== size) throw new Error(`job ${at} has ${tasks.length} tasks, not ${size}`);
    return (tasks[0].startMs - zeroMs) / 1_000;
  });
}
