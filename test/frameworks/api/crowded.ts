/** A cluster with one service, and another team's queue on all that is left. */
import { expect, onTestFinished } from "vitest";
import { TestCluster } from "../../../agent/testing/index.ts";
import { HOST_OPTIONS } from "../../../agent/testing/test-world.ts";
import { checkInvariants } from "../../../worker/core/invariants.ts";

export const WEB = {
  kind: "service",
  name: "web",
  role: "shop",
  cpus: 1,
  mem: 1_024,
  ports: ["http"],
};
const BEHAVIORS = {
  "./migrate": { exits: 0, after: "20s" },
  "./serve bad": { healthy: false },
  "./train": { stops: "never" },
};

/** Each machine has four slots. With `full: "mem"`, the queue uses up the memory too. */
export async function crowded({
  full = "cpus",
  machines = 2,
  lines = [],
  web = {},
  fileOf = appOf,
} = {}) {
  const resources = `cpus:4;mem:${full === "mem" ? 4_096 : 16_384}`;
  const seen = { master: undefined };
  const cluster = new TestCluster({
    agents: Object.fromEntries(Array.from({ length: machines }, (_, n) => [`m${n}`, resources])),
    [HOST_OPTIONS]: () => ({
      observeMaster(state) {
        seen.master = state;
      },
    }),
  });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  cluster.tasks(({ command }) => BEHAVIORS[command] ?? { healthy: "10s" });
  const ran = (prefix) => cluster.ran().filter(({ command }) => command.startsWith(prefix));
  const running = (prefix) => ran(prefix).filter(({ state }) => state === "running");
  const deploy = (version, fields = {}) =>
    cluster.wait(
      cluster.operator.services.deploy(fileOf(version, { ...web, ...fields }), {
        force: true,
        anyway: true,
      }),
    );
  await cluster.advance("1s");
  for (const line of lines) await cluster.cli(line);
  await deploy(1);
  await cluster.advance("90s");
  const train = { name: "train", role: "ml", command: "./train", cpus: 1, mem: 1_024 };
  await cluster.wait(cluster.operator.runs.create({ ...train, instances: 500 }));
  await cluster.advance("10s");
  const before = ran("./train").length;
  /** Returns the fewest healthy instances, and the most of any kind. */
  async function watch(seconds) {
    const counts = { fewest: Infinity, most: 0 };
    for (let left = seconds; left > 0; left--) {
      await cluster.advance("1s");
      const all = running("./serve");
      const since = cluster.connection.clock.now() - 10_000;
      const healthy = all.filter((it) => it.command !== "./serve bad" && it.startedMs <= since);
      counts.fewest = Math.min(counts.fewest, healthy.length);
      counts.most = Math.max(counts.most, all.length);
      if (left % 5 === 0) expect(checkInvariants(seen.master)).toEqual([]);
    }
    return counts;
  }
  const rows = () => [...seen.master.tables.task.rows(), ...seen.master.tables.executor.rows()];
  return {
    ...{ cluster, deploy, watch, ran, running },
    versions: () =>
      running("./serve")
        .map(({ command }) => command.slice(8))
        .sort()
        .join(" "),
    isOvercommitted: () =>
      seen.master.tables.agent.rows().some((it) => !seen.master.allocation.free(it)),
    metrics: () => cluster.wait(cluster.operator.records.metrics()),
    stopped: () => ran("./train").length - running("./train").length,
    /** No loan is left, and the queue has neither gained nor lost a task. */
    expectSettled() {
      expect(rows().filter(({ loan }) => loan)).toEqual([]);
      expect([ran("./train").length, running("./train").length]).toEqual([before, before]);
    },
  };
}

export function appOf(version, fields) {
  const healthChecks = [{ path: "/", intervalSeconds: 2, maxConsecutiveFailures: 0 }];
  return { ...WEB, healthChecks, command: `./serve ${version}`, ...fields };
}

export function podOf(version, fields) {
  const containerOf = (name, shell) => ({
    name,
    exec: { command: { shell } },
    resources: { cpus: 0.45, mem: 64 },
  });
  const containers = [containerOf("main", `./serve ${version}`), containerOf("side", "./side")];
  return { id: "/web", role: "shop", containers, rimrock: { proofSeconds: 11 }, ...fields };
}
