/**
 * The limits at which Cloudflare stops a whole account: the Free plan's daily ones, and those that
 * a paid account can set. Source of the latter: "Spending limits", for Workers and Durable Objects.
 */

import { DAILY_LIMITS, type DailyLimit } from "./free-plan.ts";

export interface AccountLimit {
  /** In the exception of a refused operation, which has no code. */
  readonly error: string;
  /** For users, without a final period. */
  readonly text: string;
}

const MEANWHILE = "Tasks keep running, but nothing new starts until";
const UNTIL_RAISED = `${MEANWHILE} the next billing period, or until you raise the limit under Billing > Spend Management`;

export const DAILY_REQUESTS = dailyLimit(DAILY_LIMITS.worker_requests);
/** Cloudflare says that this error has other causes too. They block the Worker just the same. */
export const WORKER_SPENDING: AccountLimit = {
  error: "error code: 1103",
  text: `Cloudflare blocks the Worker (error 1103), probably at the account's spending limit for Workers. ${UNTIL_RAISED}`,
};
const LIMITS: readonly AccountLimit[] = [
  ...Object.values(DAILY_LIMITS).map(dailyLimit),
  WORKER_SPENDING,
  {
    error: "Exceeded the account's spending cap for Durable Objects",
    text: `The Cloudflare account has reached its spending limit for Durable Objects. ${UNTIL_RAISED}`,
  },
];

/** The limit that has caused an exception, if any. RPC keeps only the message of an error. */
export function limitIn(thrown: unknown): AccountLimit | undefined {
  return LIMITS.find(({ error }) => String(thrown).includes(error));
}

function dailyLimit({ name, error }: (typeof DAILY_LIMITS)[DailyLimit]): AccountLimit {
  const reached = `The Cloudflare account has reached the Free plan's daily limit of ${name}`;
  return { error, text: `${reached}. ${MEANWHILE} midnight UTC` };
}
