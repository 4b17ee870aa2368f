/** A task's executor, resources, and state as its framework sees it (semantics.md#states). */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { serviceClaimId } from "../../protocol/claim-limits.ts";
import type { AgentId, ExecutorId } from "../../protocol/ids.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { add } from "../../resources/algebra.ts";
import type { Resources } from "../../resources/resource.ts";
import type { Row } from "../../std/table.ts";
import type { CpuLoan } from "../state/claim-rows.ts";
import type { KeptRow } from "../state/kept-rows.ts";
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

/** A task, executor, offer or kept row that holds resources of an agent. */
export interface Holder extends Client {
  readonly agentId: AgentId;
  readonly resources: Resources;
  readonly author?: string;
  readonly loan?: CpuLoan;
}

/** The holder at its full size. Shares and quotas count borrowed CPUs too. */
export function withLoan<H extends Pick<Holder, "resources" | "loan">>(holder: H): H {
  const { resources, loan } = holder;
  return loan ? { ...holder, resources: add(resources, loan.cpus), loan: undefined } : holder;
}

export function holdersIn({ task, offer, executor, kept }: Tables): readonly Holder[] {
  const tasks = task.rows().filter(holdsResources);
  const keeping = kept.rows().filter(({ resources }) => resources.length > 0);
  return [...tasks, ...offer.values(), ...executor.values(), ...keeping];
}

/** The row of a Change, if it holds resources. */
export function holderOf(table: string, row: Row | undefined): Holder | undefined {
  // The table name determines the row type.
  const isLiveTask = table === "task" && row !== undefined && holdsResources(row as TaskRow);
  const isKeeping = table === "kept" && row !== undefined && (row as KeptRow).resources.length > 0;
  const holds = isLiveTask || isKeeping || table === "offer" || table === "executor";
  return holds ? (row as Holder | undefined) : undefined;
}

/** A service's task lacks the term if an earlier release launched it, or a restore lost its row. */
export function isEndless(
  { framework }: Pick<Tables, "framework">,
  { terms, frameworkId }: Pick<TaskRow, "terms" | "frameworkId">,
): boolean {
  return terms?.endless ?? builtInOfPrincipal(framework.get(frameworkId)?.principal) === "services";
}

/**
 * The id of the claim for which the resources of the task are kept, now that it has ended or become
 * unreachable. The services that release 0.2.0 launched are known by their budgets.
 */
export function keptFor(
  { framework }: Pick<Tables, "framework">,
  task: TaskRow,
): string | undefined {
  const { terms, state, preemption, frameworkId } = task;
  if (terms === undefined || preemption !== undefined) return undefined;
  const { keepFor, keepIfFinished, budget, hasHealthCheck } = terms;
  // A worker that is done takes its turn with other work.
  if (state === "TASK_FINISHED" && !(keepFor ? keepIfFinished : hasHealthCheck)) return undefined;
  if (keepFor !== undefined || budget === undefined) return keepFor;
  const isService = builtInOfPrincipal(framework.get(frameworkId)?.principal) === "services";
  return isService ? serviceClaimId(budget) : undefined;
}
