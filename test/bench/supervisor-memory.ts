/** How much memory the control plane of `rimrock start` holds when idle, and how soon it starts. */
import { setTimeout as sleep } from "node:timers/promises";
import { endEverything, rimrock, startCluster, succeed, type TestCluster } from "../e2e/harness.ts";
import { anonymousMegabytes } from "../e2e/local-cluster/anonymous-memory.ts";
import { type Benchmark, type Measured, PLAIN_NODE } from "./figure.ts";

const ROUNDS = 3;
const IDLE_MS = 15_000;
const BUDGET_MB = 120;
const PROCESSES = [
  ["the supervisor", "supervisor"],
  ["workerd", "control-plane"],
  ["the local proxy", "front-door"],
] as const;

export const supervisorMemory: Benchmark = {
  name: "supervisor/memory",
  comparable: true,
  async measure({ root }): Promise<readonly Measured[]> {
    try {
      // A checkout's first command bundles the sources, which costs time and memory.
      await succeed(rimrock(["--version"], { root }));
      const clusters: TestCluster[] = [];
      const startsMs: number[] = [];
      for (let round = 0; round < ROUNDS; round++) {
        const startMs = performance.now();
        clusters.push(await startCluster({ root, ...PLAIN_NODE }));
        startsMs.push(performance.now() - startMs);
      }
      await sleep(IDLE_MS);
      const name = "start → its agent has joined";
      return [
        ...memoryOf(clusters),
        { figure: { name, unit: "ms", budget: undefined }, samples: startsMs },
      ];
    } finally {
      await endEverything();
    }
  },
};

function memoryOf(clusters: readonly TestCluster[]): Measured[] {
  const totals = clusters.map((cluster) =>
    PROCESSES.reduce((sum, [, name]) => sum + anonymousMegabytes(cluster, name), 0),
  );
  const name = "local control plane, anonymous memory after 15 s idle";
  return [
    { figure: { name, unit: "MB", budget: { atMost: BUDGET_MB } }, samples: totals },
    ...PROCESSES.map<Measured>(([label, name]) => ({
      figure: { name: `of that, ${label}`, unit: "MB", budget: undefined },
      samples: clusters.map((cluster) => anonymousMegabytes(cluster, name)),
    })),
  ];
}
