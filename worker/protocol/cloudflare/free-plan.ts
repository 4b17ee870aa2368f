/**
 * The daily limits of Cloudflare's Free plan, which apply to a whole account. Source: the pages on
 * prices and limits of Workers and Durable Objects. The errors are as users have reported them.
 */

import type { BilledItem, BilledUsage } from "./billing.ts";

export const DAY_MS = 86_400_000;
/** Followed by a `BilledItem`. It is the used percentage, and exists only during a warning. */
export const FREE_PLAN_METRICS = "rimrock/free_plan/";

export type DailyLimit = BilledItem | "rows_read";

interface Limit {
  readonly amount: number;
  readonly name: string;
  /** In the exception of a refused operation. */
  readonly error: string;
}

export const DAILY_LIMITS: Readonly<Record<DailyLimit, Limit>> = {
  worker_requests: { amount: 1e5, name: "100,000 Worker requests", error: "error code: 1027" },
  object_requests: {
    amount: 1e5,
    name: "100,000 Durable Object requests",
    error: "Exceeded allowed volume of requests in Durable Objects free tier",
  },
  rows_written: {
    amount: 1e5,
    name: "100,000 rows written",
    error: "Exceeded allowed rows written in Durable Objects free tier",
  },
  rows_read: {
    amount: 5e6,
    name: "5 million rows read",
    error: "Exceeded allowed rows read in Durable Objects free tier",
  },
  awake_seconds: {
    amount: 13_000 / 0.128,
    name: "13,000 GB-s (28 hours) of Durable Object time awake",
    error: "Exceeded allowed duration in Durable Objects free tier",
  },
};

/** The limits that the objects count. */
export const COUNTED_LIMITS = [
  "worker_requests",
  "object_requests",
  "rows_written",
  "awake_seconds",
] as const;

export interface LimitWarning {
  readonly item: BilledItem;
  readonly percent: number;
  /** The next midnight UTC. */
  readonly untilMs: number;
}

export function midnightAfter(nowMs: number): number {
  return nowMs - (nowMs % DAY_MS) + DAY_MS;
}

export function warningText(item: BilledItem, percent: number): string {
  const used = `The deployment has used ${percent} % of today's ${DAILY_LIMITS[item].name}`;
  return `${used}. At the limit, tasks keep running, but nothing new starts until midnight UTC`;
}

/**
 * A healthy cluster whose master never sleeps ends its day at 85 %, so the pace matters too. An
 * earlier warning lasts for its day, so that a changing pace does not repeat the alert.
 */
export function warningFor(
  today: BilledUsage,
  nowMs: number,
  earlier?: LimitWarning,
): LimitWarning | undefined {
  const shareOf = (item: BilledItem): number => today[item] / DAILY_LIMITS[item].amount;
  const item = COUNTED_LIMITS.reduce((most, each) => (shareOf(each) > shareOf(most) ? each : most));
  const share = shareOf(item);
  const isHigh = share >= 0.5 && share >= Math.min((nowMs % DAY_MS) / DAY_MS, 0.9);
  const lasting = earlier && nowMs < earlier.untilMs ? earlier : undefined;
  if (!isHigh && !lasting) return undefined;
  // The use falls within a day only if an object's count is missing.
  if (lasting && lasting.percent > 100 * share) return lasting;
  return { item, percent: Math.floor(100 * share), untilMs: midnightAfter(nowMs) };
}
