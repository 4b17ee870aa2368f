import { expect, test } from "vitest";
import { withStatus } from "../../../worker/frameworks/services/core/instances/task-status.ts";

test("a task stays healthy when the master repeats its first updates", () => {
  const updates = [
    { state: "TASK_STARTING" },
    { state: "TASK_RUNNING", rimrock: { health_checks: [{}] } },
    { state: "TASK_RUNNING", healthy: true, rimrock: { health_checks: [{ healthy: true }] } },
  ];
  const staged = { state: "TASK_STAGING", health: [{ consecutiveFailures: 0 }], isReady: true };
  const healthy = updates.reduce((task, status) => withStatus(task, status, 1), staged);
  expect(healthy).toMatchObject({ state: "TASK_RUNNING", health: [{ isAlive: true }] });
  for (const status of updates) expect(withStatus(healthy, status, 2)).toEqual(healthy);
});
