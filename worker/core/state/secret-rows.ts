/** The secrets of tasks, as the master stores them. It never opens one. */

import { splitVersion } from "../../protocol/tasks/secrets.ts";
import type { Row } from "../../std/table.ts";

/** An old value has a row named `NAME@VERSION`. The row `NAME` says who may use it. */
export interface SecretRow extends Row {
  readonly name: string;
  /** See `auth/sealing.ts`. */
  readonly sealed: string;
  /** Counts the values that were set, from 1, and goes on after a removal. */
  readonly version: number;
  /** The first version that gets this value. Lower ones have old values. Default: all get it. */
  readonly firstVersion?: number;
  /** When the value was set, and by which principal. */
  readonly updatedMs: number;
  readonly updatedBy?: string;
  /** Tasks in these roles may use it. `a/%` covers the roles below `a`. */
  readonly roles: readonly string[];
  /** So may the tasks that these principals launch. `*` stands for any characters. */
  readonly principals: readonly string[];
}

export const REMOVED_NAMES_KEPT = 100;

/** Definitions ask for a secret by its version, so no version may stand for two values. */
export interface RemovedSecrets {
  /** Oldest first. */
  readonly last: readonly Pick<SecretRow, "name" | "version">[];
  /** The highest version of those that `last` has dropped. */
  readonly floor: number;
}

export function isOldValue({ name }: Pick<SecretRow, "name">): boolean {
  return splitVersion(name).version !== undefined;
}

/** Oldest first. */
export function oldValuesOf(rows: readonly SecretRow[], name: string): readonly SecretRow[] {
  return rows.filter((it) => it.name.startsWith(`${name}@`)).sort((a, b) => a.version - b.version);
}

/** The secrets that a task and its executor refer to, and who launched the task. */
export interface SecretUse {
  readonly names: readonly string[];
  /** Absent for an anonymous caller. */
  readonly principal?: string;
  /** The caller manages secrets. It may use all, since it could grant itself each. */
  readonly isByOperator: boolean;
}

/** The tables whose rows have a `name` and a `sealed` value. */
export const sealedTables = ["secret", "hook"] as const;
export type SealedTable = (typeof sealedTables)[number];

/** The name that a row's value is sealed under. No secret's name has a blank. */
export function sealedName(table: SealedTable, name: string): string {
  return table === "secret" ? name : `${table} ${name}`;
}
