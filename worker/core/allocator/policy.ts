/**
 * An allocation policy decides which client is offered an agent's free resources first. Whether and
 * how much a client may have is up to the rules (`rules.ts`).
 *
 * A policy orders the siblings at one level of the role tree; the sorter keeps the tree. It must
 * return every sibling exactly once, keep no state, and draw only from the randomness it is given.
 */

import type { Prng } from "../../std/prng.ts";
import type { Change } from "../../std/table.ts";
import type { Client, RoleRow } from "../state/rows.ts";
import { type Measure, type PastUseRow, pastUseKey } from "../state/share-rows.ts";
import type { Tables } from "../state/tables.ts";

export type Policy = ({ readonly compare: Compare } | { readonly arrange: Arrange }) & {
  /** Lets `why` explain the order. Without it, `why` only names the client that has the offer. */
  readonly decidesBy?: "SHARE" | "PRIORITY" | "LOT";
};

/** Negative if sibling `a` comes first, and never 0. */
export type Compare = (columns: Columns, a: number, b: number) => number;

/** Indexed by node. `rank` is its position among its siblings by name; see also `TreeNode`. */
export type Columns = Readonly<
  Record<"share" | "turns" | "rank" | "weight" | "priority", ArrayLike<number>>
>;

/**
 * Orders two or more siblings that want offers, best first; they come sorted by name. Shares and
 * turns must be read at the call, because they change as offers are made.
 */
export type Arrange = (
  siblings: readonly TreeNode[],
  context: ArrangeContext,
) => Iterable<TreeNode>;

export interface ArrangeContext {
  readonly random: Prng;
}

export interface TreeNode {
  /** A component of a role's name, "." for a role's own frameworks, or a framework's id. */
  readonly name: string;
  /** Set on leaves. */
  readonly client: Client | undefined;
  /** The full name of the role that the node is, or belongs to. */
  readonly role: string;
  readonly settings: RoleSettings;
  /** Offers made to the clients below. As a tie-breaker it keeps a decliner from staying first. */
  readonly turns: number;
  /** Dominant share of the clients below, divided by the weight. */
  readonly share: number;
  /** Thousandths that the clients below use or are offered, without kinds that are 0. */
  readonly allocated: ReadonlyMap<string, number>;
  /** For the sorter only. */
  readonly node: number;
}

export interface RoleSettings {
  /** A role with weight 2 is due twice as much as a role with weight 1. Above 0. */
  readonly weight: number;
  /** Higher first, under policies that use priorities. */
  readonly priority: number;
  /** With a half-life: what past use adds to the share. The weight then reflects it too. */
  readonly pastShare?: number;
}

export const DEFAULT_ROLE_SETTINGS: RoleSettings = { weight: 1, priority: 0 };

export function roleSettings(role: RoleRow | undefined, past?: PastUseRow): RoleSettings {
  const { weight = DEFAULT_ROLE_SETTINGS.weight, priority = DEFAULT_ROLE_SETTINGS.priority } =
    role ?? {};
  if (past === undefined) return { weight, priority };
  return { weight: weight * past.weightFactor, priority, pastShare: past.pastShare };
}

/** The role whose settings the Change alters for this measure, with the new ones. */
export function settingsAfter(
  tables: Tables,
  { table, before, after }: Pick<Change, "table"> & Partial<Change>,
  measure: Measure,
): readonly [role: string, RoleSettings] | undefined {
  // The table name determines the row type.
  let role = table === "role" ? ((after ?? before) as RoleRow).name : undefined;
  if (table === "pastUse") {
    const [old, now] = [before as PastUseRow | undefined, after as PastUseRow | undefined];
    const isSame = old?.weightFactor === now?.weightFactor && old?.pastShare === now?.pastShare;
    if (!isSame && (now ?? old)?.measure === measure) role = (now ?? old)?.role;
  }
  if (role === undefined) return undefined;
  return [role, roleSettings(tables.role.get(role), tables.pastUse.get(pastUseKey(measure, role)))];
}
