/**
 * Hierarchical, weighted dominant resource fairness: at every level of the tree, the sibling with
 * the smallest share comes first.
 *
 * Source: Ghodsi et al., "Dominant Resource Fairness", NSDI 2011.
 *
 * Mesos' rules: DRF serves the lowest share first. A share is the largest fraction held of any one
 * resource, offers included, divided by the weight. Ties go to the client with fewer allocations,
 * then by name. Sibling roles compete with the sums of their subtrees, and the frameworks of an
 * inner role compete with its children as one more child.
 */
import type { Columns, Policy } from "../policy.ts";
import { comparedPolicy } from "./role-tree.ts";

export const drf: Policy = { ...comparedPolicy(compareByShare), decidesBy: "SHARE" };

/** The smaller share first; among equal shares fewer turns, then the name. */
export function compareByShare(columns: Columns, a: number, b: number): number {
  const { share, turns, rank } = columns;
  return (
    (share[a] ?? 0) - (share[b] ?? 0) ||
    (turns[a] ?? 0) - (turns[b] ?? 0) ||
    (rank[a] ?? 0) - (rank[b] ?? 0)
  );
}
