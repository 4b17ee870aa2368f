/** A call that got no response may still arrive, long after the scheduler has gone on. */
import { expect, test } from "vitest";
import { TestCluster } from "../../agent/testing/index.ts";
import { type mesos, Scheduler } from "../../worker/sdk/index.ts";

async function connect(cluster: TestCluster, failover_timeout = 60) {
  const scheduler = new Scheduler({
    ...cluster.connection,
    framework: { user: "", name: "late", failover_timeout },
  });
  const offers: mesos.Offer[] = [];
  const states: mesos.TaskState[] = [];
  const streams: boolean[] = [];
  cluster.background((signal) =>
    scheduler.run(
      {
        SUBSCRIBED: ({ resumed }) => void streams.push(resumed),
        OFFERS: (event) => void offers.push(...event.offers),
        UPDATE: ({ status }) => void states.push(status.state),
      },
      { signal },
    ),
  );
  const offer = await cluster.until(() => offers[0]);
  const task = { name: "t", task_id: "t", resources: offer.resources, command: { value: "work" } };
  const launch = () => cluster.wait(scheduler.launch(offer, [task]));
  return { scheduler, offer, offers, states, streams, launch };
}

test("a launch that arrives after its task was reported gone does not start the task", async () => {
  await using cluster = new TestCluster();
  const { launch, states } = await connect(cluster);
  cluster.delay("ACCEPT", "1min");
  await expect(launch()).rejects.toMatchObject({ code: "UNAVAILABLE" });
  await cluster.until(() => states.length > 0, { within: "5s" });
  await cluster.advance("2min");
  expect(cluster.ran()).toEqual([]);
});

test("the resources of a lost launch are offered again at once, even if a DECLINE is lost too", async () => {
  await using cluster = new TestCluster();
  const { launch, offers, states } = await connect(cluster);
  cluster.lose("ACCEPT");
  cluster.lose("DECLINE");
  await expect(launch()).rejects.toMatchObject({ code: "UNAVAILABLE" });
  await cluster.until(() => offers.length === 2 && states.length === 1, { within: "10s" });
});

test("a launch that has lost only its response keeps running", async () => {
  await using cluster = new TestCluster();
  const { launch, states } = await connect(cluster);
  cluster.loseResponse("ACCEPT");
  await expect(launch()).rejects.toMatchObject({ code: "UNAVAILABLE" });
  await cluster.advance("1min");
  expect(states.at(-1)).toBe("TASK_RUNNING");
});

test("a SUPPRESS that arrives after a later REVIVE does not stop offers", async () => {
  await using cluster = new TestCluster();
  const { scheduler, offers } = await connect(cluster);
  cluster.delay("SUPPRESS", "1min");
  await cluster.wait(scheduler.suppress());
  await cluster.wait(scheduler.revive());
  await cluster.advance("2min");
  await cluster.wait(scheduler.decline(offers.splice(0)));
  await cluster.until(() => offers.length > 0, { within: "10s" });
});

test("a REVIVE keeps the stream if every SUPPRESS got a response", async () => {
  await using cluster = new TestCluster();
  const { scheduler, streams } = await connect(cluster);
  await cluster.wait(scheduler.suppress());
  await cluster.wait(scheduler.revive());
  await cluster.advance("1min");
  expect(streams).toEqual([false]);
});

test("a framework that would be removed with its stream keeps the stream, and its tasks", async () => {
  await using cluster = new TestCluster();
  const { scheduler, launch, streams } = await connect(cluster, 0);
  await launch();
  cluster.lose("SUPPRESS");
  await cluster.wait(scheduler.suppress());
  await cluster.wait(scheduler.revive());
  await cluster.advance("1min");
  expect(streams).toEqual([false]);
  const { get_tasks } = await cluster.wait(cluster.operator.ask({ type: "GET_TASKS" }));
  expect(get_tasks?.tasks).toMatchObject([{ state: "TASK_RUNNING" }]);
});
