/** The depth of calls between objects under a load that keeps them calling each other. */
import { setTimeout as sleep } from "node:timers/promises";
import { Operator } from "../../worker/sdk/operator.ts";
import { assert } from "../../worker/std/assert.ts";
import { strictControl } from "../e2e/cloudflare/strict.ts";
import { endEverything, rimrock, startCluster, succeed } from "../e2e/harness.ts";
import type { Benchmark, Measured } from "./figure.ts";
import { PaperFleet } from "./paper-agents/fleet.ts";

const SERVICES = 8;
const INSTANCES = 80;
const SECONDS = 600;

export const strictRestarts: Benchmark = {
  name: "cost/restarts",
  comparable: true,
  async measure({ root, jobSeconds = SECONDS }) {
    try {
      // The first command bundles the sources.
      await succeed(rimrock(["--version"], { root }));
      const { url } = await startCluster({ agents: 0, args: ["--strict"], root });
      return await restartFor(url, jobSeconds);
    } finally {
      await endEverything();
    }
  },
};

async function restartFor(master: string, seconds: number): Promise<Measured[]> {
  const { services } = new Operator({ master });
  const fleet = new PaperFleet(master);
  try {
    await fleet.add({ agents: 4, resources: "cpus:8;mem:16384;ports:[31000-32000]" });
    for (let at = 0; at < SERVICES; at++) {
      await services.deploy({
        id: `/restarting-${at}`,
        // Lifetimes differ, so that the restarts do not come in waves.
        cmd: `sleep ${(1 + 0.37 * at).toFixed(2)}`,
        instances: INSTANCES / SERVICES,
        cpus: 0.1,
        backoffSeconds: 0,
      });
    }
    // No requests meanwhile: each would start a new chain.
    await sleep(seconds * 1_000);
    const { meter } = await strictControl(master);
    assert(meter.runtimeRestarts === 0, "the meter covers the whole run");
    assert(fleet.started > 2 * INSTANCES, `the instances restart: ${fleet.status()}`);
    const load = `${INSTANCES} restarting instances for ${seconds} s in strict mode`;
    const { master: masterAlarms, framework: serviceAlarms, relay: relayAlarms } = meter.alarms;
    return [
      {
        figure: { name: `${load}: greatest call depth`, unit: "calls", budget: { atMost: 8 } },
        samples: [meter.maxDepth],
        facts: { launches: fleet.started, masterAlarms, serviceAlarms, relayAlarms },
      },
      {
        figure: { name: `${load}: refused calls`, unit: "calls", budget: { atMost: 0 } },
        samples: [meter.refusedCalls],
        facts: { calls: Object.values(meter.calls).reduce((sum, count) => sum + count) },
      },
    ];
  } finally {
    fleet.stop();
  }
}
