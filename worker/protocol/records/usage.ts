/** Resource-seconds by hour, role, user, framework and agent: as recorded, and as queried. */
import type { AgentRef, Amounts, FrameworkRef, Time } from "./records.ts";

export const usageMeasures = ["offered", "allocated", "used"] as const;
export type UsageMeasure = (typeof usageMeasures)[number];

/**
 * Amounts times seconds. `offered`: in outstanding offers. `allocated`: held by tasks and
 * executors. `used`: the `cpus`, `mem` and `gpus` that agents measured. An absent resource is 0.
 */
export type Usage = { readonly [M in UsageMeasure]: Amounts };

/** Rows add up: several may have the same hour, role, framework, author and agent. */
export interface UsageRow extends Usage {
  /** Its start. */
  readonly hour: Time;
  readonly role: string;
  readonly framework: FrameworkRef;
  /** The principal for which a built-in framework has launched the tasks. */
  readonly author?: string | undefined;
  /** Absent for offers on more agents than the master tells apart. */
  readonly agent?: AgentRef | undefined;
}

export const USAGE_BATCH_ROWS = 500;

export interface UsageBatch {
  /** Rises from batch to batch, with gaps, also across the lives of a store. Needs 53 bits. */
  readonly batch: number;
  readonly rows: readonly UsageRow[];
}

/** Days are those of UTC. A user is a principal: a row's author, or else its framework's. */
export const usageDimensions = ["day", "hour", "role", "user", "framework", "agent"] as const;
export type UsageDimension = (typeof usageDimensions)[number];

export interface UsageFilter {
  /** Includes the roles below it. */
  readonly role?: string | undefined;
  /** These two take an id or a name. */
  readonly framework?: string | undefined;
  readonly agent?: string | undefined;
}

export interface UsageQuery extends UsageFilter {
  readonly by: readonly UsageDimension[];
  /** Whole hours. A row counts if `sinceMs <= hour < untilMs`. */
  readonly sinceMs: number;
  readonly untilMs: number;
}

/** A sum of rows, with the fields that `by` names. Frameworks and agents are grouped by id. */
export interface UsageGroup extends Usage {
  readonly day?: Time | undefined;
  readonly hour?: Time | undefined;
  readonly role?: string | undefined;
  readonly user?: string | undefined;
  readonly framework?: FrameworkRef | undefined;
  readonly agent?: AgentRef | undefined;
}

/** A query with more groups is refused. */
export const USAGE_GROUPS_MAX = 50_000;

/** A database's answer to a query, read in one snapshot. It hides nothing. */
export interface StoredUsage {
  /** In any order. It may stop at one more than `USAGE_GROUPS_MAX`. */
  readonly groups: readonly UsageGroup[];
  /** The cluster's highest stored batch, whatever the filter, or 0. The master adds later ones. */
  readonly batch: number;
  /** The cluster's oldest stored hour. */
  readonly oldest?: Time | undefined;
}

/** The price of what was allocated; absent if no prices are configured. */
export interface Priced {
  readonly cost?: number | undefined;
}

export function matchesUsage(
  { role, framework, agent }: UsageFilter,
  row: Pick<UsageRow, keyof UsageFilter>,
): boolean {
  return (
    (role === undefined || `${row.role}/`.startsWith(`${role}/`)) &&
    (framework === undefined ||
      framework === row.framework.id ||
      framework === row.framework.name) &&
    (agent === undefined || agent === row.agent?.id || agent === row.agent?.hostname)
  );
}
