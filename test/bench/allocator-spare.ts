/**
 * What spare CPUs on every agent add to a whole allocation cycle, with offer rows and messages.
 * Cycles with and without them alternate on one cluster, so the machine's load affects both.
 */
import { hasSpare } from "../../worker/resources/spare.ts";
import { BenchCluster } from "./allocator-cluster.ts";
import { type Benchmark, median } from "./figure.ts";

const FRAMEWORKS = 200;
const PAIRS = 3;

export const allocatorSpare: Benchmark = {
  name: "allocator-spare",
  async measure({ quick }) {
    const agents = quick ? 100 : 50_000;
    const cluster = new BenchCluster({
      agents,
      frameworks: FRAMEWORKS,
      halfUsed: true,
      spare: true,
    });
    cluster.wantOffers();
    cluster.cycle();
    // The first pair compiles the code.
    const [, ...pairs] = Array.from({ length: 1 + (quick ? 1 : PAIRS) }, () => ({
      withMs: cycleMs(cluster, { hasSome: true }),
      withoutMs: cycleMs(cluster, { hasSome: false }),
    }));
    const name = `a cycle with spare CPUs against one without, ${agents} agents`;
    return [
      {
        figure: { name, unit: "times", budget: { atMost: 2 } },
        samples: pairs.map(({ withMs, withoutMs }) => withMs / withoutMs),
        facts: {
          with_ms: median(pairs.map(({ withMs }) => withMs)),
          without_ms: median(pairs.map(({ withoutMs }) => withoutMs)),
        },
      },
    ];
  },
};

/** CPU time, garbage collection included. */
function cycleMs(cluster: BenchCluster, { hasSome }: { readonly hasSome: boolean }): number {
  const { agent, offer } = cluster.state.tables;
  cluster.estimateSpare({ hasSome });
  cluster.cycle();
  cluster.endOffers();
  const before = process.cpuUsage();
  cluster.cycle();
  const { user, system } = process.cpuUsage(before);
  const withSpare = offer.rows().filter(({ resources }) => hasSpare(resources)).length;
  if (offer.size !== agent.size || withSpare !== (hasSome ? agent.size : 0))
    throw new Error(`${offer.size} offers were made, ${withSpare} with spare CPUs`);
  return (user + system) / 1_000;
}
