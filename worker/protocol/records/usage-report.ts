/** The answer of `GET /history/usage`. */
import type { HistoryReach } from "./history.ts";
import type { Amounts } from "./records.ts";
import type { Priced, Usage, UsageGroup } from "./usage.ts";

/** Each page sums the whole range again, so pages may be long. */
export const USAGE_PAGE_MAX = 10_000;

export interface UsageReport extends HistoryReach {
  /** Ordered by the dimensions of `by`. */
  readonly usage: readonly (UsageGroup & Priced)[];
  /** Both cover all pages. */
  readonly count: number;
  readonly total: Usage & Priced;
  readonly next?: string | undefined;
  /** Per resource-hour. */
  readonly prices?: Amounts | undefined;
  /** Some usage has left the object and has not reached the database yet. */
  readonly incomplete?: boolean | undefined;
}
