/** How a command writes times, durations and sizes. */

import type { CommandContext } from "../../toolkit/command.ts";
import type { Line } from "./arguments.ts";
import { durationText, invalid, timeText } from "./values.ts";

const UNITS = ["", "K", "M", "G", "T", "P"];
const DAY_MS = 86_400_000;

export interface Style {
  readonly nowMs: number;
  time(ms: number | undefined): string;
  /** Undefined means no limit. */
  duration(seconds: number | undefined): string;
  size(amount: number, unit: "" | "M"): string;
}

/** `short` is the style of squeue, and `long` that of the other commands. */
export function styleOf(context: CommandContext, { given }: Line, form: "short" | "long"): Style {
  const nowMs = context.operator.clock.now();
  const pattern = context.environment.SLURM_TIME_FORMAT ?? "";
  const units = given.get("units")?.toUpperCase();
  if (units !== undefined && !/^[KMGTP]/.test(units)) invalid("units", units, "K, M, G, T or P");
  return {
    nowMs,
    time(ms) {
      if (ms === undefined) return form === "short" ? "N/A" : "Unknown";
      if (pattern === "relative") return strftime(relativePattern(ms, nowMs), ms);
      return pattern.includes("%") ? strftime(pattern, ms) : timeText(ms);
    },
    duration: (seconds) => (seconds === undefined ? "UNLIMITED" : durationText(seconds, form)),
    size(amount, unit) {
      const from = UNITS.indexOf(unit);
      let to = units ? UNITS.indexOf(units.charAt(0)) : from;
      const scaled = (): number => amount / 1_024 ** (to - from);
      // Slurm takes a larger unit as long as that loses nothing.
      while (!units && !given.has("noconvert") && scaled() >= 1_024 && scaled() % 512 === 0) to++;
      return `${Number.isInteger(scaled()) ? scaled() : scaled().toFixed(2)}${UNITS[to]}`;
    },
  };
}

/** Plain numbers, for sorting and for JSON: seconds and megabytes. */
export function numericStyle(nowMs: number, noTime = "N/A"): Style {
  const time = (ms: number | undefined) => (ms === undefined ? noTime : strftime("%s", ms));
  return { nowMs, time, duration: (seconds) => `${seconds ?? "UNLIMITED"}`, size: String };
}

/** In the local time zone and in English. An unknown conversion stays as it is. */
export function strftime(pattern: string, ms: number): string {
  const date = new Date(ms);
  const [Y = "", m, d = "", H, M, S] = timeText(ms).split(/\D/);
  const [a, b, , , , zone = ""] = date.toString().split(" ");
  const named = (options: Intl.DateTimeFormatOptions) => date.toLocaleString("en", options);
  const day = (Date.parse(`${Y}-${m}-${d}`) - Date.parse(Y)) / DAY_MS + 1;
  const hour = date.getHours();
  const values: Readonly<Record<string, string | undefined>> = {
    ...{ Y, m, d, H, M, S, a, b, h: b, y: Y.slice(2), e: d.replace(/^0/, " "), z: zone.slice(3) },
    ...{ I: `${hour % 12 || 12}`.padStart(2, "0"), p: hour < 12 ? "AM" : "PM", "%": "%" },
    ...{ s: `${Math.floor(ms / 1_000)}`, j: `${day}`.padStart(3, "0"), u: `${date.getDay() || 7}` },
    ...{ F: `${Y}-${m}-${d}`, T: `${H}:${M}:${S}`, R: `${H}:${M}`, D: `${m}/${d}/${Y.slice(2)}` },
  };
  return pattern.replace(/%(-?)(.)/g, (all, isUnpadded: string, letter: string) => {
    if (letter === "c") return strftime("%a %b %e %T %Y", ms);
    if (letter === "A" || letter === "B")
      return named({ [letter === "A" ? "weekday" : "month"]: "long" });
    if (letter === "Z") return named({ timeZoneName: "short" }).replace(/.* /, "");
    return values[letter]?.replace(isUnpadded ? /^[0 ]+(?=.)/ : "", "") ?? all;
  });
}

function relativePattern(ms: number, nowMs: number): string {
  const days = (Date.parse(strftime("%F", ms)) - Date.parse(strftime("%F", nowMs))) / DAY_MS;
  if (Math.abs(days) > 365) return "%-d %b %Y";
  return (
    ["Ystday %R", "%T", "Tomorr %R"][days + 1] ?? (days > 0 && days < 7 ? "%a %R" : "%-d %b %R")
  );
}
