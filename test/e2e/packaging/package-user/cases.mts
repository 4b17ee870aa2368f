/** Tests as a user of the installed package writes them, for any test runner. */
import assert from "node:assert/strict";
import { Operator, Scheduler, SchedulerError, takeResources } from "rimrock/sdk";
import { everySeed, LocalCluster, TestCluster } from "rimrock/testing";

const agents = { a1: "cpus:4;mem:1024" };

async function runOneTask(cluster: TestCluster | LocalCluster): Promise<void> {
  const operator: Operator = cluster.operator;
  assert(operator instanceof Operator);
  await assert.rejects(operator.services.get("missing"), SchedulerError);
  const scheduler = new Scheduler({ ...cluster.connection, framework: { name: "mine", user: "" } });
  const queue = [{ name: "one", task_id: { value: "one" }, command: { value: "sleep 1000" } }];
  let state = "";
  // The scheduler is never stopped, and must not keep the process alive.
  void (async () => {
    for await (const event of scheduler.subscribe()) {
      if (event.type === "UPDATE") state = event.status.state;
      for (const offer of event.type === "OFFERS" ? event.offers : []) {
        const fit = takeResources(offer.resources ?? [], { cpus: 0.1, mem: 32 });
        const task = fit.ok && queue.pop();
        if (task) await scheduler.launch(offer, [{ ...task, resources: fit.taken }]);
      }
    }
  })();
  await cluster.until(() => state === "TASK_RUNNING");
}

export const simulated = {
  async TestCluster(): Promise<void> {
    await using cluster = new TestCluster({ agents });
    await runOneTask(cluster);
  },
  async everySeed(): Promise<void> {
    let seeds = 0;
    const test = async (cluster: TestCluster): Promise<void> => {
      await cluster.advance("1min");
      await cluster.quiet();
      assert.equal((await cluster.operator.ask({ type: "GET_HEALTH" })).get_health?.healthy, true);
      seeds++;
    };
    await everySeed(3, test, { agents });
    assert.equal(seeds, 3);
  },
};

export const cases = {
  ...simulated,
  async apply(): Promise<void> {
    await using cluster = new TestCluster({ agents });
    await cluster.apply({ id: "web", cmd: "serve" });
    await cluster.until(() => cluster.ran().length === 1);
  },
  async LocalCluster(): Promise<void> {
    await using cluster = await LocalCluster.start();
    await runOneTask(cluster);
  },
};
