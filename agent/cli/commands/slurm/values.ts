/** Slurm's notations for counts, sizes, times, arrays and hosts. Bad input ends the command. */

import { RUN_INSTANCES_MAX } from "../../../../worker/protocol/runs/runs.ts";
import { fail } from "../../toolkit/command.ts";

export function invalid(option: string, text: string, form: string): never {
  return fail(`invalid --${option} '${text}'; use ${form}`);
}

export function parseCount(option: string, text: string): number {
  return /^0*[1-9]\d{0,8}$/.test(text) ? Number(text) : invalid(option, text, "a number above 0");
}

export function parseMegabytes(option: string, text: string): number {
  const [, amount, unit = "M"] = /^(\d+)(?:([KMGT])B?)?$/.exec(text.toUpperCase()) ?? [];
  if (!Number(amount)) invalid(option, text, "a size above 0, such as 500M or 4G");
  return Math.ceil(Number(amount) * 1024 ** ("KMGT".indexOf(unit) - 1));
}

/** In seconds. Undefined means no limit. */
export function parseTimeLimit(text: string): number | undefined {
  if (/^(?:infinite|unlimited|-1)$/i.test(text)) return undefined;
  const [, days, clock] = /^(?:(\d+)-)?(\d+(?::\d+){0,2})$/.exec(text) ?? [];
  if (clock === undefined) invalid("time", text, "MINUTES, H:M:S or DAYS-H:M:S");
  const parts = clock.split(":").map(Number);
  const startsWithHours = days !== undefined || parts.length === 3;
  const [hours = 0, minutes = 0, seconds = 0] = startsWithHours ? parts : [0, ...parts];
  return ((Number(days ?? 0) * 24 + hours) * 60 + minutes) * 60 + seconds || undefined;
}

/** `[D-]HH:MM:SS`. The short form, which squeue uses, leaves out leading zeros. */
export function durationText(seconds: number, form: "short" | "long"): string {
  const clock = new Date(seconds * 1_000).toISOString().slice(11, 19);
  if (seconds >= 86_400) return `${Math.floor(seconds / 86_400)}-${clock}`;
  return form === "long" ? clock : clock.replace(/^(?:00:)?0?/, "");
}

/** In the local time zone, as in Slurm. */
export function timeText(ms: number): string {
  return new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}

/** Reads `now[-N UNIT]`, `today`, `HH:MM[:SS]` and `YYYY-MM-DD[THH:MM[:SS]]`. */
export function parseTimeMs(option: string, text: string, nowMs: number): number {
  const units: Record<string, number> = { s: 1, m: 60, h: 3_600, d: 86_400, w: 604_800 };
  const [isNow, count = 0, unit = "s"] = /^now(?:([+-]\d+)(?:([smhdw])[a-z]*)?)?$/.exec(text) ?? [];
  if (isNow) return nowMs + Number(count) * (units[unit] ?? 1) * 1_000;
  const form = /^(?:today|midnight|(\d{4}-\d\d-\d\d)?T?(\d\d:\d\d(?::\d\d)?)?)$/;
  const [isValid, day = timeText(nowMs).slice(0, 10), clock = "00:00"] = form.exec(text) ?? [];
  const ms = isValid ? Date.parse(`${day}T${clock}`) : Number.NaN;
  return Number.isNaN(ms) ? invalid(option, text, "YYYY-MM-DD[THH:MM[:SS]] or now-2days") : ms;
}

const NAMED_TIMES = { midnight: "0:00", noon: "12:00", fika: "15:00", teatime: "16:00" };

