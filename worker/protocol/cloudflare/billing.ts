/**
 * Cloudflare's 2026 prices for the Workers Paid plan, and the bill that follows from them. Source:
 * the pricing pages of Workers and Durable Objects at developers.cloudflare.com.
 */

/** What Cloudflare bills for. */
export interface BilledUsage {
  readonly worker_requests: number;
  /** Calls and alarms of Durable Objects. An incoming WebSocket message counts 1/20. */
  readonly object_requests: number;
  readonly rows_written: number;
  /** The time in which a Durable Object could not sleep, summed over the objects. */
  readonly awake_seconds: number;
}

export type BilledItem = keyof BilledUsage;

export interface BillLine {
  readonly item: BilledItem;
  /** In the item's unit, like `included`. */
  readonly used: number;
  readonly included: number;
  readonly dollars: number;
}

export interface Bill {
  /** The total, with the plan's fee. */
  readonly dollars: number;
  readonly plan_dollars: number;
  readonly lines: readonly BillLine[];
}

export const MONTH_MS = 30 * 24 * 3_600_000;
export const MESSAGES_PER_REQUEST = 20;

const PLAN_DOLLARS = 5;
/** Each object is billed for 128 MB. */
const SECONDS_PER_GB_SECOND = 1 / 0.128;

/** `dollars` is the price of each started `unit` beyond what the plan includes for an account. */
const PRICES: Readonly<Record<BilledItem, { included: number; unit: number; dollars: number }>> = {
  worker_requests: { included: 10e6, unit: 1e6, dollars: 0.3 },
  object_requests: { included: 1e6, unit: 1e6, dollars: 0.15 },
  rows_written: { included: 50e6, unit: 1e6, dollars: 1 },
  awake_seconds: {
    included: 400_000 * SECONDS_PER_GB_SECOND,
    unit: 1e6 * SECONDS_PER_GB_SECOND,
    dollars: 12.5,
  },
};

// `Object.keys` loses the key type.
const ITEMS = Object.keys(PRICES) as BilledItem[];

export function billedUsage(amountOf: (item: BilledItem) => number): BilledUsage {
  return {
    worker_requests: amountOf("worker_requests"),
    object_requests: amountOf("object_requests"),
    rows_written: amountOf("rows_written"),
    awake_seconds: amountOf("awake_seconds"),
  };
}

/** The bill of an account that uses this much in a month, and nothing else. */
export function monthlyBill(usage: BilledUsage): Bill {
  const lines = ITEMS.map((item): BillLine => {
    const { included, unit, dollars } = PRICES[item];
    const units = Math.ceil(Math.max(usage[item] - included, 0) / unit);
    return { item, used: usage[item], included, dollars: toCents(units * dollars) };
  });
  const total = lines.reduce((sum, { dollars }) => sum + dollars, PLAN_DOLLARS);
  return { dollars: toCents(total), plan_dollars: PLAN_DOLLARS, lines };
}

/** In dollars, without the plan's included amounts and without rounding, so that parts add up. */
export function listPrice(usage: Partial<BilledUsage>): number {
  let sum = 0;
  for (const item of ITEMS) sum += ((usage[item] ?? 0) / PRICES[item].unit) * PRICES[item].dollars;
  return sum;
}

export function toCents(dollars: number): number {
  return Math.round(dollars * 100) / 100;
}
