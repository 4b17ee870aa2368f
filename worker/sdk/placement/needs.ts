/** What one instance asks of an agent. Plain JSON. */

import type { Ability } from "../../protocol/abilities.ts";

export interface Needs {
  /** The role whose offers it uses. */
  readonly role: string;
  /** The reservations that it may use: "*" for unreserved resources, or a role. Default: all. */
  readonly acceptedRoles?: readonly string[] | undefined;
  /** One part for a task. A group has one for each task, and one for their executor. */
  readonly parts: readonly PartNeeds[];
  readonly constraints?: readonly Constraint[] | undefined;
  readonly volumes?: readonly VolumeNeeds[] | undefined;
  /** Leaves agents with free GPUs to others, unless it needs a GPU itself. */
  readonly sparesGpus?: boolean | undefined;
  /** What some agents lack. Offers show it if the framework has the label for agents' limits. */
  readonly abilities?: readonly Ability[] | undefined;
}

export interface PartNeeds {
  /** By resource name; `mem` and `disk` are in MB. */
  readonly scalars: Readonly<Record<string, number>>;
  /** Host ports; 0 stands for any. */
  readonly ports?: readonly number[] | undefined;
}

export interface VolumeNeeds {
  /** One path segment, unique among the instance's volumes. */
  readonly containerPath: string;
  /** A mount disk is taken whole. */
  readonly type: "root" | "path" | "mount";
  readonly sizeMb: number;
  readonly maxSizeMb?: number | undefined;
  readonly profile?: string | undefined;
  /** LIKE and UNLIKE, on the disk's path. */
  readonly constraints?: readonly Constraint[] | undefined;
}

/** Marathon's operators. */
export const CONSTRAINT_OPERATORS = [
  "UNIQUE",
  "CLUSTER",
  "GROUP_BY",
  "LIKE",
  "UNLIKE",
  "MAX_PER",
  "IS",
] as const;

export interface Constraint {
  /** `hostname`, `@hostname`, `@region`, `@zone`, or the name of an attribute. */
  readonly field: string;
  /** HAS is like IS, but also matches a member of a set or of ranges. */
  readonly operator: (typeof CONSTRAINT_OPERATORS)[number] | "HAS";
  readonly value?: string | undefined;
  /** As in Chronos: expressions test the members of a set; ranges and missing fields never fit. */
  readonly byMember?: boolean | undefined;
}

/** "rack:GROUP_BY:3" */
export function constraintText({ field, operator, value }: Constraint): string {
  return value ? `${field}:${operator}:${value}` : `${field}:${operator}`;
}

/** The scalars of all parts together, without volumes. */
export function totalScalars({ parts }: Pick<Needs, "parts">): ReadonlyMap<string, number> {
  const total = new Map<string, number>();
  for (const { scalars } of parts) {
    for (const [name, value] of Object.entries(scalars)) {
      const thousandths = Math.round((total.get(name) ?? 0) * 1_000) + Math.round(value * 1_000);
      if (thousandths > 0) total.set(name, thousandths / 1_000);
    }
  }
  return total;
}
