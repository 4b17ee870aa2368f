/** What idle agents cost at list price, time awake included. */
import type { LinkMode } from "../../../agent/host/link/socket-transport.ts";
import { listPrice } from "../../../worker/protocol/cloudflare/billing.ts";
import { hourlyFacts } from "../cost.ts";
import type { Benchmark, Measured } from "../figure.ts";
import { SteadyCluster } from "../steady-cluster.ts";

const NODES = 1_000;
const HOUR_MS = 3_600_000;
const WARM_UP_MS = 360_000;

export const nodeMonth: Benchmark = {
  name: "scale/node-month",
  measure: async () => [await measure("socket", 3), await measure("poll", 50)],
};

async function measure(link: LinkMode, atMost: number): Promise<Measured> {
  const cluster = new SteadyCluster({ nodes: NODES, link });
  await cluster.pass(WARM_UP_MS);
  // A socket is replaced once an hour. A node polls ten times in 285 s.
  const month = await cluster.month(link === "poll" ? 285_000 : HOUR_MS);
  const name = `a month of ${NODES} idle nodes, ${link}; counts of an hour`;
  return {
    figure: { name, unit: "$", budget: { atMost } },
    samples: [listPrice(month)],
    facts: hourlyFacts(month),
  };
}
