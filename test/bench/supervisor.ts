/** How soon `rimrock start` replaces a process that died, and how soon it leaves nothing behind. */
import { startBatch } from "../e2e/batch.ts";
import {
  endEverything,
  killAndAwaitRestart,
  runningProcesses,
  startCluster,
  type TestCluster,
  until,
} from "../e2e/harness.ts";
import type { Benchmark, Measured } from "./figure.ts";

const ROUNDS = 3;
const TASKS = new Map(Array.from({ length: 20 }, (_, n) => [`task-${n}`, "sleep 1000"]));
const ENDINGS = [
  ["Ctrl-C", "SIGINT", ["supervisor"]],
  ["kill -9 of the supervisor", "SIGKILL", ["supervisor"]],
  ["kill -9 of an agent and the supervisor", "SIGKILL", ["agent-1", "supervisor"]],
] as const;

export const supervisor: Benchmark = {
  name: "supervisor",
  async measure(): Promise<readonly Measured[]> {
    const measured: Measured[] = [];
    const add = (name: string, samples: number[]) =>
      measured.push({ figure: { name, unit: "ms" }, samples });
    for (const name of ["control-plane", "agent-1"]) {
      add(
        `${name} killed → started again`,
        await sample((cluster) => killAndAwaitRestart(cluster, name)),
      );
    }
    for (const [what, signal, names] of ENDINGS) {
      const samples = await sample(async (cluster) => {
        const pids = names.flatMap((name) => cluster.pidOf(name) ?? []);
        const startMs = performance.now();
        for (const pid of pids) process.kill(pid, signal);
        await until(() => runningProcesses([cluster.dataDir]).length === 0, {
          what: () => "nothing runs",
        });
        return performance.now() - startMs;
      });
      add(`${what}, with 20 tasks → nothing left running`, samples);
    }
    return measured;
  },
};

async function sample(measure: (cluster: TestCluster) => Promise<number>): Promise<number[]> {
  const samples: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    try {
      const cluster = await startCluster({ agents: 2, args: ["--cpus", "2", "--mem", "512"] });
      await startBatch(cluster.url, TASKS).untilAllRun();
      samples.push(await measure(cluster));
    } finally {
      await endEverything();
    }
  }
  return samples;
}
