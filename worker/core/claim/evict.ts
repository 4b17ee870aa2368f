/**
 * Ends the tasks on spare CPUs that stand in a claim's way. Their CPUs never do, but their memory,
 * ports and GPUs are real. They need no notice, and go only once nothing else holds the claim up.
 */

import type { AgentId } from "../../protocol/ids.ts";
import { add, common, contains, NO_RESOURCES } from "../../resources/algebra.ts";
import type { Resources } from "../../resources/resource.ts";
import { hasSpare } from "../../resources/spare.ts";
import { defined } from "../../std/assert.ts";
import { holdsResources } from "../facts/task.ts";
import { evictTask, markExecutor } from "../preemption/notices.ts";
import { executorsOf, unitsIn } from "../preemption/units.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { isCoveredByQuota, type Members } from "./candidates.ts";
import { Fitter, without } from "./openings.ts";

export function evictFor(turn: Turn, claim: ClaimRow): void {
  const { state, nowMs } = turn;
  const { allocation, claims, index, tables } = state;
  const key = keyOf.claim(claim);
  const holds = index.holdsOfClaim(key);
  const blocked = holds.filter(
    ({ agentId, resources, wanted }) =>
      hasSpare(allocation.held(agentId)) && !contains(resources, wanted),
  );
  if (blocked.length === 0) return;
  if (tables.framework.get(claim.frameworkId)?.connection.state !== "CONNECTED") return;
  if (claim.together && (claims.starts.get(key) ?? Infinity) > nowMs) return;
  const fitter = new Fitter(state, claim);
  // The claim may yet lose what it holds on an agent with a contest.
  const choices = blocked
    .filter(({ agentId }) => !claims.contests.has(agentId))
    .map((hold) => chooseOn(state, fitter, hold));
  let count = 0;
  for (const { instances, victims } of choices) {
    count += instances;
    // Otherwise the freed memory would go to the next task on spare CPUs, again and again.
    if (victims.length === 0 || !isCoveredByQuota(state, claim, { count, victims })) continue;
    for (const { members, executors } of victims) {
      for (const task of members) evictTask(turn, task, claim);
      if (members.length === 0) for (const idle of executors) markExecutor(turn, idle, nowMs);
    }
  }
}

/** The youngest units that must go, so that the `instances` can start. */
function chooseOn(
  state: MasterState,
  fitter: Fitter,
  hold: HoldRow,
): { readonly instances: number; readonly victims: readonly Members[] } {
  const agent = defined(state.tables.agent.get(hold.agentId), "a hold has its agent");
  const instancesIn = (room: Resources): number =>
    fitter.instancesHeld({ ...hold, resources: common(hold.wanted, room) });
  let room = fitter.paperOf(agent);
  for (const { resources } of fitter.occupantsOf(agent))
    if (!hasSpare(resources)) room = without(room, resources);
  const instances = instancesIn(room);
  const victims: Members[] = [];
  for (const unit of instances > 0 ? stayingUnits(state, agent.id) : []) {
    const rows = [...unit.members, ...unit.executors];
    const rest = without(
      room,
      rows.reduce((sum, it) => add(sum, it.resources), NO_RESOURCES),
    );
    if (instancesIn(rest) < instances) victims.push(unit);
    else room = rest;
  }
  return { instances, victims };
}

/** What runs on the agent's spare CPUs and is not being ended yet, oldest first. */
function stayingUnits(state: MasterState, agentId: AgentId): readonly Members[] {
  const { index } = state;
  const tasks = index.tasksOfAgent(agentId).filter(holdsResources);
  const busy = new Set(executorsOf(state, tasks));
  const staying = tasks.filter((it) => hasSpare(it.resources) && !it.preemption);
  const units = unitsIn(staying).map((members) => ({
    role: members[0]?.role ?? "",
    members,
    executors: executorsOf(state, members).filter((it) => hasSpare(it.resources)),
  }));
  const idle = index
    .executorsOfAgent(agentId)
    .filter((it) => hasSpare(it.resources) && !it.preemption && !busy.has(it));
  return [...units, ...idle.map((it) => ({ role: it.role, members: [], executors: [it] }))];
}
