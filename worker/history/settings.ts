/** The variables of history in a database. */
import { parseDurationMs } from "../std/duration.ts";
import { Secret } from "../std/secret.ts";

export interface HistoryVariables {
  /** A secret: the PostgreSQL database for history. Without it, history stays in the master. */
  readonly DATABASE_URL?: string;
  /** The longest delay before an event is written to the database (default `15mins`). */
  readonly RIMROCK_HISTORY_FLUSH_INTERVAL?: string;
  /** How long the database keeps history, like `90days` (default `forever`; at least a day). */
  readonly RIMROCK_HISTORY_RETENTION?: string;
}

export interface HistoryTimes {
  /** The longest that an event waits in the outbox for others. */
  readonly flushIntervalMs: number;
  /** Undefined: rows stay forever. */
  readonly retentionMs: number | undefined;
}

export interface HistorySettings extends HistoryTimes {
  readonly url: Secret;
}

/** Where the bridge of `rimrock start` listens. */
export const BRIDGE_HOST = "127.0.0.1";

const DAY_MS = 86_400_000;

/** Undefined without a database. */
export function readHistory(
  env: HistoryVariables,
  complain: (variable: keyof HistoryVariables, message: string) => void,
): HistorySettings | undefined {
  // Neon sleeps after five idle minutes.
  const interval = env.RIMROCK_HISTORY_FLUSH_INTERVAL || "15mins";
  const flushIntervalMs = durationMs(interval);
  if (flushIntervalMs < 1_000 || flushIntervalMs > DAY_MS) {
    complain(
      "RIMROCK_HISTORY_FLUSH_INTERVAL",
      `is '${interval}'; set a duration from 1secs to 1days, or leave it out.`,
    );
  }
  const retention = env.RIMROCK_HISTORY_RETENTION || "forever";
  const retentionMs = retention === "forever" ? undefined : durationMs(retention);
  // The minimum also catches "6m" for six months.
  if (retentionMs !== undefined && retentionMs < DAY_MS) {
    complain(
      "RIMROCK_HISTORY_RETENTION",
      `is '${retention}'; set a day or more, such as 90days, or 'forever'.`,
    );
  }
  const url = env.DATABASE_URL?.trim();
  if (!url) return undefined;
  const problem = urlProblem(url);
  if (problem !== undefined) complain("DATABASE_URL", problem);
  return { url: new Secret(url), flushIntervalMs, retentionMs };
}

/** 0 if malformed. wrangler.toml can also give a number. */
function durationMs(value: string): number {
  const parsed = parseDurationMs(String(value));
  return parsed.ok ? parsed.value : 0;
}

export const NOT_NEON =
  "must name a host under neon.tech: a deployed Worker needs Neon's HTTP interface. Any PostgreSQL works with `rimrock start`.";

function urlProblem(text: string): string | undefined {
  if (!/^postgres(ql)?:\/\/[^\s/:]+:[^\s/]+@[^\s/]+\/[^\s?]/.test(text) || !URL.canParse(text))
    return "must look like postgresql://USER:PASSWORD@HOST/DATABASE.";
  const { hostname } = new URL(text);
  // For db.example.com, the driver would send the password to api.example.com.
  return hostname.endsWith(".neon.tech") || hostname === BRIDGE_HOST ? undefined : NOT_NEON;
}
