/** A role's share, for every view of it. */

import { type DominantShare, dominantShare } from "../facts/role.ts";
import type { MasterState } from "../state/state.ts";
import { allocationOf } from "./allocation.ts";

/**
 * The number by which the queue orders roles, and which its reasons quote. It counts spare CPUs and
 * kept resources, but not offers that are likely to be declined.
 */
export function shareOf(state: MasterState, role: string): DominantShare {
  const allocation = allocationOf(state);
  const node = allocation.useOrder().roleOf(role);
  if (node === undefined) return { share: 0 };
  const named = dominantShare(Object.fromEntries(node.allocated), allocation.total);
  // A tiny weight overflows the share, and JSON cannot express infinity.
  return { ...named, share: Math.min(node.share, Number.MAX_VALUE) };
}
