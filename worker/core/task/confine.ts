/** Applies strict isolation to a tenant's launch: refuses it, or labels it for the agent. */

import {
  type Confinement,
  forbidden,
  networkProblem,
  strictRefusal,
  withConfinement,
} from "../../protocol/tasks/isolation.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type { AgentRow } from "../state/rows.ts";

/** The message of the TASK_ERROR, if the task may not run. `group`: its group's executor. */
export function confinementRefusal(
  confinement: Confinement,
  agent: AgentRow,
  task: mesos.TaskInfo,
  group?: mesos.ExecutorInfo,
): string | undefined {
  if (!agent.enforcesStrictIsolation) {
    return (
      `Agent ${agent.hostname} cannot enforce the strict tenant isolation that this cluster requires, ` +
      `so the task was not launched; see 'rimrock isolation show'`
    );
  }
  const executor = group ?? task.executor;
  // A custom executor is the only container: its tasks and their checks run inside it.
  if (executor !== undefined && (group === undefined || executor.type !== "DEFAULT"))
    return strictRefusal(confinement, executor, { isInGroup: false });
  // A group's tasks share their executor's networks.
  const problem = networkProblem(group?.container);
  if (problem !== undefined) return `${forbidden(problem)}.`;
  const command = { ...task.command, user: task.command?.user || executor?.command?.user };
  return strictRefusal(confinement, { ...task, command }, { isInGroup: group !== undefined });
}

/** Labels the task and its executor. */
export function confined(task: mesos.TaskInfo, to: Confinement | undefined): mesos.TaskInfo {
  if (to === undefined) return task;
  const executor = task.executor && withConfinement(task.executor, to);
  return withConfinement(executor ? { ...task, executor } : task, to);
}
