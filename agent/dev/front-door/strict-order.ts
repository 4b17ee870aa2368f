/** Reads the body of a POST to the strict mode's control endpoint. */

import { DAILY_LIMITS } from "../../../worker/protocol/cloudflare/free-plan.ts";
import {
  CONNECTION_KINDS,
  OBJECT_KINDS,
  STRICT_DEFAULTS,
  type StrictOrder,
} from "../../../worker/protocol/cloudflare/strict.ts";
import { jsonOrUndefined } from "../../../worker/std/plain-json.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";

/** 1.5 times this still fits a timer. */
const NUMBER_MAX = 1_000_000_000;

/** A value of each field's type. A list has all the values that it may hold. */
const FIELDS = new Map<string, number | boolean | readonly string[]>(
  Object.entries({
    ...STRICT_DEFAULTS,
    reset: false,
    cut: CONNECTION_KINDS,
    evict: OBJECT_KINDS,
    useUp: Object.keys(DAILY_LIMITS),
  }),
);

export function parseOrder(text: string): Result<StrictOrder, string> {
  const order = jsonOrUndefined(text);
  if (typeof order !== "object" || order === null || Array.isArray(order))
    return err('The body must be a JSON object, such as {"cut": ["streams"]}.');
  for (const [name, value] of Object.entries(order)) {
    const mistake = mistakeIn(name, value);
    if (mistake !== undefined) return err(`"${name}" ${mistake}.`);
  }
  return ok(order);
}

function mistakeIn(name: string, value: unknown): string | undefined {
  const model = FIELDS.get(name);
  if (model === undefined) return `is not a field; the fields are ${[...FIELDS.keys()].join(", ")}`;
  if (typeof model === "boolean")
    return typeof value === "boolean" ? undefined : "must be true or false";
  if (typeof model === "number") {
    const isValid = Number.isInteger(value) && Number(value) >= 0 && Number(value) <= NUMBER_MAX;
    return isValid ? undefined : `must be a whole number from 0 to ${NUMBER_MAX}`;
  }
  const isValid = Array.isArray(value) && value.every((each) => model.includes(each));
  return isValid ? undefined : `must be a list with any of ${model.join(", ")}`;
}
