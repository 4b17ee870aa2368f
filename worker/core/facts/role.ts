/** What a role has: what counts against its quota (http-semantics 14.2), and its dominant share. */

import { reservedRole } from "../../resources/algebra.ts";
import { addQuantities, meteredIn, quantitiesOf, quantityOf } from "../../resources/quantities.ts";
import type { Quantities, Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import type { MasterState } from "../state/state.ts";
import { holdsResources } from "./task.ts";

/** What is reserved in the tree of the top-level role. */
export function reservedInTree(total: Resources, top: string): Quantities {
  return quantitiesOf(
    total.filter((resource) => {
      const role = reservedRole(resource);
      return role !== undefined && topRole(role) === top;
    }),
  );
}

/** Read off the tables, for the checks of an operator's call; the allocator keeps count of it. */
export function consumptionOf(
  { tables }: Pick<MasterState, "tables">,
  top: string,
  { offers }: { readonly offers: "COUNTED" | "NOT_COUNTED" },
): Quantities {
  let sum: Quantities = {};
  for (const { connection, total } of tables.agent.values()) {
    if (connection.state === "CONNECTED") sum = addQuantities(sum, reservedInTree(total, top));
  }
  const count = (role: string, resources: Resources): void => {
    if (topRole(role) === top) sum = addQuantities(sum, meteredIn(resources));
  };
  for (const task of tables.task.values()) {
    if (holdsResources(task)) count(task.role, task.resources);
  }
  for (const { role, resources } of tables.executor.values()) count(role, resources);
  if (offers === "NOT_COUNTED") return sum;
  for (const { role, resources } of tables.offer.values()) count(role, resources);
  return sum;
}

export interface DominantShare {
  /** ≥ 0, not capped at 1. */
  readonly share: number;
  /** The kind of which it is the share; absent = of no kind is there anything. */
  readonly dominant?: string;
}

/**
 * The largest fraction of any one kind, divided by the weight. A kind that the total does not have
 * counts as 0; of equal fractions the kind that comes first by name is the dominant one.
 *
 * `has`, `total`: thousandths per kind. Never fails.
 * Source: Ghodsi et al., "Dominant Resource Fairness", NSDI 2011; Mesos' `DRFSorter`.
 */
export function dominantShare(has: Quantities, total: Quantities, weight = 1): DominantShare {
  let found: DominantShare = { share: 0 };
  for (const kind of Object.keys(has).sort()) {
    const all = quantityOf(total, kind);
    // One division, so that shares that are equal as fractions are equal as numbers too.
    const share = all > 0 ? quantityOf(has, kind) / (all * weight) : 0;
    if (share > found.share) found = { share, dominant: kind };
  }
  return found;
}
