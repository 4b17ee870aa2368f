/** A task's record has the statuses that Mesos' documents drop. */
import { expect, test } from "vitest";
import { cpus } from "../../access/backup/scene.ts";
import { Yard } from "./yard.ts";

async function runningTask() {
  const yard = await Yard.start();
  await yard.launchAll(["t"]);
  await yard.update("t", "TASK_RUNNING");
  return {
    yard,
    record: async () => (await yard.search("tasks", "id=t")).tasks[0],
    documented: async () => (await yard.site.json("/tasks")).tasks[0].statuses,
  };
}

test("changes of health outlast a restart and the task, and stay out of /tasks", async () => {
  const { yard, record, documented } = await runningTask();
  const reason = "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED";
  await yard.update("t", "TASK_RUNNING", { healthy: false, reason, message: "no\nanswer\0" });
  await yard.update("t", "TASK_RUNNING", { healthy: true, reason });
  yard.site.plane().master.evict();
  await yard.subscribe();
  await yard.update("t", "TASK_FAILED", { message: "m".repeat(900) });
  const running = { time: expect.any(String), state: "TASK_RUNNING", source: "SOURCE_EXECUTOR" };
  expect((await record()).statuses).toEqual([
    running,
    { ...running, healthy: false, reason, message: "no\nanswer\0" },
    { ...running, healthy: true, reason },
    { ...running, state: "TASK_FAILED", message: "m".repeat(900) },
  ]);
  expect(await documented()).toMatchObject([{ healthy: true }, { state: "TASK_FAILED" }]);
});

test("a task that flaps keeps its first and its latest statuses, and counts the others", async () => {
  const { yard, record } = await runningTask();
  for (let n = 1; n < 20; n++)
    await yard.update("t", "TASK_RUNNING", { message: `${n} ${"x".repeat(500)}` });
  const { statuses = [], statuses_left_out } = await record();
  expect(statuses.map(({ message = "0" }) => Number.parseInt(message, 10))).toEqual([
    0, 1, 2, 3, 15, 16, 17, 18, 19,
  ]);
  expect(statuses_left_out).toBe(11);
});

test("a task that has returned shows when it was unreachable", async () => {
  const { yard, record, documented } = await runningTask();
  await yard.loseAgent();
  const [{ run, frameworkId, agentId }] = yard.tables.task.rows();
  const task = {
    name: "t",
    task_id: { value: "t" },
    framework_id: { value: frameworkId },
    agent_id: { value: agentId },
    resources: [cpus(1)],
    state: "TASK_RUNNING",
  };
  await yard.addAgent("node-10", "east", { id: agentId, tasks: [{ task, run_number: run }] });
  expect((await record()).statuses).toMatchObject([
    { state: "TASK_RUNNING" },
    { state: "TASK_UNREACHABLE" },
    { state: "TASK_RUNNING", reason: "REASON_AGENT_REREGISTERED" },
  ]);
  expect(await documented()).toHaveLength(1);
});
