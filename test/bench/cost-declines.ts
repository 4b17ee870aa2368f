/** The whole bill of a hosted cluster whose only framework has no work, and never suppresses. */
import { hostedSettings } from "../../worker/core/state/settings.ts";
import { MONTH_MS, monthlyBill } from "../../worker/protocol/cloudflare/billing.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { assert } from "../../worker/std/assert.ts";
import { FrameworkClient } from "../simulator/framework-client.ts";
import { hourlyFacts } from "./cost.ts";
import type { Benchmark, Measured } from "./figure.ts";
import { SteadyCluster } from "./steady-cluster.ts";

const HOUR_MS = 3_600_000;
/** The pause between two offers of an agent has reached its maximum by then. */
const WARM_UP_MS = 4 * hostedSettings.maxOfferBackoffMs;

const resources: mesos.Resource[] = [
  { name: "cpus", type: "SCALAR", scalar: { value: 8 } },
  { name: "mem", type: "SCALAR", scalar: { value: 16_384 } },
];

export const costOfDeclines: Benchmark = {
  name: "cost/declines",
  measure: async () => [await measure(100), await measure(2_000, { atMost: 40 })],
};

async function measure(nodes: number, budget?: { atMost: number }): Promise<Measured> {
  const cluster = new SteadyCluster({ nodes, link: "socket", resources, settings: hostedSettings });
  const declined = new Set<string>();
  let declines = 0;
  const framework = new FrameworkClient(cluster.world, {
    name: "idle",
    info: { user: "root", name: "idle" },
    master: cluster.plane.cluster.master,
    onEvent: ({ offers }) => {
      for (const { id, agent_id } of offers?.offers ?? []) {
        framework.call({ type: "DECLINE", decline: { offer_ids: [id] } });
        declined.add(agent_id.value);
        declines++;
      }
    },
    onLost: () => {},
  });
  framework.subscribe();
  await cluster.pass(WARM_UP_MS);
  declined.clear();
  const before = { declines, calls: cluster.callsBetweenObjects };
  const counted = await cluster.month(HOUR_MS);
  assert(declined.size === nodes, "every node is still offered");
  // The hosts run here without `CallDepth`. At worst, it sets an alarm for each of their calls.
  const alarms = ((cluster.callsBetweenObjects - before.calls) * MONTH_MS) / HOUR_MS;
  const month = {
    ...counted,
    object_requests: counted.object_requests + alarms,
    rows_written: counted.rows_written + alarms,
  };
  const name = `the bill of ${nodes} nodes and a framework that declines singly; counts of an hour`;
  return {
    figure: { name, unit: "$", budget },
    samples: [monthlyBill(month).dollars],
    facts: { declines: declines - before.declines, ...hourlyFacts(month) },
  };
}
