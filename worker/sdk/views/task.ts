/** How people see a task. */

import type * as mesos from "../../protocol/v1/mesos.ts";
import { stateWord } from "./states.ts";

export interface TaskCondition {
  readonly state: string;
  readonly status?: { readonly healthy?: boolean; readonly exit_code?: number } | undefined;
}

/** Without the prefix TASK_. A running task that fails its health check is UNHEALTHY. */
export function taskState({ state, status }: TaskCondition): string {
  const isUnhealthy = state === "TASK_RUNNING" && status?.healthy === false;
  return isUnhealthy ? "UNHEALTHY" : state.replace("TASK_", "");
}

/** "running", "failed: exit 7" */
export function taskWord(task: TaskCondition): string {
  const code = task.state === "TASK_FAILED" && task.status?.exit_code;
  return code ? `failed: exit ${code}` : stateWord(taskState(task));
}

/** The states whose status has no message that explains them. */
export const taskReasons: { readonly [S in mesos.TaskState]?: string } = {
  TASK_STAGING: "The agent is preparing the task: pulling its image or downloading its files.",
  TASK_STARTING: "The agent is starting the task.",
  TASK_RUNNING: "The task is running.",
  TASK_KILLING: "The task was asked to stop, and has not exited yet.",
  TASK_UNREACHABLE: "The task's agent is unreachable, so the task may or may not be running.",
};
