/**
 * An agent stops a group's sidecars after its other tasks. An agent of an earlier release does not
 * know them, so the framework's kills keep that order too.
 */

import { type InstanceRow, isOver, type Launch, type RunRow, type TaskEntry } from "./rows.ts";
import type { State } from "./state.ts";

function hasOnlySidecarsLeft(tasks: readonly TaskEntry[]): boolean {
  return tasks.some((it) => it.sidecar) && tasks.every((it) => it.sidecar || isOver(it));
}

export function stopSidecars({ session }: State, { launch }: InstanceRow): void {
  if (launch === undefined || !hasOnlySidecarsLeft(launch.tasks)) return;
  for (const task of launch.tasks) if (!isOver(task)) session.ledger.kill(task.id);
}

/** The result is known, so the attempt must neither wait for the agent nor be repeated. */
export function withoutUnreachableSidecars(
  state: State,
  run: RunRow,
  { site, tasks }: Launch,
): readonly TaskEntry[] {
  if (!hasOnlySidecarsLeft(tasks)) return tasks;
  return tasks.map((task) => {
    if (task.state !== "TASK_UNREACHABLE" || isOver(task)) return task;
    state.orphans.add(run, task.id, site.agentId);
    return { ...task, isAbandoned: true };
  });
}
