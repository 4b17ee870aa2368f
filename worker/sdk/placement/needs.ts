/** What one instance asks of an agent. Plain JSON. */

import type { Ability } from "../../protocol/agents/abilities.ts";

/** What one instance requires from an agent. It is plain JSON. */
export interface Needs {
  /** The role whose offers the instance uses. */
  readonly role: string;
  /** Whose reserved resources it may use: roles, or "*" for unreserved resources. Default: all. */
  readonly acceptedRoles?: readonly string[] | undefined;
  /**
   * The resources: one entry for a single task; for a task group, one per task and one for the
   * executor.
   */
  readonly parts: readonly PartNeeds[];
  /** Rules that limit which agents the instance may run on. */
  readonly constraints?: readonly Constraint[] | undefined;
  /** The persistent volumes that the instance needs. */
  readonly volumes?: readonly VolumeNeeds[] | undefined;
  /** If true, avoids agents with free GPUs unless the instance needs a GPU. */
  readonly sparesGpus?: boolean | undefined;
  /**
   * Agent features that the instance requires, such as "docker". They are checked only if the
   * framework has the label that adds agents' limits to offers.
   */
  readonly abilities?: readonly Ability[] | undefined;
  /**
   * "pack" prefers the agent with the least room that fits, so that whole machines stay free.
   * An agent with GPUs is as full as its GPUs are. Default: "spread", over zones and hosts.
   */
  readonly placement?: "spread" | "pack" | undefined;
  /** The most instances that one agent may run. Default: no limit. */
  readonly perAgent?: number | undefined;
  /** It may run on spare CPUs. Place it with `Wish.onSpareCpus` once no ordinary ones are left. */
  readonly spare?: boolean | undefined;
}

/** The resources of one task or executor. */
export interface PartNeeds {
  /** Amounts by resource name; `mem` and `disk` are in MB. */
  readonly scalars: Readonly<Record<string, number>>;
  /** Host ports; 0 means any free port. */
  readonly ports?: readonly number[] | undefined;
}

/** A persistent volume that an instance needs. */
export interface VolumeNeeds {
  /** The volume's directory name: a single path segment, unique within the instance. */
  readonly containerPath: string;
  /** The kind of disk. A "mount" disk is dedicated to one volume and is used whole. */
  readonly type: "root" | "path" | "mount";
  /** The volume's size, or the minimum size of a "mount" disk. */
  readonly sizeMb: number;
  /** The maximum size of a "mount" disk. */
  readonly maxSizeMb?: number | undefined;
  /** The disk profile that the disk must have. */
  readonly profile?: string | undefined;
  /** LIKE and UNLIKE constraints on the disk's path. */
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

/**
 * A placement rule, such as `{ field: "hostname", operator: "UNIQUE" }` for one instance per host.
 */
export interface Constraint {
  /** `hostname`, `@hostname`, `@region`, `@zone`, or the name of an attribute. */
  readonly field: string;
  /**
   * UNIQUE allows one instance per value of the field, and MAX_PER up to `value`. GROUP_BY spreads
   * instances evenly, and CLUSTER keeps them together. IS, LIKE and UNLIKE compare the field with
   * `value`. HAS is like IS, but also matches a member of a set or range. GPU_MODEL and
   * GPU_MEMORY stand for a task's `gpuModel` and `gpuMemory`.
   */
  readonly operator: (typeof CONSTRAINT_OPERATORS)[number] | "HAS" | "GPU_MODEL" | "GPU_MEMORY";
  /** The operator's argument: a string, a regular expression or a count. */
  readonly value?: string | undefined;
  /**
   * If true, matches as Chronos does: a regular expression is tested against each member of a set,
   * and ranges and missing fields never match.
   */
  readonly byMember?: boolean | undefined;
}

/** "rack:GROUP_BY:3". Nobody writes HAS: it stands for a run's attribute, such as "rack=r1". */
export function constraintText({ field, operator, value }: Constraint): string {
  if (operator === "HAS") return `${field}=${value}`;
  return value ? `${field}:${operator}:${value}` : `${field}:${operator}`;
}

/** Whether the instance leaves data on its agent, which a temporary machine would lose. */
export function keepsData({ volumes = [], abilities = [] }: Needs): boolean {
  return volumes.length > 0 || abilities.some((it) => it === "shared_volumes" || it === "volumes");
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
