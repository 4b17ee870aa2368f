/** A role's quota consumption (semantics.md#quota), dominant share, priority and notice. */

import { reservedRole } from "../../resources/algebra.ts";
import { addQuantities, meteredIn, quantitiesOf, quantityOf } from "../../resources/quantities.ts";
import type { Quantities, Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import type { RoleRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { type Holder, holdsResources } from "./task.ts";

/** The settings of roles by name, such as their table. */
export interface RoleRows {
  get(name: string): RoleRow | undefined;
}

/** The role's own notice, or else its nearest ancestor's. Undefined if it is not preemptible. */
export function noticeOf(roles: RoleRows, role: string): number | undefined {
  for (let end = role.length; end > 0; end = role.lastIndexOf("/", end - 1)) {
    const noticeMs = roles.get(role.slice(0, end))?.noticeMs;
    if (noticeMs !== undefined) return noticeMs;
  }
  return undefined;
}

/** Compares the two siblings at which the roles part, so subroles cannot outrank other teams. */
export function outranks(state: Pick<MasterState, "tables">, role: string, other: string): boolean {
  if (state.tables.role.size === 0) return false;
  const depth = partingDepth(role.split("/"), other.split("/"));
  return (prioritiesOf(state, role)[depth] ?? 0) > (prioritiesOf(state, other)[depth] ?? 0);
}

/** From the top-level role down. */
export function prioritiesOf(
  { tables }: Pick<MasterState, "tables">,
  role: string,
): readonly number[] {
  if (tables.role.size === 0) return [];
  const parts = role.split("/");
  return parts.map((_, at) => tables.role.get(parts.slice(0, at + 1).join("/"))?.priority ?? 0);
}

export function partingDepth(a: readonly string[], b: readonly string[]): number {
  let depth = 0;
  while (depth < a.length && a[depth] === b[depth]) depth++;
  return depth;
}

/** The reservations of a top-level role and its descendants. */
export function reservedInTree(total: Resources, top: string): Quantities {
  return quantitiesOf(
    total.filter((resource) => {
      const role = reservedRole(resource);
      return role !== undefined && topRole(role) === top;
    }),
  );
}

/** Scans the tables, to validate operator calls; the allocator keeps running totals. */
export function consumptionOf(
  { tables, allocation }: Pick<MasterState, "tables" | "allocation">,
  top: string,
  { offers }: { readonly offers: "COUNTED" | "NOT_COUNTED" },
): Quantities {
  let sum: Quantities = {};
  for (const { connection, total } of tables.agent.values()) {
    if (connection.state === "CONNECTED") sum = addQuantities(sum, reservedInTree(total, top));
  }
  const count = (holder: Holder): void => {
    if (topRole(holder.role) === top)
      sum = addQuantities(sum, meteredIn(allocation.counted(holder).resources));
  };
  for (const task of tables.task.values()) {
    if (holdsResources(task)) count(task);
  }
  for (const row of tables.executor.values()) count(row);
  for (const row of tables.kept.values()) count(row);
  if (offers === "NOT_COUNTED") return sum;
  for (const row of tables.offer.values()) count(row);
  for (const row of tables.hold.values()) count(row);
  return sum;
}

export interface DominantShare {
  /** ≥ 0, not capped at 1. */
  readonly share: number;
  /** The dominant resource; absent if the share is 0. */
  readonly dominant?: string;
}

/**
 * The largest fraction of any one resource, divided by the weight. A resource missing from `total`
 * counts as 0; ties go to the first name. `has`, `total`: thousandths per resource. Source: Ghodsi
 * et al., "Dominant Resource Fairness", NSDI 2011; Mesos' `DRFSorter`.
 */
export function dominantShare(has: Quantities, total: Quantities, weight = 1): DominantShare {
  let found: DominantShare = { share: 0 };
  for (const kind of Object.keys(has).sort()) {
    const all = quantityOf(total, kind);
    // Divide only once, so that equal fractions give equal numbers.
    const share = all > 0 ? quantityOf(has, kind) / (all * weight) : 0;
    if (share > found.share) found = { share, dominant: kind };
  }
  // A tiny weight overflows the share, and JSON cannot express infinity.
  return Number.isFinite(found.share) ? found : { ...found, share: Number.MAX_VALUE };
}
