/** The Python executor beside Dask's `distributed`, each with two workers that are tasks. */
import { join } from "node:path";
import { installWithExecutor } from "../compat/python/pool-venv.ts";
import { endEverything, ROOT, startCluster, startProcess, succeed } from "../e2e/harness.ts";
import type { Benchmark, Measured } from "./figure.ts";

const SYSTEMS = ["Rimrock", "Dask"] as const;
const PROGRAM = join(ROOT, "test/bench/python-pool.py");

interface Round {
  readonly firstMs: number;
  readonly rate: number;
  readonly percent: number;
  readonly argumentMs: number;
  readonly resultMs: number;
  readonly sharedMs: number;
}

const DATA_FIGURES = [
  ["argumentMs", "an argument of 10 MB"],
  ["resultMs", "a result of 10 MB"],
  ["sharedMs", "100 calls that share 10 MB"],
] as const;

export const pythonPool: Benchmark = {
  name: "python-pool",
  onlyByName: true,
  async measure({ quick }) {
    try {
      const python = await installWithExecutor(["distributed==2027.1.0"]);
      const { url } = await startCluster({ agents: 1, args: ["--cpus", "2"] });
      const sizes = quick ? ["500", "20"] : ["10000", "200"];
      const rounds = { Rimrock: [] as Round[], Dask: [] as Round[] };
      for (let round = 0; round < (quick ? 1 : 3); round++) {
        for (const system of round % 2 === 0 ? SYSTEMS : SYSTEMS.toReversed()) {
          const env = { RIMROCK_MASTER: url };
          const { out } = await succeed(startProcess(python, [PROGRAM, system, ...sizes], { env }));
          rounds[system].push(JSON.parse(out.at(-1) ?? ""));
        }
      }
      return SYSTEMS.flatMap((system): Measured[] => [
        {
          figure: { name: `${system}: from no workers to the first result`, unit: "ms" },
          samples: rounds[system].map(({ firstMs }) => firstMs),
        },
        {
          figure: { name: `${system}: empty calls`, unit: "calls/s" },
          samples: rounds[system].map(({ rate }) => rate),
        },
        {
          figure: {
            name: `${system}: calls of 100 ms, of the ideal throughput`,
            unit: "%",
            budget: system === "Rimrock" && !quick ? { atLeast: 90 } : undefined,
          },
          samples: rounds[system].map(({ percent }) => percent),
        },
        ...DATA_FIGURES.map(([key, name]) => ({
          figure: { name: `${system}: ${name}`, unit: "ms" },
          samples: rounds[system].map((it) => it[key]),
        })),
      ]);
    } finally {
      await endEverything();
    }
  },
};
