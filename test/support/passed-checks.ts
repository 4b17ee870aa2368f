/** What an emulated agent reports once all of a task's checks have passed. */
import { healthChecksOf } from "../../worker/protocol/task-checks.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";

/** Undefined for a task without health or readiness checks. */
export function passedChecks(
  task: mesos.TaskInfo,
  seconds: number,
): Pick<mesos.TaskStatus, "reason" | "healthy" | "rimrock"> | undefined {
  const health_checks = healthChecksOf(task).map(() => ({
    healthy: true,
    consecutive_failures: 0,
    first_success: seconds,
    last_success: seconds,
  }));
  const readiness_checks = task.rimrock?.readiness_checks?.map(({ name }) => ({
    name,
    ready: true,
  }));
  const healthy = health_checks[0]?.healthy;
  const ready = readiness_checks?.[0]?.ready;
  if (!healthy && !ready) return undefined;
  return {
    reason: healthy
      ? "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED"
      : "REASON_TASK_CHECK_STATUS_UPDATED",
    healthy,
    rimrock: task.rimrock && { health_checks, readiness_checks, ready },
  };
}
