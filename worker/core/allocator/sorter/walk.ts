/**
 * Iterates over the sorter's clients depth first, and sorts each level as it enters it. A walk can
 * be reused, and then allocates nothing: the engine begins one for every agent.
 */
import type { Prng } from "../../../std/prng.ts";
import { hasBit, NONE } from "../arrays.ts";
import type { TreeNode } from "../policy.ts";
import { ROOT, type TreeColumns } from "./columns.ts";
import type { Siblings } from "./siblings.ts";

export interface OrderRequest {
  readonly random: Prng;
  /** Skips a top-level role with everything below it. Called when the role's turn comes. */
  readonly skipsTree?: (topRole: string) => boolean;
}

interface Tree {
  readonly columns: TreeColumns;
  nodeAt(node: number): TreeNode;
  siblingsIn(node: number): Siblings;
  sort(node: number, random: Prng, agent: number): Iterator<TreeNode> | undefined;
}

/** Where the walk is in one level. */
interface Level {
  siblings: Siblings;
  at: number;
  /** Set if the policy arranges siblings itself. */
  arranged: Iterator<TreeNode> | undefined;
}

export class Walk {
  readonly #tree: Tree;
  readonly #levels: Level[] = [];
  #depth = -1;
  #agent = NONE;
  #request: OrderRequest | undefined;
  /** Nodes visited so far, for the budget. */
  steps = 0;

  constructor(tree: Tree) {
    this.#tree = tree;
  }

  /** `agent`: the slot of the agent to be offered, if the walk is for one. */
  begin(request: OrderRequest, agent = NONE): void {
    this.#agent = agent;
    this.#request = request;
    this.#depth = -1;
    this.#enter(ROOT);
  }

  /**
   * The next client's slot, or NONE. Skips clients that are not in the mask `among`, and top-level
   * roles whose `roleBits` have none of the `wanted` bits.
   */
  next(among?: Int32Array, roleBits?: Int32Array, wanted = 0): number {
    const { columns } = this.#tree;
    while (this.#depth >= 0) {
      const node = this.#nextSibling(this.#levels[this.#depth] as Level);
      this.steps++;
      if (node === NONE) {
        this.#depth--;
        continue;
      }
      if (this.#depth === 0 && this.#skips(node, roleBits, wanted)) continue;
      const below = this.#descend(node);
      const client = columns.client[below] ?? NONE;
      if (client === NONE) this.#enter(below);
      else if (among === undefined || hasBit(among, 0, client)) return client;
    }
    return NONE;
  }

  /** Passes through nodes that have only one child. */
  #descend(node: number): number {
    let below = node;
    while (this.#tree.columns.client[below] === NONE) {
      const { named } = this.#tree.siblingsIn(below);
      if (named.length > 1) break;
      below = named[0] ?? NONE;
    }
    return below;
  }

  #nextSibling(level: Level): number {
    if (level.arranged === undefined) {
      const { siblings } = level;
      return level.at < siblings.count ? (siblings.ordered[level.at++] ?? NONE) : NONE;
    }
    const { done, value } = level.arranged.next();
    return done === true ? NONE : value.node;
  }

  #skips(node: number, roleBits: Int32Array | undefined, wanted: number): boolean {
    if (roleBits !== undefined && ((roleBits[node] ?? 0) & wanted) === 0) return true;
    return this.#request?.skipsTree?.(this.#tree.nodeAt(node).role) === true;
  }

  #enter(node: number): void {
    const siblings = this.#tree.siblingsIn(node);
    // `begin` has set the request.
    const arranged = this.#tree.sort(node, this.#request?.random as Prng, this.#agent);
    const level = this.#levels[++this.#depth];
    if (level === undefined) {
      this.#levels.push({ siblings, at: 0, arranged });
      return;
    }
    level.siblings = siblings;
    level.at = 0;
    level.arranged = arranged;
  }
}
