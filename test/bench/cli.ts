/** Whole commands against a local cluster, which mostly measures how fast the CLI starts. */
import { endEverything, rimrock, startCluster, succeed } from "../e2e/harness.ts";
import { childrenCpuMs } from "./children-cpu.ts";
import { type Benchmark, type Measured, PLAIN_NODE } from "./figure.ts";

const ROUNDS = 10;
const LINES = ["--help", "agent list", "run -- true", "run -d -- true"];

export const cli: Benchmark = {
  name: "cli",
  comparable: true,
  async measure({ root }): Promise<readonly Measured[]> {
    try {
      const cluster = await startCluster({ root });
      const env = { ...PLAIN_NODE.env, RIMROCK_MASTER: cluster.url };
      const measured: Measured[] = [];
      for (const line of LINES) {
        const run = () => succeed(rimrock(line.split(" "), { env, root }));
        // The first run writes the code cache.
        await run();
        const samples: number[] = [];
        const cpuBeforeMs = childrenCpuMs();
        for (let round = 0; round < ROUNDS; round++) {
          const startMs = performance.now();
          await run();
          samples.push(performance.now() - startMs);
        }
        const cpuMs = (childrenCpuMs() - cpuBeforeMs) / ROUNDS;
        const name = `rimrock ${line}`;
        measured.push(
          { figure: { name, unit: "ms" }, samples },
          {
            figure: { name: `${name}, its CPU time`, unit: "ms", budget: undefined },
            samples: [cpuMs],
          },
        );
      }
      return measured;
    } finally {
      await endEverything();
    }
  },
};
