/** Durations as people type them ("90s", "1h30m") and as Mesos writes them ("15secs", "1weeks"). */
import { err, ok, type Result } from "./result.ts";

/** Mesos' names. */
const UNIT_MS = {
  ns: 1e-6,
  us: 1e-3,
  ms: 1,
  secs: 1_000,
  mins: 60_000,
  hrs: 3_600_000,
  days: 86_400_000,
  weeks: 604_800_000,
} as const;

const OTHER_NAMES: { readonly [U in keyof typeof UNIT_MS]: readonly string[] } = {
  ns: [],
  us: ["µs"],
  ms: ["millis", "milliseconds"],
  secs: ["s", "sec", "second", "seconds"],
  mins: ["m", "min", "minute", "minutes"],
  hrs: ["h", "hr", "hour", "hours"],
  days: ["d", "day"],
  weeks: ["w", "week"],
};

const MS_OF_NAME: ReadonlyMap<string, number> = new Map(
  // `Object.entries` loses the key type.
  (Object.entries(OTHER_NAMES) as [keyof typeof UNIT_MS, readonly string[]][]).flatMap(
    ([unit, names]) => [unit, ...names].map((name) => [name, UNIT_MS[unit]] as const),
  ),
);

export type DurationError = { code: "DURATION_MALFORMED"; text: string };

/** For errors: how a duration is written. Continues "write ...". */
export const DURATION_FORM = "a number with its unit (ms, s, m, h, d or w), like 90s, 5m or 1h30m";

/** Units are case-insensitive; a bare number needs `bareUnit`. */
export function parseDurationMs(
  text: string,
  { bareUnit }: { readonly bareUnit?: keyof typeof UNIT_MS } = {},
): Result<number, DurationError> {
  const trimmed = text.trim();
  const sign = trimmed.startsWith("-") ? -1 : 1;
  const amounts = sign < 0 ? trimmed.slice(1) : trimmed;
  const malformed = err({ code: "DURATION_MALFORMED", text } as const);
  if (bareUnit !== undefined && /^\d*\.?\d+(e[+-]?\d+)?$/i.test(amounts)) {
    return ok(sign * Number(amounts) * UNIT_MS[bareUnit]);
  }
  if (!/^(\d+(\.\d+)?[a-zµ]+)+$/i.test(amounts)) return malformed;
  let sumMs = 0;
  for (const [, count, name = ""] of amounts.matchAll(/(\d+(?:\.\d+)?)([a-zµ]+)/gi)) {
    const unitMs = MS_OF_NAME.get(name.toLowerCase());
    if (unitMs === undefined) return malformed;
    sumMs += Number(count) * unitMs;
  }
  return ok(sign * sumMs);
}

/** Mesos' duration text of `ms`, in the largest unit that keeps a whole number. */
export function formatDuration(ms: number): string {
  const units = Object.entries(UNIT_MS).toReversed();
  for (const [unit, unitMs] of units) {
    const count = ms / unitMs;
    if (Number.isInteger(count) && (count !== 0 || unit === "secs")) return `${count}${unit}`;
  }
  return `${ms}ms`;
}
