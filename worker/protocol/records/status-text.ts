/** Why a task changed its state, for people. Programs read the `REASON_…` codes. */
import type * as mesos from "../v1/mesos.ts";

const REASONS: Readonly<Record<string, string>> = {
  REASON_COMMAND_EXECUTOR_FAILED: "Command failed",
  REASON_EXECUTOR_TERMINATED: "Executor exited",
  REASON_EXECUTOR_UNREGISTERED: "Executor is not registered",
  REASON_EXECUTOR_REGISTRATION_TIMEOUT: "Executor did not start in time",
  REASON_EXECUTOR_REREGISTRATION_TIMEOUT: "Executor did not reconnect in time",
  REASON_FRAMEWORK_REMOVED: "Framework was removed",
  REASON_GC_ERROR: "Sandbox cleanup failed",
  REASON_INVALID_FRAMEWORKID: "Invalid framework ID",
  REASON_INVALID_OFFERS: "Resources were no longer available",
  REASON_MASTER_DISCONNECTED: "Master was unreachable",
  REASON_RECONCILIATION: "Reported during a status check",
  REASON_AGENT_DISCONNECTED: "Agent disconnected",
  REASON_AGENT_DRAINING: "Agent is draining",
  REASON_AGENT_REMOVED: "Agent is unreachable or was removed",
  REASON_AGENT_REMOVED_BY_OPERATOR: "Agent was removed by an operator",
  REASON_AGENT_REREGISTERED: "Agent reconnected",
  REASON_AGENT_RESTARTED: "Agent restarted",
  REASON_AGENT_UNKNOWN: "Unknown agent",
  REASON_RESOURCES_UNKNOWN: "Unknown resources",
  REASON_CONTAINER_LAUNCH_FAILED: "Container could not start",
  REASON_CONTAINER_LIMITATION: "Resource limit exceeded",
  REASON_CONTAINER_LIMITATION_DISK: "Disk limit exceeded",
  REASON_CONTAINER_LIMITATION_MEMORY: "Out of memory",
  // An operator's kill has this reason too.
  REASON_CONTAINER_PREEMPTED: "Preempted or killed by an operator",
  REASON_CONTAINER_UPDATE_FAILED: "Container could not be resized",
  REASON_IO_SWITCHBOARD_EXITED: "Terminal connection failed",
  REASON_MAX_COMPLETION_TIME_REACHED: "Time limit reached",
  REASON_TASK_CHECK_STATUS_UPDATED: "Check result changed",
  REASON_TASK_HEALTH_CHECK_STATUS_UPDATED: "Health check result changed",
  REASON_TASK_GROUP_INVALID: "Invalid task group",
  REASON_TASK_GROUP_UNAUTHORIZED: "Task group is not authorized",
  REASON_TASK_INVALID: "Invalid task",
  REASON_TASK_KILLED_DURING_LAUNCH: "Killed before it started",
  REASON_TASK_UNAUTHORIZED: "Task is not authorized",
  REASON_TASK_UNKNOWN: "Unknown task",
} satisfies Record<mesos.TaskStatusReason, string>;

/** Also spells out a code that a later release has added. */
export function reasonText(reason: string): string {
  const words = reason.replace(/^REASON_/, "").replaceAll("_", " ");
  return REASONS[reason] ?? words.charAt(0) + words.slice(1).toLowerCase();
}

interface Explained {
  readonly reason?: string;
  readonly message?: string;
}

/** The status's message, which is more specific, or else its reason. */
export function statusText({ reason, message }: Explained = {}): string | undefined {
  return message || (reason && reasonText(reason));
}
