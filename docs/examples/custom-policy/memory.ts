/**
 * A policy for a cluster in which memory is the scarce resource. At every level of the role tree,
 * the sibling with the least memory, relative to its weight, gets the next offer.
 */

import { type TreeNode, treePolicy } from "./role-tree.ts";
import type { Policy } from "../policy.ts";

export const memory: Policy = treePolicy((siblings) => siblings.toSorted(compareByMemory));

/** Ties go to the sibling that has had fewer offers, so that no sibling starves the others. */
function compareByMemory(a: TreeNode, b: TreeNode): number {
  return memoryOf(a) - memoryOf(b) || a.turns - b.turns || (a.name < b.name ? -1 : 1);
}

/** Thousandths of a megabyte, divided by the weight. */
function memoryOf({ allocated, settings }: TreeNode): number {
  return (allocated.get("mem") ?? 0) / settings.weight;
}
