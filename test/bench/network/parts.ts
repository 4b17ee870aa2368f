/** The benchmarks on three machines made of namespaces. Each part has a cluster of its own. */
import { type BedOptions, TestBed } from "../../network/bed.ts";
import { routerFlags } from "../../network/services.ts";
import { requirement } from "../../support/require.ts";
import type { Benchmark, Measured } from "../figure.ts";
import { composeUpdates } from "./compose.ts";
import { leaks } from "./leaks.ts";
import { lostRequests } from "./lost-requests.ts";
import { linkFlags, portForwarding } from "./port-forward.ts";
import { privateThroughput } from "./private.ts";
import { readiness } from "./readiness.ts";
import { throughput } from "./throughput.ts";

export const networkParts: readonly Benchmark[] = [
  part("lost", lostRequests, { agentFlags: routerFlags }),
  { ...part("throughput", throughput, { agentFlags: routerFlags }), comparable: true },
  part("ready", readiness, { agentFlags: routerFlags }),
  part("port-forward", portForwarding, { agentFlags: linkFlags }),
  part("private", privateThroughput, {}),
  part("leaks", leaks, {}),
  part("compose", composeUpdates, { agentFlags: routerFlags, reboots: true }),
];

function part(
  name: string,
  measure: (bed: TestBed) => Promise<readonly Measured[]>,
  options: BedOptions,
): Benchmark {
  return {
    name: `network/${name}`,
    async measure({ root }) {
      const needs = requirement("test-bed");
      if (needs.missing) {
        console.error(needs.title(`network/${name}`));
        return [];
      }
      const bed = new TestBed({ ...options, agentRoot: root });
      try {
        await bed.open();
        return await measure(bed);
      } finally {
        await bed.close();
      }
    },
  };
}
