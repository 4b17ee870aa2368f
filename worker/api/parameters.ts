/** Reads a request's query parameters by a table of their forms. */

import type { QueryOf, RouteName } from "../protocol/http/contract.ts";
import { MOMENT_FORM, parseMomentMs } from "../std/moment.ts";
import { nearest } from "../std/nearest.ts";
import { err, ok } from "../std/result.ts";
import { edgeErrors } from "./edge-errors.ts";
import type { Checked } from "./request.ts";
import { requestErrors } from "./request-errors.ts";

export interface Parameter<T> {
  /** Continues "give ...". */
  readonly wanted: string;
  /** Gets each occurrence of the parameter. Undefined: invalid. */
  parse(texts: readonly string[], nowMs: number): T | undefined;
}

export type ParameterValues<Table> = {
  readonly [N in keyof Table]?: Table[N] extends Parameter<infer T> ? T : never;
};

/** A text may be parsed into a number or an object, such as a time or a cursor. */
type Parsed<Sent> = [Sent] extends [boolean]
  ? boolean
  : [Sent] extends [number]
    ? number
    : [Sent] extends [readonly unknown[]]
      ? readonly unknown[]
      : string | number | object;

/** Holds a table to the contract: it must read the route's query parameters, and no others. */
export type TableOf<R extends RouteName, Table> = Table & {
  readonly [N in keyof QueryOf<R>]-?: Parameter<Parsed<NonNullable<QueryOf<R>[N]>>>;
} & Record<Exclude<keyof Table, keyof QueryOf<R>>, never>;

/** Rejects parameters that the table lacks. An empty value counts as absent. */
export function readParameters<Table extends Record<string, Parameter<unknown>>>(
  { req }: { readonly req: { queries(): Record<string, string[]> } },
  table: Table,
  nowMs = Date.now(),
): Checked<ParameterValues<Table>> {
  const known = Object.keys(table);
  const values: Record<string, unknown> = {};
  for (const [name, given] of Object.entries(req.queries())) {
    const parameter = known.includes(name) ? table[name] : undefined;
    if (!parameter) return err(edgeErrors.PARAMETER_UNKNOWN(name, known, nearest(name, known)));
    const texts = given.filter((text) => text !== "");
    if (texts.length === 0) continue;
    values[name] = parameter.parse(texts, nowMs);
    if (values[name] === undefined)
      return err(
        requestErrors.PARAMETER_INVALID(name, {
          text: texts.join("' and '").slice(0, 200),
          wanted: parameter.wanted,
        }),
      );
  }
  // Each value comes from the parameter of its name.
  return ok(values as ParameterValues<Table>);
}

export function single<T>(
  wanted: string,
  parse: (text: string, nowMs: number) => T | undefined,
): Parameter<T> {
  return {
    wanted,
    parse: ([text = "", ...others], nowMs) => (others.length > 0 ? undefined : parse(text, nowMs)),
  };
}

/** Takes values between commas, and the parameter several times. */
export function listOf<T>(item: Parameter<T>): Parameter<readonly T[]> {
  return {
    wanted: `${item.wanted}; separate multiple values with commas`,
    parse: (texts, nowMs) => {
      const items = texts
        .flatMap((text) => text.split(","))
        .map((text) => item.parse([text.trim()], nowMs));
      return items.every((value) => value !== undefined) ? items : undefined;
    },
  };
}

export function oneOf<T extends string>(names: readonly T[]): Parameter<T> {
  return single(`one of ${names.join(", ")}`, (text) =>
    names.find((name) => name.toLowerCase() === text.toLowerCase()),
  );
}

export function wholeNumber({ min, max }: { min: number; max: number }): Parameter<number> {
  return single(`a whole number from ${min} to ${max}`, (text) =>
    /^\d+$/.test(text) && Number(text) >= min && Number(text) <= max ? Number(text) : undefined,
  );
}

export const anyText = single("one value", (text) => text);

export const truth = single("true or false", (text) =>
  [true, false].find((value) => String(value) === text),
);

/** In milliseconds since 1970. */
export const moment = single(MOMENT_FORM, (text, nowMs) => parseMomentMs(text, nowMs));

export const DEFAULT_PAGE_SIZE = 100;
export const pageSize = wholeNumber({ min: 1, max: 1_000 });
