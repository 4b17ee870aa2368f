/**
 * The building blocks of definitions' schemas. A wrong type is a 400, a wrong value a 422. The
 * dialect reaches each block as valibot's language.
 */

import * as v from "valibot";
import { QUOTED_LENGTH } from "../../protocol/limits.ts";
import { isObject } from "../../protocol/wire/descriptor.ts";
import { utf8Length } from "../../protocol/wire/utf8.ts";
import { parseBytes } from "../../std/bytes.ts";
import { parseDurationMs } from "../../std/duration.ts";
import { nearest } from "../../std/nearest.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { invalid, type Problem, type Refusal } from "./refusal.ts";

/** MARATHON ignores unknown fields and counts whole seconds. RIMROCK does neither. */
export type Dialect = "MARATHON" | "RIMROCK";

const INT_MAX = 2 ** 31 - 1;
const LIST_ITEMS = 1_000;
const MAP_ENTRIES = 20_000;
/** A report on each wrong entry would take far more memory than the request. */
const FIRST_MISTAKE = { abortEarly: true };
const UNKNOWN_FIELDS_NAMED = 5;

const NO_SIZE = "must be a number of MiB, or a size such as 256M or 2G";
const NO_DURATION = "must be a number of seconds, or a duration such as 30s or 5m";

/** Marathon's codes for wrong types, and our words for them. */
const WRONG_TYPES: ReadonlyMap<string, string> = new Map([
  ["error.path.missing", "is required"],
  ["error.expected.jsobject", "must be an object"],
  ["error.expected.jsarray", "must be a list"],
  ["error.expected.jsstring", "must be a string; put it in quotes"],
  ["error.expected.jsnumber", "must be a number"],
  ["error.expected.int", "must be a whole number"],
  ["error.expected.jsboolean", "must be true or false"],
]);

export function inWords(message: string): string {
  return WRONG_TYPES.get(message) ?? message;
}

export function parse<Output>(
  schema: v.GenericSchema<unknown, Output>,
  document: unknown,
  dialect: Dialect,
): Result<Output, Refusal> {
  const parsed = v.safeParse(schema, document, { lang: dialect, abortPipeEarly: true });
  if (parsed.success) return ok(parsed.output);
  const problemOf = ({ path, message }: v.GenericIssue): Problem => [
    (path ?? []).map(({ key }) => (typeof key === "number" ? `(${key})` : `/${key}`)).join(""),
    dialect === "RIMROCK" ? inWords(message) : message,
  ];
  const mistyped = parsed.issues.filter(
    ({ message }) => WRONG_TYPES.has(message) || message === NO_SIZE || message === NO_DURATION,
  );
  if (mistyped.length === 0) return err(invalid(parsed.issues.map(problemOf)));
  return err({ ...invalid(mistyped.map(problemOf)), status: 400, message: "Invalid JSON" });
}

const anyObject = v.custom<Record<string, unknown>>(isObject, "error.expected.jsobject");

/**
 * An object in which null means "not given". `ignored`: the fields that only answers have.
 * `translated`: the fields that were read before, which a misspelled one may have meant.
 */
export function fields<const Entries extends v.ObjectEntries>(
  entries: Entries,
  ignored: readonly string[] = [],
  translated: readonly string[] = [],
) {
  return v.pipe(
    anyObject,
    v.rawTransform(({ dataset: { value: input }, config, addIssue }): unknown => {
      const given = Object.entries(input).filter(([, each]) => each !== null && each !== undefined);
      const isUnknown = (key: string) => !Object.hasOwn(entries, key) && !ignored.includes(key);
      const unknown = config.lang === "RIMROCK" ? given.filter(([key]) => isUnknown(key)) : [];
      for (const [key] of unknown.slice(0, UNKNOWN_FIELDS_NAMED)) {
        addIssue({
          message: unknownField(key, [...translated, ...Object.keys(entries)]),
          path: [step(input, key)],
        });
      }
      return Object.fromEntries(given);
    }),
    v.object(entries, "error.path.missing"),
  );
}

/** What other systems, or the other kind of service, call a field. */
const OTHER_NAMES: ReadonlyMap<string, string> = new Map([
  ["command", "cmd"],
  ["memory", "mem"],
  ["replicas", "instances"],
  ["count", "instances"],
  ["instances", "scaling"],
  ["name", "id"],
  ["environment", "env"],
  ["env", "environment"],
  ["image", "container"],
  ["volumes", "container"],
  ["cron", "schedule"],
  ["zone", "schedule"],
  ["timezone", "zone"],
  ["timeZone", "zone"],
  ["timeout", "timeLimitSeconds"],
  ["dependencies", "parents"],
  ["concurrent", "overlap"],
  ["epsilon", "startDeadlineSeconds"],
  ["port", "ports"],
  ["cpu", "cpus"],
  ["resources", "cpus"],
  ["entrypoint", "command"],
  ["depends_on", "dependencies"],
  ["healthcheck", "healthChecks"],
  ["livenessProbe", "healthChecks"],
  ["hosts", "rimrock.hosts"],
  ["host", "rimrock.hosts"],
]);

function unknownField(key: string, known: readonly string[]): string {
  if (
    /^(?:http)?headers?$/i.test(key) &&
    known.includes("path") &&
    known.some((it) => /^port[IN]/.test(it))
  )
    return "is not a known field; a service sets its checks' headers in 'rimrock.checkHeaders'";
  if (key === "build" && known.includes("cpus"))
    return "needs Docker on your computer; give the definition to the rimrock command as a file, or use 'image'";
  if (key === "readinessProbe" && known.includes("healthChecks"))
    return "is not a known field; use 'healthChecks' with 'maxConsecutiveFailures: 0'";
  const other = OTHER_NAMES.get(key);
  const meant =
    (known.some((name) => name === other?.split(".")[0]) ? other : undefined) ??
    known.find((name) => key.length > 2 && name.startsWith(key)) ??
    nearest(key.slice(0, QUOTED_LENGTH), known);
  return `is not a known field${meant === undefined ? "" : `; did you mean '${meant}'?`}`;
}

