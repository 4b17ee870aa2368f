/** A task's executor, resources, and state as its framework sees it (semantics.md#states). */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import type { AgentId, ExecutorId } from "../../protocol/ids.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type { Resources } from "../../resources/resource.ts";
import type { Row } from "../../std/table.ts";
import { type Client, expectsTaskLost, type FrameworkRow, type TaskRow } from "../state/rows.ts";
import type { Tables } from "../state/tables.ts";

/** Frameworks that are not partition-aware get TASK_LOST instead. */
const PARTITION_AWARE_ONLY: ReadonlySet<mesos.TaskState> = new Set([
  "TASK_DROPPED",
  "TASK_UNREACHABLE",
  "TASK_GONE",
  "TASK_GONE_BY_OPERATOR",
  "TASK_UNKNOWN",
]);

export function shownState(framework: FrameworkRow, state: mesos.TaskState): mesos.TaskState {
  return PARTITION_AWARE_ONLY.has(state) && expectsTaskLost(framework) ? "TASK_LOST" : state;
}

/**
 * Undefined for a command task, which the agent runs under the task's own id. A task adopted after
 * the master lost its disk has no group.
 */
export function executorOf(task: TaskRow): ExecutorId | undefined {
  const { id, executorId, group, hasOwnExecutor } = task;
  if (group !== undefined) return group.executorId;
  if (hasOwnExecutor === true) return executorId;
  return executorId === (id as string) ? undefined : executorId;
}

export function holdsResources(task: Pick<TaskRow, "state">): boolean {
  return !isTerminal(task.state) && task.state !== "TASK_UNREACHABLE";
}

/** A task, executor or offer that holds resources of an agent. */
export interface Holder extends Client {
  readonly agentId: AgentId;
  readonly resources: Resources;
  readonly author?: string;
}

export function holdersIn({ task, offer, executor }: Tables): readonly Holder[] {
  return [...[...task.values()].filter(holdsResources), ...offer.values(), ...executor.values()];
}

/** The row of a Change, if it holds resources. */
export function holderOf(table: string, row: Row | undefined): Holder | undefined {
  // The table name determines the row type.
  const isLiveTask = table === "task" && row !== undefined && holdsResources(row as TaskRow);
  const holds = isLiveTask || table === "offer" || table === "executor";
  return holds ? (row as Holder | undefined) : undefined;
}

/** A service's task lacks the term if an earlier release launched it, or a restore lost its row. */
export function isEndless(
  { framework }: Pick<Tables, "framework">,
  { terms, frameworkId }: Pick<TaskRow, "terms" | "frameworkId">,
): boolean {
  return terms?.endless ?? builtInOfPrincipal(framework.get(frameworkId)?.principal) === "services";
}