/** The time of `--begin`, in ISO 8601. Without a day or a year, it is the next such time. */
export function parseBegin(text: string, nowMs: number): string {
  const bad = () =>
    invalid("begin", text, "a time such as 16:00, tomorrow, now+2hours or YYYY-MM-DD[THH:MM]");
  const iso = (ms: number) =>
    ms >= 0 && ms < Date.UTC(10_000, 0) ? new Date(ms).toISOString() : bad();
  let rest = text.toLowerCase().trim();
  if (/^now *(?:[+-] *\d+ *(?:(?:second|minute|hour|day|week)s?)?)?$/.test(rest))
    return iso(parseTimeMs("begin", rest.replaceAll(" ", ""), nowMs));
  if (/^uts\d+$/.test(rest)) return iso(Number(rest.slice(3)) * 1_000);
  for (const [name, clock] of Object.entries(NAMED_TIMES)) rest = rest.replace(name, ` ${clock} `);
  const [clock = "", hour = 0, minute = 0, second = 0, half] =
    /[-t]?(?<!\d)(\d\d?):([0-5]\d)(?::([0-5]\d))? ?([ap]m)?/.exec(rest) ?? [];
  if (Number(hour) > (half ? 12 : 23)) bad();
  const hours = half ? (Number(hour) % 12) + (half === "pm" ? 12 : 0) : Number(hour);
  const day = rest.replace(clock, "").trim();
  const now = new Date(nowMs);
  const at = (year: number, month: number, date: number) =>
    new Date(year, month, date, hours, Number(minute), Number(second));
  const inDays = (days: number) =>
    at(now.getFullYear(), now.getMonth(), now.getDate() + days).getTime();
  if (day === "" && clock) return iso(inDays(inDays(0) < nowMs ? 1 : 0));
  if (day === "today" || day === "tomorrow") return iso(inDays(day === "today" ? 0 : 1));
  const { year, month, date } =
    (
      /^(?<year>\d{4})-(?<month>\d\d)-(?<date>\d\d)$/.exec(day) ??
      /^(?<month>\d\d)[./]?(?<date>\d\d)(?:[./]?(?<year>\d\d))?$/.exec(day)
    )?.groups ?? bad();
  const inYear = (it: number) => at(it, Number(month) - 1, Number(date));
  const next = now.getFullYear() + (inYear(now.getFullYear()).getTime() < nowMs ? 1 : 0);
  const begin = inYear(year ? Number(year.padStart(4, "20")) : next);
  return begin.getMonth() === Number(month) - 1 ? iso(begin.getTime()) : bad();
}

/** The priority of a run whose job has this `--nice`. */
export function parsePriority(nice: string): number {
  return /^(?:[+-]?\d+)?$/.test(nice)
    ? -Number(nice || 100)
    : invalid("nice", nice, "a whole number");
}

/** The indexes of `1,5-9:2`, in ascending order. */
export function parseIndexes(text: string): readonly number[] {
  const indexes = new Set<number>();
  for (const part of text.split(",")) {
    const [, first, last = first, step = 1] =
      /^(\d{1,9})(?:-(\d{1,9})(?::(\d+))?)?$/.exec(part) ?? [];
    if (!(Number(first) <= Number(last) && Number(step) > 0))
      invalid("array", text, "indexes such as 0-9, 1,3,7 or 0-99:5");
    for (let index = Number(first); index <= Number(last); index += Number(step)) {
      if (indexes.add(index).size > RUN_INSTANCES_MAX)
        fail(`the array '${text}' has more than ${RUN_INSTANCES_MAX} tasks; split it`);
    }
  }
  return [...indexes].sort((a, b) => a - b);
}

/** Joins ascending indexes into ranges. */
export function indexesText(indexes: readonly number[]): string {
  const parts = indexes.map((index, at) => {
    if (indexes[at - 1] !== index - 1) return `,${index}`;
    return indexes[at + 1] === index + 1 ? "" : `-${index}`;
  });
  return parts.join("").slice(1);
}

/** Splits at the commas outside brackets. */
export function splitList(text: string): readonly string[] {
  return text.match(/(?:\[[^\]]*\]|[^,\s])+/g) ?? [];
}

const HOSTS_MAX = 1_000_000;

/** Expands `node[01-03],login`. */
export function expandHosts(text: string): readonly string[] {
  const hosts: string[] = [];
  const expand = (done: string, rest: string): void => {
    const [, before, ranges, after = ""] = /^(.*?)\[([\d,-]+)\](.*)$/.exec(rest) ?? [];
    if (ranges === undefined && hosts.push(done + rest) > HOSTS_MAX)
      fail(`the host list '${text}' has more than ${HOSTS_MAX} hosts; check its ranges`);
    for (const range of ranges?.split(",") ?? []) {
      const width = range.split("-")[0]?.length ?? 0;
      for (const number of parseIndexes(range))
        expand(`${done}${before}${String(number).padStart(width, "0")}`, after);
    }
  };
  for (const host of splitList(text)) expand("", host);
  return hosts;
}
