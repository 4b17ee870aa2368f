/** Compares a claim with the work that its client runs. */

import {
  addQuantities,
  containsQuantities,
  quantitiesOf,
  scaleQuantities,
} from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { holdsResources } from "../facts/task.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import { isSpareWork } from "../state/spare-rows.ts";
import type { MasterState } from "../state/state.ts";
import { clientKey } from "../state/tables.ts";

/** A task counts as one of the claim's size from this part of it. The rest may be its executor. */
const SAME_SIZE = 0.75;

/** Whether the client already runs work that is as large as what must start at once. */
export function runsSameSize(state: MasterState, claim: ClaimRow): boolean {
  if (!usesSameAmount(state, claim)) return false;
  const tasks = state.index.tasksOfFramework(claim.frameworkId);
  state.claims.work -= tasks.length >> 2;
  if (!tasks.some(isSameSizeAs(claim))) return false;
  // A contest's offer counts as use, but must not cost a gang its turn: the client may decline it.
  return !claim.together || usesSameAmount(state, claim, contestedUseOf(state, claim));
}

/** Like `runsSameSize`, but smaller tasks may add up to that amount. */
export function usesSameAmount(
  state: MasterState,
  claim: ClaimRow,
  ignoredUse: Quantities = {},
): boolean {
  const least = scaleQuantities(claim.resources, SAME_SIZE * (claim.together ? claim.count : 1));
  const use = allocationOf(state).useOrder().useOf(claim);
  return containsQuantities(use, addQuantities(least, ignoredUse));
}

function contestedUseOf({ allocation, claims, index }: MasterState, claim: ClaimRow): Quantities {
  const offers = [...claims.contests.keys()].flatMap((id) => index.offersOfAgent(id));
  const own = offers.filter((it) => clientKey(it) === clientKey(claim));
  claims.work -= offers.length;
  const likely = own.map((it) => ({ ...it, resources: it.contest?.likelyUse ?? [] }));
  return quantitiesOf(likely.flatMap((it) => allocation.counted(it).resources));
}

/** Finds the tasks of the claim's client that are about as large as its instances, or larger. */
export function isSameSizeAs(claim: ClaimRow): (task: TaskRow) => boolean {
  const least = scaleQuantities(claim.resources, SAME_SIZE);
  return (task) =>
    task.role === claim.role &&
    task.frameworkId === claim.frameworkId &&
    holdsResources(task) &&
    containsQuantities(quantitiesOf(task.resources), least);
}

/**
 * Finds the client's tasks whose end gains nothing for a claim that catches up. Spare work is
 * excluded, because the claim can evict it.
 */
export function isNoGainFor(claim: ClaimRow): (task: TaskRow) => boolean {
  const isSameSize = isSameSizeAs(claim);
  return (task) => isSameSize(task) && !isSpareWork(task);
}
