/** Two gangs in two roles, while machines become free one at a time and the control plane fails. */
import assert from "node:assert/strict";
import { prng } from "../../../worker/std/prng.ts";
import type { TestTask } from "../support/task.ts";
import { startRuns } from "./cluster.ts";

const WORK_MS = 20_000;
/** Longer than two gangs take one after the other, with a few lost deliveries. */
const PATIENCE_MS = 600_000;

function attemptOf({ id }: TestTask): { readonly run: string; readonly attempt: string } {
  const [, run = "", attempt = "1"] = /^(.*)\.\d+(?:_try(\d+))?$/.exec(id) ?? [];
  return { run, attempt };
}

/** `overlaps`: the tasks that started beside another attempt of their gang. */
export async function raceTwoGangs(seed: number) {
  const random = prng(seed);
  const below = (count: number) => Math.floor(random.next() * count);
  const agents = 2 + below(4);
  const { cluster, api } = await startRuns({ agents });
  await api.create({ name: "blocker", command: "x", cpus: 8, instances: agents });
  await cluster.advance(2_000);
  const blockers = random.shuffle(cluster.tasks());
  assert.equal(blockers.length, agents);

  const sizes = new Map<string, number>();
  const overlaps: string[] = [];
  const launched = new Map<TestTask, number>();
  cluster.onLaunch = (task) => {
    const own = attemptOf(task);
    const others = cluster.tasks().map(attemptOf);
    if (others.some(({ run, attempt }) => run === own.run && attempt !== own.attempt))
      overlaps.push(task.id);
    launched.set(task, cluster.nowMs());
    task.run();
  };

  /** As with MPI, members that lack a peer wait for ever. */
  function work(): void {
    for (const [run, size] of sizes) {
      const members = cluster.tasks().filter((task) => attemptOf(task).run === run);
      const isDone = members.every((task) => launched.get(task) + WORK_MS <= cluster.nowMs());
      if (members.length === size && isDone) for (const task of members) task.end("TASK_FINISHED");
    }
  }

  async function pass(ms: number): Promise<void> {
    const fault = below(8);
    if (fault === 0) await cluster.restartMaster();
    else if (fault === 1) cluster.restartFramework("runs");
    else if (fault === 2) cluster.loseCalls(1, below(2) === 0 ? "CALL" : "ANSWER");
    await cluster.advance(ms);
    work();
  }

  for (const role of ["lab", "bio"]) {
    // Each needs more than half of the machines.
    const instances = agents - below(Math.ceil(agents / 2));
    const gang = { perAgent: 1 };
    const { id } = await api.create({ name: role, role, command: "x", cpus: 8, instances, gang });
    sizes.set(id, instances);
  }
  for (const blocker of blockers) {
    blocker.end("TASK_FINISHED");
    await pass([0, 100, 1_500, 8_000][below(4)]);
  }
  const states = () =>
    Promise.all([...sizes.keys()].map(async (id) => (await api.list({ run: id })).runs[0].state));
  const endMs = cluster.nowMs() + PATIENCE_MS;
  while (cluster.nowMs() < endMs && (await states()).some((state) => state !== "FINISHED"))
    await pass(11_000);
  return { states: await states(), overlaps };
}
