/**
 * What many services cost while nothing happens: the production code on virtual time, in Node,
 * whose pointers are twice as long as those of workerd.
 */
import { assert } from "../../../worker/std/assert.ts";
import { type ScriptedCluster, startCluster } from "../../frameworks/support/cluster.ts";
import type { Benchmark, Figure } from "../figure.ts";
import { collector, megabytes } from "../heap.ts";

const APPS = 1_000;
const INSTANCES = 10;
const APPS_AT_ONCE = 100;
const memory: Figure = {
  name: "state of the services' object with 1,000 apps and 10,000 instances",
  unit: "MB",
  budget: { atMost: 64 },
};
const calls: Figure = {
  name: "calls and alarms of that object in an idle hour",
  unit: "calls",
  budget: { atMost: 4 },
};

export const servicesAtRest: Benchmark = {
  name: "services/at-rest",
  async measure() {
    const gc = collector();
    // The heap also holds the master and the agents. Keeping the first state alive shows what a
    // second one adds, and then what the first one frees.
    const states = new Set<unknown>();
    const cluster = await startCluster({
      agents: Array(50).fill({ resources: "cpus:32;mem:65536;ports:[31000-32000]" }),
      observeFramework: () => (state) => () => void states.add(state),
    });
    await fill(cluster);
    const { billed } = cluster.plane.framework("services");
    const before = billed.requests;
    await cluster.advance(3_600_000);
    const idle = billed.requests - before;
    const withOne = megabytes(gc);
    cluster.restartFramework();
    await cluster.request("GET", "/services?limit=1");
    const withBoth = megabytes(gc);
    states.clear();
    const facts = { loaded: withBoth - withOne, grown: withBoth - megabytes(gc) };
    assert(cluster.tasks().length === APPS * INSTANCES, "all instances run");
    return [
      { figure: memory, samples: [Math.max(facts.loaded, facts.grown)], facts },
      { figure: calls, samples: [idle] },
    ];
  },
};

async function fill(cluster: ScriptedCluster): Promise<void> {
  for (let from = 0; from < APPS; from += APPS_AT_ONCE) {
    const apps = Array.from({ length: APPS_AT_ONCE }, (_, n) => ({
      id: `/team-${from}/app-${n}`,
      cmd: "exec ./server --port $PORT0",
      instances: INSTANCES,
      cpus: 0.1,
      env: { DATABASE: `db-${n}.marathon.mesos`, LOG_LEVEL: "info" },
      labels: { HAPROXY_0_VHOST: `app-${from + n}.example` },
      healthChecks: [{ path: "/health" }],
    }));
    const { status, text } = await cluster.request("POST", "/services", apps);
    assert(status < 300, text);
    await cluster.advance(60_000);
  }
}
