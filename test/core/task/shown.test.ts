import { expect, test } from "vitest";
import { MemoryCells } from "../../../agent/testing/hosts/cells.ts";
import { taskMessage } from "../../../worker/core/task/complete.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { defined } from "../../../worker/std/assert.ts";
import { BusyMaster } from "../../bench/scale/busy-master.ts";

function shown(facts: Partial<mesos.TaskInfo>): mesos.Task {
  const master = new BusyMaster(new MemoryCells());
  const { agent, framework, task } = master.state.tables;
  master.register(1, { withKeys: false });
  master.launch(1);
  master.launchOn(defined(framework.rows()[0], "it has subscribed").id, agent.rows(), facts);
  return taskMessage(master.state, defined(task.rows()[1], "the task was launched"));
}

test.each<Partial<mesos.TaskInfo>>([
  { labels: { labels: [{ key: "a" }] } },
  { discovery: { visibility: "CLUSTER" } },
  { container: { type: "MESOS" } },
  { health_check: { type: "COMMAND", command: { value: "true" } } },
  { kill_policy: { grace_period: { nanoseconds: 5n } } },
])("a task shows its only optional field: %o", (facts) => {
  expect(shown(facts)).toMatchObject(facts);
});

test("a task without optional fields shows its user", () => {
  expect(shown({ command: { value: "true", user: "ada" } }).user).toBe("ada");
});

test.each([0, -0])("a task without optional fields shows an amount of %d", (value) => {
  const resources = [
    { name: "mem", type: "SCALAR", scalar: { value: 512 } },
    { name: "disk", type: "SCALAR", scalar: { value } },
  ] as const;
  expect(shown({ resources }).resources?.map(({ name }) => name)).toEqual(["mem", "disk"]);
});
