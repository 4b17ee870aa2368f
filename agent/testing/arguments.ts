/** Checks the arguments of the kit's calls. Tests in JavaScript have no types to help them. */
import { inspect } from "node:util";
import { DURATION_FORM, parseDurationMs } from "../../worker/std/duration.ts";
import { nearest } from "../../worker/std/nearest.ts";

/** A number with its unit, as on the command line: "500ms", "30s", "10min", "1h30m" or "2d". */
export type Duration = string;

/** Whole milliseconds. `what` names the argument for the error. */
export function durationMs(what: string, duration: unknown): number {
  const parsed = typeof duration === "string" ? parseDurationMs(duration) : undefined;
  if (!parsed?.ok) throw badArgument(what, `a duration: ${DURATION_FORM}`, duration);
  if (parsed.value < 0) throw badArgument(what, "zero or more", duration);
  return Math.ceil(parsed.value);
}

export function badArgument(what: string, wanted: string, given: unknown): TypeError {
  return new TypeError(`${what} must be ${wanted}, but is ${inspect(given, { depth: 0 })}`);
}

/** Throws unless `options` is an object without other fields than these. */
export function checkFields(what: string, options: unknown, fields: readonly string[]): void {
  if (typeof options !== "object" || options === null || Array.isArray(options))
    throw badArgument(what, `an object with any of ${fields.join(", ")}`, options);
  const unknown = Object.keys(options).find((name) => !fields.includes(name));
  if (unknown !== undefined)
    throw new TypeError(`${what} has no field "${unknown}". ${choices(unknown, fields)}`);
}

export function choices(given: string, names: readonly string[]): string {
  const meant = nearest(given, names);
  if (meant !== undefined) return `Did you mean "${meant}"?`;
  const rest = names.length > 10 ? `, and ${names.length - 10} more` : "";
  return names.length === 0
    ? "There are none."
    : `Use one of: ${names.slice(0, 10).join(", ")}${rest}.`;
}
