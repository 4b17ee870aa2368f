/** What differs between two definitions. */

import type { Change } from "../../sdk/definition-changes.ts";

export interface Difference {
  readonly field: string;
  /** As JSON. Undefined if the field is absent. */
  readonly before: string | undefined;
  readonly after: string | undefined;
  /** The changed lines of a text file, which are shown instead. */
  readonly diff?: readonly string[];
}

export function shownChange(change: Partial<Change>): Difference[] {
  const { field, before, after, diff } = change;
  return differencesOf(before, after, field).map((it) => (diff ? { ...it, diff } : it));
}

/** Descends into objects, and into lists of equal length. */
export function differencesOf(before: unknown, after: unknown, field = ""): Difference[] {
  const [old, fresh] = [JSON.stringify(before), JSON.stringify(after)];
  if (old === fresh) return [];
  if (!isNested(before) || !isNested(after) || lengthOf(before) !== lengthOf(after))
    return [{ field, before: old, after: fresh }];
  const [from, to] = [new Map(Object.entries(before)), new Map(Object.entries(after))];
  return [...new Set([...from.keys(), ...to.keys()])].flatMap((key) =>
    differencesOf(from.get(key), to.get(key), field ? `${field}.${key}` : key),
  );
}

const isNested = (value: unknown): value is object => typeof value === "object" && value !== null;
const lengthOf = (value: object) => (Array.isArray(value) ? value.length : undefined);
