/** Reads cron expressions: those of crontab(5), with optional seconds, `?`, `L` and `#`. */

import { err, ok, type Result } from "../../../std/result.ts";

/** The lists are sorted. */
export interface Cron {
  /** Five or six fields in upper case, without `?`. */
  readonly text: string;
  readonly seconds: readonly number[];
  readonly minutes: readonly number[];
  readonly hours: readonly number[];
  /** May hold LAST_DAY. */
  readonly days: readonly number[];
  /** From 1. */
  readonly months: readonly number[];
  /** Sunday is 0. May hold values of `nthWeekday`. */
  readonly weekdays: readonly number[];
  /** Vixie cron's rule: if neither field of days begins with `*`, one match is enough. */
  readonly matchesEitherDay: boolean;
  /** Vixie cron's rule: neither minute nor hour begins with `*`. It matters at clock changes. */
  readonly hasFixedTimes: boolean;
}

export const LAST_DAY = 32;
export const LAST_WEEK = 6;

/** `week` is 1 to 5, or LAST_WEEK. */
export function nthWeekday(weekday: number, week: number): number {
  return week * 7 + weekday;
}

interface Field {
  readonly name: string;
  readonly least: number;
  readonly most: number;
  readonly names?: readonly string[];
}

const DAY: Field = { name: "day of the month", least: 1, most: 31 };
const WEEKDAY: Field = {
  name: "day of the week",
  least: 0,
  most: 7,
  names: "SUN MON TUE WED THU FRI SAT".split(" "),
};
const FIELDS: readonly Field[] = [
  { name: "second", least: 0, most: 59 },
  { name: "minute", least: 0, most: 59 },
  { name: "hour", least: 0, most: 23 },
  DAY,
  {
    name: "month",
    least: 1,
    most: 12,
    names: "JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC".split(" "),
  },
  WEEKDAY,
];

const NAMED: ReadonlyMap<string, string> = new Map([
  ["@hourly", "0 * * * *"],
  ["@daily", "0 0 * * *"],
  ["@midnight", "0 0 * * *"],
  ["@weekly", "0 0 * * 0"],
  ["@monthly", "0 0 1 * *"],
  ["@yearly", "0 0 1 1 *"],
  ["@annually", "0 0 1 1 *"],
]);

export function parseCron(given: string): Result<Cron, string> {
  const text = NAMED.get(given.trim().toLowerCase()) ?? given.trim().toUpperCase();
  if (text.startsWith("@"))
    return err(
      `is not a known schedule name; use a cron expression like '*/5 * * * *', or one of ${[...NAMED.keys()].join(", ")}`,
    );
  const written = text.split(/\s+/).map((part) => (part === "?" ? "*" : part));
  const parts = written.length === 5 ? ["0", ...written] : written;
  if (parts.length !== FIELDS.length) {
    return err(
      "must have five fields (minute, hour, day, month, weekday) like '30 2 * * *', or six with seconds first",
    );
  }
  const lists: (readonly number[])[] = [];
  for (const [index, field] of FIELDS.entries()) {
    const values = parseField(parts[index] ?? "", field);
    if (!values.ok) return values;
    lists.push(values.value);
  }
  const [seconds = [], minutes = [], hours = [], days = [], months = [], weekdays = []] = lists;
  const [, anyMinute, anyHour, anyDay, , anyWeekday] = parts.map((part) => part.startsWith("*"));
  return ok({
    text: written.join(" "),
    seconds,
    minutes,
    hours,
    days,
    months,
    weekdays,
    matchesEitherDay: !anyDay && !anyWeekday,
    hasFixedTimes: !anyMinute && !anyHour,
  });
}

function parseField(text: string, field: Field): Result<readonly number[], string> {
  const values: number[] = [];
  for (const item of text.split(",")) {
    const special = specialDay(item, field);
    const range = special === undefined ? parseRange(item, field) : ok([special]);
    if (!range.ok) return err(`the ${field.name} '${item}' ${range.error}`);
    values.push(...range.value);
  }
  return ok([...new Set(values)].sort((a, b) => a - b));
}

function specialDay(item: string, field: Field): number | undefined {
  if (field !== WEEKDAY) return field === DAY && item === "L" ? LAST_DAY : undefined;
  const [, day = "", week = LAST_WEEK] = /^(\w+)(?:L|#([1-5]))$/.exec(item) ?? [];
  const weekday = numberOf(day, field);
  return weekday === undefined ? undefined : nthWeekday(weekday % 7, Number(week));
}

function parseRange(item: string, field: Field): Result<readonly number[], string> {
  const { least, most, names } = field;
  const [all, from, to, every] = /^(?:\*|(\w+)(?:-(\w+))?)(?:\/(\d+))?$/.exec(item) ?? [];
  if (all === undefined) return err("must be written like *, 5, 1-5 or */2");
  const first = from === undefined ? least : numberOf(from, field);
  const end = to ?? (every === undefined ? from : undefined);
  let last = end === undefined ? most : numberOf(end, field);
  if (first === undefined || last === undefined) {
    return err(`must be ${least} to ${most}${names ? `, or ${names[0]} to ${names.at(-1)}` : ""}`);
  }
  if (field === WEEKDAY && last === 0 && first > 0) last = most;
  if (first > last) return err(`is a descending range; write ${first}-${most},${least}-${last}`);
  const [step, size] = [Number(every ?? 1), most - least + 1];
  if (step < 1 || step > size) {
    return err(
      `needs a step of 1 to ${size}; for longer periods, use an interval like R//PT90M (every 90 minutes)`,
    );
  }
  const values: number[] = [];
  for (let value = first; value <= last; value += step) {
    values.push(field === WEEKDAY ? value % 7 : value);
  }
  return ok(values);
}

function numberOf(text: string, { least, most, names = [] }: Field): number | undefined {
  const value = /^\d\d?$/.test(text) ? Number(text) : least + names.indexOf(text);
  return value >= least && value <= most ? value : undefined;
}
