/**
 * What other clients give up for a large task or a gang. `precedence.ts` takes it off their shares
 * before it compares them with the claim's.
 */

import type { AgentId } from "../../protocol/ids.ts";
import {
  addQuantities,
  containsQuantities,
  quantitiesOf,
  quantityOf,
  scaleQuantities,
} from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import type { Shift } from "../allocator/use-order.ts";
import { unitOf } from "../facts/claim.ts";
import { dominantShare } from "../facts/role.ts";
import { holdsResources } from "../facts/task.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { clientKey, keyOf } from "../state/tables.ts";
import { endMsOf, NEVER } from "./blockers.ts";
import { replacesOwnGang, takesTurns } from "./recent-use.ts";

/** What a larger gang takes from others is estimated from so many of its holds. */
const SAMPLED_HOLDS = 16;

/** The claim's own client gains nothing from its own tasks, so only others' tasks count. */
export function lossesFor(state: MasterState, claim: ClaimRow, agentId?: AgentId): Shift[] {
  if (replacesOwnGang(state, claim)) return [];
  const isOwn = takesTurns(state, claim)
    ? (task: TaskRow) => task.role === claim.role
    : (task: TaskRow) => clientKey(task) === clientKey(claim);
  return shiftsFor(state, claim, agentId, isOwn);
}

/**
 * For a claim that is its client's first of its size. If it waits beside a teammate's task that is
 * as large, the two can take turns. So it must not leave another team with less than its own has.
 */
export function otherTeamsLosses(state: MasterState, claim: ClaimRow, agentId?: AgentId): Shift[] {
  const isOfTeam = (task: TaskRow): boolean => topRole(task.role) === topRole(claim.role);
  return isBesideTeammate(state, claim, agentId) ? shiftsFor(state, claim, agentId, isOfTeam) : [];
}

/** Whether the claim holds room beside a teammate's task that is as large, and will end. */
export function isBesideTeammate(state: MasterState, claim: ClaimRow, agentId?: AgentId): boolean {
  const { allocation, index } = state;
  const size = scaleQuantities(claim.resources, unitOf(claim));
  // Only the kinds that the claim needs count, because a GPU frees few CPUs.
  const shareOf = (use: Quantities): number => {
    const needed = Object.entries(size).map(([kind, it]) => [
      kind,
      Math.min(it, quantityOf(use, kind)),
    ]);
    return dominantShare(Object.fromEntries(needed), allocation.total).share;
  };
  const isAsLarge = (task: TaskRow): boolean =>
    topRole(task.role) === topRole(claim.role) &&
    clientKey(task) !== clientKey(claim) &&
    holdsResources(task) &&
    endMsOf(state, task) !== NEVER &&
    shareOf(quantitiesOf(task.resources)) >= shareOf(size);
  const holds = sampledHolds(state, claim, agentId);
  return holds.some((hold) => index.tasksOfAgent(hold.agentId).some(isAsLarge));
}

/**
 * With a half-life, a large claim waits for each client that would be ahead after giving up its
 * size. Between two gangs that fill the cluster, only past use is then left to compare.
 */
export function sizeShifts(state: MasterState, claim: ClaimRow): readonly Shift[] | undefined {
  const { tables, index } = state;
  if (tables.pastUse.size === 0) return undefined;
  const thousandths = scaleQuantities(claim.resources, claim.together ? -claim.count : -1);
  const holds = index.holdsOfClaim(keyOf.claim(claim)).slice(0, SAMPLED_HOLDS);
  const holders = holds.flatMap(({ agentId }) => [
    ...index.tasksOfAgent(agentId).filter(holdsResources),
    ...index.offersOfAgent(agentId).filter(({ delivery }) => delivery),
  ]);
  const clients = new Map(holders.map((client) => [clientKey(client), client]));
  clients.delete(clientKey(claim));
  return Array.from(clients.values(), (client) => ({ client, thousandths }));
}

/** Some of a gang's holds. Of another claim, the hold on the agent, or else its first. */
function sampledHolds({ index }: MasterState, claim: ClaimRow, agentId?: AgentId): HoldRow[] {
  const all = index.holdsOfClaim(keyOf.claim(claim));
  return claim.together
    ? all.slice(0, SAMPLED_HOLDS)
    : all.filter((hold) => hold.agentId === (agentId ?? all[0]?.agentId));
}

/** What the owners of the tasks lose that must end for a gang, or for one instance on the agent. */
function shiftsFor(
  state: MasterState,
  claim: ClaimRow,
  agentId: AgentId | undefined,
  isOwn: (task: TaskRow) => boolean,
): Shift[] {
  const all = state.index.holdsOfClaim(keyOf.claim(claim));
  const holds = sampledHolds(state, claim, agentId);
  const factor = claim.together ? -all.length / holds.length : -1;
  // A gang that catches up within its team does so at the leader's expense, whichever task ends.
  const leader = state.tables.plan.get(keyOf.claim(claim))?.catchUp?.leader;
  const leaderFirst = (a: TaskRow, b: TaskRow): number =>
    Number(clientKey(b) === leader) - Number(clientKey(a) === leader);
  return holds.flatMap((hold) => {
    const wanted = scaleQuantities(claim.resources, claim.together ? hold.instances : 1);
    const kept = state.index
      .keptOfAgent(hold.agentId)
      .filter((it) => it.frameworkId === claim.frameworkId && it.claimId === claim.id);
    let room = quantitiesOf([hold, ...kept].flatMap(({ resources }) => resources));
    const shifts: Shift[] = [];
    const tasks = state.index.tasksOfAgent(hold.agentId);
    for (const task of leader && claim.together ? tasks.toSorted(leaderFirst) : tasks) {
      if (containsQuantities(room, wanted)) break;
      const mayEnd = holdsResources(task) && endMsOf(state, task) !== NEVER;
      if (!mayEnd || isOwn(task)) continue;
      const freed = quantitiesOf(task.resources);
      room = addQuantities(room, freed);
      shifts.push({ client: task, thousandths: scaleQuantities(freed, factor) });
    }
    return shifts;
  });
}
