/** Points in time as people type them. */
import { parseDurationMs } from "./duration.ts";

/** Continues "give ...". */
export const MOMENT_FORM =
  "an age like 90m or 7d, a date like 2026-03-01, or a time like 2026-03-01T08:30Z";

const ISO = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[-+ ]\d\d:?\d\d)?)?$/i;

/** A time without a zone is in UTC. Also takes `now`, and seconds since 1970. */
export function parseMomentMs(given: string, nowMs: number): number | undefined {
  const text = given.trim();
  if (text === "now") return nowMs;
  if (/^\d{9,11}(\.\d+)?$/.test(text)) return Math.round(Number(text) * 1_000);
  const age = parseDurationMs(text);
  if (age.ok) return Math.max(0, Math.round(nowMs - Math.abs(age.value)));
  const [, date, time = "00:00", zone = "Z"] = ISO.exec(text) ?? [];
  if (date === undefined) return undefined;
  // An unescaped plus in a URL arrives as a blank.
  const ms = Date.parse(`${date}T${time}${zone.replace(" ", "+").toUpperCase()}`);
  // `Date` takes the 30th of February for a day in March.
  return !Number.isNaN(ms) && new Date(date).toISOString().startsWith(date) ? ms : undefined;
}
