/**
 * What `--dns` adds to the bill: the same cluster runs with and without it, with the production
 * control plane and agents on virtual time. Objects sleep after ten idle seconds.
 */

import type { LinkMode } from "../../agent/host/link/socket-transport.ts";
import { STORE_BOUNDS } from "../../worker/durable/store/bounds.ts";
import { listPrice, MONTH_MS } from "../../worker/protocol/cloudflare/billing.ts";
import { assert } from "../../worker/std/assert.ts";
import { checkedStore } from "../control-plane/checked-store.ts";
import { app, type DnsCluster, dnsCluster } from "../frameworks/reach/dns-cluster.ts";
import { counts, objectTotals, priced } from "./cost.ts";
import type { Benchmark, Measured } from "./figure.ts";

const NAMES = ["web", "api", "db"];
const HOUR_MS = 3_600_000;
const HOURS_PER_MONTH = MONTH_MS / HOUR_MS;
const WARM_UP_MS = 300_000;

interface Scenario {
  readonly key: string;
  readonly name: string;
  readonly nodes: number;
  readonly link: LinkMode;
  readonly times: number;
  readonly atMost?: number;
  run(cluster: DnsCluster, lookUpAll: () => Promise<void>): Promise<void>;
}

const idle = {
  nodes: 100,
  times: HOURS_PER_MONTH,
  atMost: 1,
  run: (cluster, lookUpAll) => cluster.pass(HOUR_MS, lookUpAll),
} satisfies Partial<Scenario>;

const scenarios: readonly Scenario[] = [
  {
    ...idle,
    link: "socket",
    key: "sockets",
    name: "a month of 100 nodes with three busy names; counts of an hour",
  },
  { ...idle, link: "poll", key: "polls", name: "the same month with long polls" },
  {
    ...idle,
    link: "socket",
    key: "restarts",
    name: "the same month with WebSockets and a rolling restart every hour",
    async run(cluster, lookUpAll) {
      await cluster.change("/services/restart?id=/web");
      await cluster.pass(HOUR_MS, lookUpAll);
    },
  },
];

export const costOfDns: readonly Benchmark[] = scenarios.map((scenario) => ({
  name: `cost/dns/${scenario.key}`,
  measure: async () => [await measure(scenario)],
}));

async function measure(scenario: Scenario): Promise<Measured> {
  const without = await count(scenario, { hasDns: false });
  const withDns = await count(scenario, { hasDns: true });
  const { name, times, atMost } = scenario;
  const added = counts((kind) => withDns[kind] - without[kind]);
  const { figure, samples, facts } = priced(`added by DNS: ${name}`, added, times);
  const secondsAwake = (withDns.awakeMs - without.awakeMs) / 1_000;
  return {
    figure: { ...figure, budget: atMost === undefined ? undefined : { atMost } },
    samples: samples.map((it) => it + times * listPrice({ awake_seconds: secondsAwake })),
    facts: { ...facts, secondsAwake },
  };
}

async function count({ nodes, link, run }: Scenario, options: { hasDns: boolean }) {
  const cluster = await dnsCluster({ openStore: checkedStore(STORE_BOUNDS) });
  for (let at = 0; at < nodes; at++) {
    cluster.addNode(link, options);
    await cluster.advance(25);
  }
  const upgradeStrategy = { minimumHealthCapacity: 0.99, maximumOverCapacity: 0.01 };
  const apps = NAMES.map((name) => app(`/${name}`, 3, { upgradeStrategy }));
  await cluster.change("/services", apps);
  await cluster.pass(WARM_UP_MS);
  const before = totals(cluster);
  await run(cluster, async () => {
    for (const node of options.hasDns ? cluster.nodes : []) {
      for (const name of NAMES) {
        const found = await cluster.lookUp(node, `${name}.marathon.mesos`);
        assert(found.ok && found.value?.ips?.length === 1, "every lookup has an answer");
      }
      // What a resolver with a search domain tries first.
      await cluster.lookUp(node, "example.com.marathon.mesos");
    }
  });
  const after = totals(cluster);
  return {
    ...counts((kind) => after[kind] - before[kind]),
    awakeMs: after.awakeMs - before.awakeMs,
  };
}

function totals(cluster: DnsCluster) {
  const { plane, reads, linkRequests } = cluster;
  const counted = objectTotals(plane, cluster.objects());
  const rowsWritten = counted.rowsWritten + plane.texts("services").rowsWritten;
  return { ...counted, workerRequests: reads + linkRequests, rowsWritten };
}
