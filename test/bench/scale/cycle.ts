/** Every agent is offered whole: by the engine alone, and by turns with rows and messages. */
import { measureEngine } from "../allocator.ts";
import { BenchCluster } from "../allocator-cluster.ts";
import { repeatedCycles } from "../allocator-turns.ts";
import { offerAll } from "../allocator-workloads.ts";
import { type Benchmark, type Measured, median } from "../figure.ts";
import { collector } from "../heap.ts";

export const cycle: Benchmark = {
  name: "scale/cycle",
  async measure({ agents: [agents = 50_000] = [] }) {
    const shape = { agents, frameworks: 200 };
    const engine = measureEngine(
      {
        name: "all offered, the engine",
        shape,
        mesos: "974 ms",
        runs: 15,
        run: offerAll,
      },
      collector(),
    );
    const cycles = repeatedCycles(new BenchCluster(shape));
    const measured = (name: string, samples: number[]): Measured => ({
      figure: { name, unit: "ms" },
      samples,
    });
    const totalsMs = cycles.map(({ totalMs }) => totalMs);
    const longestMs = cycles.map(({ turnsMs }) => Math.max(...turnsMs));
    const facts = { medianTurnMs: median(cycles.flatMap(({ turnsMs }) => turnsMs)) };
    return [
      engine,
      measured("all offered, the whole cycle", totalsMs),
      { ...measured("all offered, the cycle's longest turn", longestMs), facts },
    ];
  },
};
