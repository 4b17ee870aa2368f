/** Why a definition is refused, in the form of Marathon's error answers. */

import { cutText } from "../../std/cut-text.ts";
import { err, ok, type Result } from "../../std/result.ts";

export interface Refusal {
  readonly status: 400 | 409 | 413 | 422;
  readonly message: string;
  readonly details: readonly Detail[];
}

interface Detail {
  /** Like `/container/volumes(0)/mode`; `/` is the whole definition. */
  readonly path: string;
  readonly errors: readonly string[];
}

/** A path as in Detail, but empty for the whole, and what is wrong there. */
export type Problem = readonly [path: string, error: string];

/** Rules are generators, so that a refusal costs only the problems that it names. */
export type Problems = Iterable<Problem>;

const PROBLEMS_NAMED = 20;
const TEXT_LENGTH = 500;

export function invalid(problems: Problems): Refusal {
  const byPath = new Map<string, string[]>();
  let count = 0;
  for (const [whole, error] of problems) {
    const path = cutText(whole || "/", TEXT_LENGTH);
    byPath.set(path, [...(byPath.get(path) ?? []), cutText(error, TEXT_LENGTH)]);
    if (++count === PROBLEMS_NAMED) break;
  }
  const details = [...byPath].map(([path, errors]) => ({ path, errors }));
  return { status: 422, message: "Object is not valid", details };
}

export function refuse(path: string, error: string): Result<never, Refusal> {
  return err(invalid([[path, error]]));
}

/** `value`, if there are no problems. */
export function checked<Value>(value: Value, problems: Problems): Result<Value, Refusal> {
  const refusal = invalid(problems);
  return refusal.details.length === 0 ? ok(value) : err(refusal);
}

export function* below(prefix: string, problems: Problems): Problems {
  for (const [path, error] of problems) yield [prefix + path, error];
}

export function* eachBelow<Item>(
  path: string,
  items: readonly Item[] | undefined,
  problemsOf: (item: Item) => Problems,
): Problems {
  for (const [index, item] of (items ?? []).entries()) {
    yield* below(`${path}(${index})`, problemsOf(item));
  }
}

/** Moves the refusal of a part to its place in the whole document. */
export function refusalBelow(prefix: string, refusal: Refusal): Refusal {
  const details = refusal.details.map(({ path, errors }) => ({
    path: path === "/" ? prefix || path : prefix + path,
    errors,
  }));
  return { ...refusal, details };
}

/** For people: `healthChecks[0].port: must be a number.` */
export function refusalText({ message, details }: Refusal): string {
  const sentences = details.flatMap(({ path, errors }) => {
    const field = path
      .replace(/^\//, "")
      .replaceAll("/", ".")
      .replace(/\((\d+)\)/g, "[$1]");
    return errors.map((error) => `${field && `${field}: `}${error.replace(/(?<![.?!])$/, ".")}`);
  });
  return sentences.join(" ") || message;
}

/** Ignores undefined, and 0, which stands for any port. */
export function hasDuplicates(values: readonly (string | number | undefined)[]): boolean {
  const given = values.filter((value) => value !== undefined && value !== 0);
  return new Set(given).size < given.length;
}

export function isExactlyOne(...values: readonly unknown[]): boolean {
  return values.filter((value) => value !== undefined).length === 1;
}
