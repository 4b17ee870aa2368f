/**
 * Which claims the planner attends to. A team can create any number of subroles and frameworks, so
 * the bounds apply to each top-level role.
 */

import { topRole } from "../../resources/roles.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";

/** So many claims hold at once. */
export const HOLDING_MAX = 16;
/** A top-level role has more holding claims than this only while no other role needs the slots. */
const HOLDING_SHARE = 4;
/** So many of a top-level role's claims without a plan are passed over to find one that has. */
const PASSED_MAX = 64;

/** Counts claims by top-level role. */
export class RoleCounts {
  readonly #counts = new Map<string, number>();

  of({ role }: ClaimRow): number {
    return this.#counts.get(topRole(role)) ?? 0;
  }

  /** Returns the new count. */
  add(claim: ClaimRow): number {
    const count = this.of(claim) + 1;
    this.#counts.set(topRole(claim.role), count);
    return count;
  }
}

/** The claims that have holds, in the order of the queue. */
export function holdersOf({ claims: { ranks, starts } }: MasterState): string[] {
  const rankOf = (key: string): number => ranks.get(key) ?? ranks.size;
  return [...starts.keys()].sort((a, b) => rankOf(a) - rankOf(b));
}

/** The holder that gives way if there are too many: the last beyond its share, or else the last. */
export function surplusOf(state: MasterState): string | undefined {
  return lastBeyondShare(state) ?? holdersOf(state).at(-1);
}

function lastBeyondShare(state: MasterState): string | undefined {
  const holding = new RoleCounts();
  const isBeyond = (key: string): boolean => {
    const claim = state.tables.claim.get(key);
    return claim !== undefined && holding.add(claim) > HOLDING_SHARE;
  };
  return holdersOf(state).filter(isBeyond).at(-1);
}

/** In the order of the queue: the claims that hold, and those that could keep a new plan. */
export function* contendersOf(state: MasterState): Generator<readonly [string, ClaimRow]> {
  const { ranks, starts, tried } = state.claims;
  const [holding, passed] = [new RoleCounts(), new RoleCounts()];
  const isFull = starts.size >= HOLDING_MAX;
  const yieldingRank = isFull ? (ranks.get(lastBeyondShare(state) ?? "") ?? -1) : ranks.size;
  let withinShare = 0;
  for (const [key, rank] of ranks) {
    const claim = state.tables.claim.get(key);
    if (claim === undefined) continue;
    if (starts.has(key)) {
      yield [key, claim];
      if (holding.add(claim) <= HOLDING_SHARE && ++withinShare >= HOLDING_MAX) return;
    } else if (passed.of(claim) < PASSED_MAX) {
      if (holding.of(claim) < HOLDING_SHARE || rank < yieldingRank) yield [key, claim];
      if (tried.has(key)) passed.add(claim);
    }
  }
}
