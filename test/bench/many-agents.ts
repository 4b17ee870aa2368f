/** Thousands of paper agents register, poll and run short tasks against a local control plane. */

import { BenchFramework } from "./bench-framework.ts";
import type { Benchmark, Figure } from "./figure.ts";
import { withScaleCluster } from "./scale/cluster.ts";

const AGENTS = 2_000;
const TASKS_PER_LAUNCH = 2;
const LAUNCHES_AT_ONCE = 50;
const TASKS = 2_000;

const registration: Figure = {
  name: `${AGENTS} paper agents register`,
  unit: "ms",
  budget: undefined,
};
const throughput: Figure = {
  name: `${TASKS} tasks on ${AGENTS} polling paper agents, from launch to TASK_FINISHED`,
  unit: "tasks/s",
  budget: undefined,
};

export const manyAgents: Benchmark = {
  name: "many-agents",
  measure: ({ root }) =>
    withScaleCluster(root, async (cluster) => {
      const { registrationMs } = await cluster.addAgents(AGENTS);
      return [
        { figure: registration, samples: [registrationMs] },
        { figure: throughput, samples: [await tasksPerSecond(new BenchFramework(cluster.url))] },
      ];
    }),
};

async function tasksPerSecond(framework: BenchFramework): Promise<number> {
  const startMs = performance.now();
  for (let launched = 0; launched < TASKS; ) {
    const pending: Promise<unknown>[] = [];
    for (let launch = 0; launch < LAUNCHES_AT_ONCE; launch++) {
      const { offer } = await framework.offer(1);
      const tasks = Array.from({ length: TASKS_PER_LAUNCH }, () => {
        return { id: `task-${launched++}`, command: "sleep 0" };
      });
      pending.push(framework.launch(offer, tasks));
      for (const { id } of tasks) pending.push(framework.reached(id, "TASK_FINISHED"));
    }
    await Promise.all(pending);
  }
  const seconds = (performance.now() - startMs) / 1_000;
  await framework.end();
  return TASKS / seconds;
}
