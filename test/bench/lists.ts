/** Searches of 5,000 agents, 20,000 live tasks and 20,000 finished ones, to the last byte. */
import { endEverything, startCluster } from "../e2e/harness.ts";
import type { Benchmark, Measured } from "./figure.ts";
import { RawFramework } from "./raw-framework.ts";
import { bigClusterEnv, launchTasks, readOnce, registerAgents } from "./reads.ts";

const ROUNDS = 7;

const SEARCHES = [
  "/tasks/search",
  "/tasks/search?id=task-77-1",
  "/tasks/search?label=app=service-7",
  "/tasks/search?text=task-49",
  "/tasks/search?sort=name&offset=19000",
  "/agents/search?sort=-free.cpus",
  "/agents/search?limit=5000&fields=hostname,state,free",
  "/frameworks/search",
];

export const lists: Benchmark = {
  name: "lists",
  async measure(): Promise<readonly Measured[]> {
    const { url } = await startCluster({ agents: 0, env: bigClusterEnv });
    const [past, present] = [new RawFramework(url, 8), new RawFramework(url, 8)];
    try {
      await registerAgents(url);
      await launchTasks(past);
      await past.call({ type: "TEARDOWN" });
      await launchTasks(present);
      const measured: Measured[] = [];
      for (const path of SEARCHES) {
        const samples: number[] = [];
        for (let round = 0; round <= ROUNDS; round++)
          samples.push((await readOnce(url, { path })).wholeMs);
        measured.push(
          { figure: { name: path, unit: "ms" }, samples: samples.slice(1) },
          {
            figure: { name: `${path}, the first time`, unit: "ms", budget: undefined },
            samples: samples.slice(0, 1),
          },
        );
      }
      return measured;
    } finally {
      for (const framework of [past, present]) framework.close();
      await endEverything();
    }
  },
};
