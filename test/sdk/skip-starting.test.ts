/** The option `skipsStarting`, against the production master and agent. */
import { expect, test } from "vitest";
import { Operator } from "../../worker/sdk/index.ts";
import { FRAMEWORK, subscribed } from "./start-scheduler.ts";

async function runTask(options: { readonly skipsStarting?: boolean }) {
  const { cluster, scheduler, launch, reported, states } = await subscribed(options);
  await launch("t1");
  await reported("t1", "TASK_RUNNING");
  await cluster.wait(scheduler.kill("t1"));
  await reported("t1", "TASK_KILLED");
  await cluster.advance("1s");
  const { records } = new Operator(cluster.connection);
  const query = { types: "task", limit: 100 };
  const { events } = await cluster.wait(records.get("/events/search", query));
  const logged = events.flatMap((event) =>
    "task" in event ? [[event.type, event.task.statuses?.map(({ state }) => state)]] : [],
  );
  return { states: states("t1"), logged };
}

test("only a scheduler that asks skips TASK_STARTING, and the event log is the same", async () => {
  const [plain, skipping] = [await runTask({}), await runTask({ skipsStarting: true })];
  expect(plain.states).toEqual(["TASK_STARTING", "TASK_RUNNING", "TASK_KILLED"]);
  expect(skipping.states).toEqual(["TASK_RUNNING", "TASK_KILLED"]);
  expect(plain.logged).toContainEqual(["task.completed", plain.states]);
  expect(skipping.logged).toEqual(plain.logged);
});

test("the option keeps the framework's own labels, and outlasts updateFramework", async () => {
  const { cluster, scheduler, proxy } = await subscribed({ skipsStarting: true });
  const own = { key: "team", value: "a" };
  await cluster.wait(scheduler.updateFramework({ ...FRAMEWORK, labels: { labels: [own] } }));
  const [call] = proxy.callsOf("UPDATE_FRAMEWORK");
  expect(call?.update_framework?.framework_info.labels?.labels).toEqual([
    own,
    { key: "rimrock.skip_starting", value: "true" },
  ]);
});
