/**
 * Disruption budgets: how many healthy tasks of a key may go. A task group counts as one member.
 * Tasks that are already on their way out count as gone.
 */

import { movingUntilMs } from "../state/index.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey } from "../state/tables.ts";
import { lastStatus } from "../task/complete.ts";

/** The key of the task's row in `tables.budget`, if it has one. */
export function budgetOf({ tables }: MasterState, task: TaskRow): string | undefined {
  if (task.terms?.budget === undefined) return undefined;
  const key = claimKey(task.frameworkId, task.terms.budget);
  return tables.budget.has(key) ? key : undefined;
}

const NO_MEMBERS: ReadonlyMap<string, number> = new Map();

/** By budget, how many healthy members are among the tasks. */
export function healthyMembers(
  state: MasterState,
  tasks: Iterable<TaskRow>,
): ReadonlyMap<string, number> {
  if (state.tables.budget.size === 0) return NO_MEMBERS;
  const members = new Map<string, Map<number, boolean>>();
  for (const task of tasks) {
    const key = budgetOf(state, task);
    // A group goes on when one of its tasks finishes.
    if (key === undefined || task.state === "TASK_FINISHED") continue;
    const known = members.get(key) ?? new Map<number, boolean>();
    const member = task.group ? task.run : task.seq;
    members.set(key, known.set(member, known.get(member) !== false && isHealthy(state, task)));
  }
  return new Map([...members].map(([key, all]) => [key, [...all.values()].filter(Boolean).length]));
}

/** How many more members of each of these budgets may go. It reads every task once. */
export function spareOf(
  state: MasterState,
  keys: ReadonlySet<string>,
): ReadonlyMap<string, number> {
  if (keys.size === 0) return new Map();
  const tasks = state.tables.task.rows().filter((task) => keys.has(budgetOf(state, task) ?? ""));
  const healthy = healthyMembers(state, tasks);
  const keepOf = (key: string) => state.tables.budget.get(key)?.keep ?? 0;
  return new Map([...keys].map((key) => [key, Math.max(0, (healthy.get(key) ?? 0) - keepOf(key))]));
}

/** Whether all budgets can spare these tasks at once. */
export function canSpare(state: MasterState, tasks: readonly TaskRow[]): boolean {
  const lost = [...healthyMembers(state, tasks)].filter(([, count]) => count > 0);
  const spare = spareOf(state, new Set(lost.map(([key]) => key)));
  return lost.every(([key, count]) => count <= (spare.get(key) ?? 0));
}

export function isHealthy({ tables }: MasterState, task: TaskRow): boolean {
  if (task.state !== "TASK_RUNNING" || task.preemption || task.killedBy) return false;
  const agent = tables.agent.get(task.agentId);
  if (agent === undefined || ("config" in agent.service && movingUntilMs(agent) === undefined))
    return false;
  const { healthy = !task.terms?.hasHealthCheck, rimrock } = lastStatus(task) ?? {};
  return healthy && rimrock?.ready !== false;
}
