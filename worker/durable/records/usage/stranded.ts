/** The executors of an unreachable agent keep their rows, but do not count as allocated. */
import type { TableChange } from "../../../core/records/turn-view.ts";
import type { AgentRow, ExecutorRow } from "../../../core/state/rows.ts";
import type { MasterState } from "../../../core/state/state.ts";
import type { Change } from "../../../std/table.ts";

export function isAway(agent: AgentRow | undefined): boolean {
  return agent?.connection.state === "UNREACHABLE";
}

/** An executor that has become stranded (1), or has stopped being so (-1). */
export type Stranding = readonly [executor: ExecutorRow, sign: 1 | -1];

/** Takes the state after the Changes. */
export function strandingsIn(
  { tables, index }: MasterState,
  all: readonly Change[],
): readonly Stranding[] {
  // The table name determines the row type.
  const changes = all as readonly unknown[] as readonly TableChange[];
  if (!changes.some(({ table }) => table === "agent" || table === "executor")) return [];
  const wasAway = new Map<string, boolean>();
  for (const { table, before } of changes) {
    if (table === "agent" && before && !wasAway.has(before.id))
      wasAway.set(before.id, isAway(before));
  }
  const strandings: Stranding[] = [];
  const count = (executor: ExecutorRow | undefined, sign: 1 | -1): void => {
    if (executor === undefined) return;
    const { agentId } = executor;
    if (wasAway.get(agentId) ?? isAway(tables.agent.get(agentId)))
      strandings.push([executor, sign]);
  };
  for (const { table, before, after } of changes) {
    if (table !== "executor") continue;
    count(before, -1);
    count(after, 1);
  }
  for (const [id, was] of wasAway) {
    if (was === isAway(tables.agent.get(id))) continue;
    for (const executor of index.executorsOfAgent(id)) strandings.push([executor, was ? -1 : 1]);
  }
  return strandings;
}
