/**
 * Strict priorities between roles, dominant resource fairness among equals: at every level of the
 * tree, a sibling of lower priority comes after all others.
 *
 * A role gets only what all siblings of higher priority have passed up: they are suppressed,
 * have declined it, may not use it, or are at a limit. A role's own frameworks have the default
 * priority among its subroles.
 */
import type { Columns, Policy } from "../policy.ts";
import { compareByShare } from "./drf.ts";
import { comparedPolicy } from "./role-tree.ts";

export const priority: Policy = {
  ...comparedPolicy(
    (columns, a, b) => compareByPriority(columns, a, b) || compareByShare(columns, a, b),
  ),
  decidesBy: "PRIORITY",
};

function compareByPriority({ priority: priorities }: Columns, a: number, b: number): number {
  return (priorities[b] ?? 0) - (priorities[a] ?? 0);
}
