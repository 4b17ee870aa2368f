/** An attribute's value as constraints compare it, in frameworks and in the planner of fleets. */

import type * as mesos from "../v1/mesos.ts";

export function comparedText({ scalar, ranges, set, text }: mesos.Attribute): string {
  if (scalar !== undefined) return numberText(scalar.value);
  if (set !== undefined) return `{${(set.item ?? []).toSorted().join(",")}}`;
  if (ranges === undefined) return text?.value ?? "";
  const sorted = (ranges.range ?? []).toSorted((a, b) => Number(a.begin - b.begin));
  return `[${sorted.map(({ begin, end }) => `${begin}-${end}`).join(",")}]`;
}

/** Whether a field's text is `value`. "2.50" is the number 2.5. */
export function isValue(text: string, value: string): boolean {
  if (text === value) return true;
  return value.trim() !== "" && Number.isFinite(+value) && text === numberText(+value);
}

/** As `isValue`, but a set or ranges also match their members. */
export function hasValue(text: string, value: string): boolean {
  if (isValue(text, value) || text === `[${value}]`) return true;
  const members = text.slice(1, -1).split(",");
  if (text.startsWith("{")) return members.includes(value);
  if (!text.startsWith("[") || !/^\d+$/.test(value)) return false;
  return members.some((range) => {
    const [begin, end] = range.split("-");
    return Number(begin) <= +value && +value <= Number(end);
  });
}

function numberText(value: number): string {
  return String(Math.round(value * 1_000) / 1_000);
}
