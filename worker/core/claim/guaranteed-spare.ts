/** Evicting spare work gains a claim nothing if the guarantee of the work's team keeps its room. */

import type { AgentId } from "../../protocol/ids.ts";
import { meteredIn } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import { groupBy } from "../../std/groups.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { holdsResources } from "../facts/task.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import { isSpareWork } from "../state/spare-rows.ts";
import type { MasterState } from "../state/state.ts";

/** The spare tasks on the agent for which the claim must wait as for ordinary ones. */
export function guaranteedSpareOn(
  state: MasterState,
  claim: ClaimRow,
  agentId: AgentId,
): ReadonlySet<TaskRow> | undefined {
  const { allocation, index, tables } = state;
  const quota = index.spareKeys.size > 0 ? allocationOf(state).quota() : undefined;
  if (quota === undefined) return undefined;
  const own = topRole(claim.role);
  const spare = index.tasksOfAgent(agentId).filter((it) => isSpareWork(it) && holdsResources(it));
  const found = new Set<TaskRow>();
  for (const [team, tasks] of groupBy(spare.toReversed(), ({ role }) => topRole(role))) {
    if (team === own || quota.lendsTo(team, claim.role)) continue;
    for (const [name, guarantee] of Object.entries(
      tables.role.get(team)?.quota?.guarantees ?? {},
    )) {
      if (!Object.hasOwn(claim.resources, name)) continue;
      const kind = quota.kinds.numberOf(name);
      // Free room elsewhere can stand in for the guarantee.
      const free = quota.freeOf(kind) - quota.headroomOf(kind) + quota.unmetOf(own, kind);
      let left =
        Math.max(0, free) + Math.max(0, allocation.roleUse().usedBy(team, name) - guarantee);
      for (const task of tasks) {
        const amount = meteredIn(task.resources)[name] ?? 0;
        if (amount > 0 && left <= 0 && !task.preemption) found.add(task);
        left -= amount;
      }
    }
  }
  return found;
}
