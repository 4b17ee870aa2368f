/** The tests that the benchmarks of the test kit run. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { Scheduler, SchedulerError, takeResources } from "rimrock/sdk";
import { everySeed, LocalCluster, TestCluster } from "rimrock/testing";

export type ClusterKind = "TestCluster" | "LocalCluster";

const SEEDS = 100;
const AGENT = "cpus:4;mem:4096";

/** Starts a cluster, runs a task to its end, and closes the cluster. */
export async function testOneTask(kind: ClusterKind): Promise<void> {
  let cluster: TestCluster | LocalCluster;
  if (kind === "LocalCluster") cluster = await LocalCluster.start({ agents: 1 });
  else {
    cluster = new TestCluster({ agents: { a1: AGENT } });
    cluster.tasks(() => ({ exits: 0 }));
  }
  try {
    const states = launchTasks(cluster.connection, ["one"]);
    await cluster.until(() => states.get("one") === "TASK_FINISHED");
    assert.deepEqual([...states.keys()], ["one"]);
  } finally {
    await cluster.close();
  }
}

/** For each seed, the hash and length of the trace of six tasks under random faults. */
export async function traceHashes(): Promise<{ hash: string; lines: number }[]> {
  const traces: { hash: string; lines: number }[] = [];
  const test = async (cluster: TestCluster): Promise<void> => {
    cluster.tasks(() => ({ starts: "2s", exits: 0, after: "40s" }));
    launchTasks(cluster.connection, ["a", "b", "c", "d", "e", "f"]);
    await cluster.advance("2min");
    await cluster.quiet();
    const trace = cluster.trace();
    const hash = createHash("sha256").update(trace.join("\n")).digest("hex");
    traces.push({ hash, lines: trace.length });
  };
  await everySeed(SEEDS, test, { agents: { a1: AGENT, a2: AGENT } });
  return traces;
}

/** Subscribes a framework that launches each of `names` once. Returns its tasks' last states. */
function launchTasks(connection: TestCluster["connection"], names: readonly string[]) {
  const framework = { name: "bench", user: "", failover_timeout: 3_600 };
  const scheduler = new Scheduler({ ...connection, framework });
  const queue = names.map((name) => ({
    name,
    task_id: { value: name },
    command: { value: "true" },
  }));
  const states = new Map<string, string>();
  // A fault may fail a call. This framework does not try again.
  const ignoreFault = (error: unknown): void => assert(SchedulerError.is(error), String(error));
  const run = async (): Promise<void> => {
    for await (const event of scheduler.subscribe()) {
      if (event.type === "UPDATE") states.set(event.status.task_id.value, event.status.state);
      if (event.type !== "OFFERS") continue;
      for (const offer of event.offers) {
        const fit = takeResources(offer.resources ?? [], { cpus: 0.1, mem: 32 });
        const task = fit.ok && queue.pop();
        await (task
          ? scheduler.launch(offer, [{ ...task, resources: fit.taken }])
          : scheduler.decline({ offer_ids: [offer.id] })
        ).catch(ignoreFault);
      }
    }
  };
  void run().catch(ignoreFault);
  return states;
}