function step(input: Record<string, unknown>, key: string): v.ObjectPathItem {
  return { type: "object", origin: "value", input, key, value: input[key] };
}

/** Unlike valibot's `record`, it keeps keys such as `constructor`. */
export function mapOf<Value>(schema: v.GenericSchema<unknown, Value>) {
  return v.pipe(
    anyObject,
    v.maxEntries(MAP_ENTRIES, `must not have more than ${MAP_ENTRIES} entries`),
    v.transform((input) => new Map(Object.entries(input).filter(([, each]) => each !== null))),
    v.config(v.map(text, schema), FIRST_MISTAKE),
    v.transform((entries) => Object.fromEntries(entries)),
  );
}

export function listOf<Item>(item: v.GenericSchema<unknown, Item>, most: number = LIST_ITEMS) {
  return v.pipe(
    v.custom<unknown[]>(Array.isArray, "error.expected.jsarray"),
    v.maxLength(most, `must not have more than ${most} items`),
    v.config(v.array(item), FIRST_MISTAKE),
  );
}

export const text = v.pipe(
  v.string("error.expected.jsstring"),
  v.check(
    (given) => !/[\0\p{Surrogate}]/u.test(given),
    "must be valid Unicode without NUL characters",
  ),
);

export const filledText = v.pipe(text, v.nonEmpty("must not be empty"));

export function textThat(holds: (given: string) => boolean, rule: string) {
  return v.pipe(text, v.check(holds, rule));
}

export function textUpTo(bytes: number) {
  return textThat((given) => utf8Length(given) <= bytes, `must not exceed ${bytes} bytes`);
}

export function matching(pattern: RegExp) {
  return v.pipe(text, v.regex(pattern, `must fully match regular expression '${pattern.source}'`));
}

/** In any case, as Marathon reads them. */
export function oneOf<const Options extends readonly string[]>(...options: Options) {
  const spelt = (given: string) =>
    options.find((each) => each.toLowerCase() === given.toLowerCase()) ?? given;
  return v.pipe(
    text,
    v.transform(spelt),
    v.picklist(options, `must be one of: ${options.join(", ")}`),
  );
}

export const flag = v.boolean("error.expected.jsboolean");

/** JSON text may say -0, but it would be stored as 0. */
const anyNumber = v.pipe(
  v.number("error.expected.jsnumber"),
  v.transform((value) => value + 0),
);

/** As Java prints a double: 128 is `128.0`. */
export function decimal(value: number): string {
  return Number.isInteger(value) ? value.toFixed(1) : String(value);
}

function within(least: number, most: number, shown: (value: number) => string) {
  return v.check(
    (value: number) => value >= least && value <= most,
    ({ input }) =>
      input < least && most === INT_MAX
        ? `got ${shown(input)}, expected ${shown(least)} or more`
        : `got ${shown(input)}, expected between ${shown(least)} and ${shown(most)}`,
  );
}

export function amount(least: number, most: number = INT_MAX) {
  return v.pipe(anyNumber, within(least, most, decimal));
}

export function whole(least: number, most: number = INT_MAX) {
  return v.pipe(anyNumber, v.integer("error.expected.int"), within(least, most, String));
}

/**
 * Our own API also takes what people write in YAML. `convert` returns other values unchanged.
 * `rule` is the error for a string that it leaves, unless the schema accepts it.
 */
function lenient<Output>(
  convert: (given: unknown) => unknown,
  schema: v.GenericSchema<unknown, Output>,
  rule?: string,
) {
  return v.pipe(
    v.unknown(),
    v.rawTransform(({ dataset: { value }, config, addIssue }) => {
      if (config.lang !== "RIMROCK") return value;
      const converted = convert(value);
      if (rule && typeof converted === "string" && !v.is(schema, converted))
        addIssue({ message: rule });
      return converted;
    }),
    schema,
  );
}

/** Also 8080 and true. A fraction has lost its spelling by now: 1.10 arrives as 1.1. */
export function spelled(schema: v.GenericSchema<unknown, string>) {
  return lenient(
    (given) => (typeof given === "boolean" || Number.isSafeInteger(given) ? String(given) : given),
    schema,
  );
}

/** Also a size as in flags: `512M`. */
export function megabytes<Output>(schema: v.GenericSchema<unknown, Output>) {
  return lenient(
    (given) => {
      const bytes = typeof given === "string" ? parseBytes(given) : undefined;
      return bytes?.ok ? bytes.value / 1024 ** 2 : given;
    },
    schema,
    NO_SIZE,
  );
}

/** Seconds, or a duration as in flags: `5m`. */
export function duration(schema: v.GenericSchema<unknown, number>) {
  return lenient(
    (given) => {
      const ms = typeof given === "string" ? parseDurationMs(given) : undefined;
      return ms?.ok ? ms.value / 1_000 : given;
    },
    schema,
    NO_DURATION,
  );
}

export const seconds = duration(
  v.pipe(
    anyNumber,
    v.rawCheck(({ dataset, config, addIssue }) => {
      if (config.lang === "RIMROCK" || Number.isInteger(dataset.value)) return;
      addIssue({ message: "error.expected.int" });
    }),
    within(0, INT_MAX, String),
  ),
);

/** A field that is refused by name. */
export function refused(why: string) {
  return v.optional(v.never(why));
}
