/** The fields in which two definitions differ. */

import { isObject } from "../../protocol/wire/descriptor.ts";
import { isSameJson } from "../../std/plain-json.ts";

export interface Change {
  /** Like `cpus`, `env.MODE` or `healthChecks[0].path`. */
  readonly field: string;
  readonly before: unknown;
  readonly after: unknown;
}

export function* changesBetween(before: unknown, after: unknown, field = ""): Iterable<Change> {
  if (isSameJson(before, after)) return;
  if (isObject(before) && isObject(after)) {
    const [from, to] = [new Map(Object.entries(before)), new Map(Object.entries(after))];
    for (const key of new Set([...from.keys(), ...to.keys()]))
      yield* changesBetween(from.get(key), to.get(key), field ? `${field}.${key}` : key);
  } else if (isObjects(before) && isObjects(after) && before.length === after.length) {
    for (const [index, item] of before.entries())
      yield* changesBetween(item, after[index], `${field}[${index}]`);
  } else {
    yield { field, before, after };
  }
}

function isObjects(value: unknown): value is readonly object[] {
  return Array.isArray(value) && value.every(isObject);
}
