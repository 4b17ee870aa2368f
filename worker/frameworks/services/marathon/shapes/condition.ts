/** Marathon's word for the state of an instance. */

import type * as mesos from "../../../../protocol/v1/mesos.ts";
import { shownState } from "../../core/rows/instance-facts.ts";
import type { InstanceRow } from "../../core/rows.ts";

/** Among the tasks of a pod, the state that comes first here decides. */
export const CONDITIONS: Readonly<Record<mesos.TaskState, string>> = {
  TASK_ERROR: "Error",
  TASK_FAILED: "Failed",
  TASK_GONE: "Gone",
  TASK_GONE_BY_OPERATOR: "Gone",
  TASK_LOST: "Gone",
  TASK_DROPPED: "Dropped",
  TASK_UNREACHABLE: "Unreachable",
  TASK_UNKNOWN: "Unknown",
  TASK_KILLING: "Killing",
  TASK_STARTING: "Starting",
  TASK_STAGING: "Staging",
  TASK_RUNNING: "Running",
  TASK_KILLED: "Killed",
  TASK_FINISHED: "Finished",
};

export function conditionOf(instance: InstanceRow): string {
  const states = new Set<string>(instance.launch?.tasks.map((task) => shownState(instance, task)));
  return Object.entries(CONDITIONS).find(([state]) => states.has(state))?.[1] ?? "Scheduled";
}
