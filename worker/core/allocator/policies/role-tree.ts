/** The two ways to write a policy; see docs/guides/sharing.md. */
import type { Arrange, Compare, Policy } from "../policy.ts";

export type { ArrangeContext, TreeNode } from "../policy.ts";

/** Orders each level anew for every agent. */
export function treePolicy(arrange: Arrange): Policy {
  return { arrange };
}

/** Keeps each level sorted from one agent to the next, which is faster. */
export function comparedPolicy(compare: Compare): Policy {
  return { compare };
}
