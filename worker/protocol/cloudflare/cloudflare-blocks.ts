/**
 * Recognizes the responses that Cloudflare's protections and limits send in place of the Worker's.
 * Sources: Cloudflare's "Detect a Challenge Page response" and "Cloudflare 1xxx errors".
 */

import { type AccountLimit, DAILY_REQUESTS, WORKER_SPENDING } from "./account-limits.ts";

/** Every challenge page has this header, with the value `challenge`. */
export const MITIGATED_HEADER = "cf-mitigated";

export interface PossibleBlock {
  readonly status: number;
  /** The value of `MITIGATED_HEADER`. */
  readonly mitigated: unknown;
  readonly body: string;
}

/** The code as text, in a page, or as JSON. Anchored, because our own errors quote any name. */
const ERROR_CODES = [
  /^error code: (\d{4})\s*$/,
  /^<.*?\bError(?: code)?:?(?:\s|<[^<>]*>)*(10[12]0|1027|1103)\b/is,
  /^\{.*"error_code": ?(\d{4})\b/s,
];
/** Cloudflare's pages are smaller, and the limit bounds the time that the patterns take. */
const BODY_LENGTH_MAX = 16_384;

/** What blocked the request and which setting to change, without a final period. */
export function explainBlock({ status, mitigated, body }: PossibleBlock): string | undefined {
  if (mitigated === "challenge") {
    return (
      "Cloudflare responded with a challenge that only a browser can pass (cf-mitigated: " +
      "challenge); in the zone's security settings, turn off Bot Fight Mode and Under Attack " +
      "mode, and exempt this hostname from rules that challenge"
    );
  }
  const limit = limitBehind({ status, body });
  if (limit || status !== 403) return limit?.text;
  const text = body.slice(0, BODY_LENGTH_MAX).trim();
  const code = codeIn(body);
  if (code === "1010") {
    return (
      "Cloudflare rejected this client's User-Agent (error 1010); turn off Browser Integrity " +
      "Check for this hostname, or send another User-Agent"
    );
  }
  if (code === "1020" || (text.startsWith("<") && text.includes("Sorry, you have been blocked"))) {
    return (
      "Cloudflare's firewall blocked the request; find the rule in the zone's security events, " +
      "and skip it for this hostname"
    );
  }
  return undefined;
}

/** The limit at which Cloudflare does not run the Worker. Error 1103 has no documented status. */
export function limitBehind({
  status,
  body,
}: Omit<PossibleBlock, "mitigated">): AccountLimit | undefined {
  const code = status >= 400 && codeIn(body);
  if (code === "1103") return WORKER_SPENDING;
  return status === 429 && code === "1027" ? DAILY_REQUESTS : undefined;
}

function codeIn(body: string): string | undefined {
  const text = body.slice(0, BODY_LENGTH_MAX).trim();
  return ERROR_CODES.map((pattern) => pattern.exec(text)?.[1]).find(Boolean);
}
