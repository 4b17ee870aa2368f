/** The response of `GET /cost`. */

import type { Bill, BilledUsage } from "../cloudflare/billing.ts";

export const COST_HOURS_MAX = 24;

export interface CostParameters {
  /** Use the counts of the current hour and of this many before it, up to 24. Default: 24. */
  readonly hours?: number | undefined;
}

export interface CostCause {
  readonly kind: "framework" | "client" | "agents" | "built_in" | "timers" | "awake" | "other";
  readonly description: string;
  /** What would lower the cost. */
  readonly remedy: string;
  /** Its share of the bill beyond the plan's fee. */
  readonly billed_dollars: number;
  /** For a month at list price: before the plan's included amounts, and without rounding. */
  readonly dollars: number;
  /** In the counted period. */
  readonly counted: BilledUsage;
}

/** A month's bill at Cloudflare, if the cluster keeps working as it did in the counted period. */
export interface CostReport {
  /** The counted period, in ISO 8601. */
  readonly since: string;
  readonly until: string;
  readonly counted: BilledUsage;
  /** It assumes that nothing else in the account uses the plan's included amounts. */
  readonly bill: Bill;
  /** Ordered by `billed_dollars`, and then by `dollars`. */
  readonly causes: readonly CostCause[];
  /** The counts of the master, each relay and each built-in framework. */
  readonly objects: readonly { readonly name: string; readonly counted: BilledUsage }[];
  /** Why the projection may be far off. */
  readonly warnings: readonly string[];
  /** What is billed too, but not counted. */
  readonly not_counted: readonly string[];
  /** Only on the Free plan: what all clusters of the deployment have used since midnight UTC. */
  readonly free_plan_today?: BilledUsage | undefined;
}
