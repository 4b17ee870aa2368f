/**
 * Refuses a request that would keep its object busy for long, before anything is validated. Most
 * work grows with the size of a request, which is limited. This estimates the work that does not.
 */

import { unrolledSize } from "../../protocol/expression.ts";
import { isObject } from "../../protocol/wire/descriptor.ts";
import { formatCount } from "../../std/readable.ts";

/** In steps of about a microsecond. */
export const REQUEST_WORK_MAX = 2_000_000;
/** So many compiled expressions are cached. With more, each use compiles its own. */
const CACHED_EXPRESSIONS = 64;
/** Longer expressions are refused without being compiled. */
const EXPRESSION_WORK_MAX = 20_000;
/** The size check of a pod builds each container's task, with all variables of the pod. */
const WORK_PER_VARIABLE = 7;
const GIVEN_VARIABLES = 30;
/** That check stops when the tasks are too large. */
const POD_WORK_MAX = 200_000;

interface Found {
  readonly expressions: string[];
  readonly podWork: number[];
}

/** The error message, if the request has to be split. */
export function excessiveWork(document: unknown): string | undefined {
  const found: Found = { expressions: [], podWork: [] };
  collect(document, found);
  const distinct = [...new Set(found.expressions)];
  const compiled = distinct.length > CACHED_EXPRESSIONS ? found.expressions : distinct;
  const [ofExpressions, ofPods] = [sum(compiled.map(expressionWork)), sum(found.podWork)];
  const parts = Math.ceil((ofExpressions + ofPods) / REQUEST_WORK_MAX);
  if (parts <= 1) return undefined;
  const cause =
    ofExpressions > ofPods
      ? formatCount(found.expressions.length, "regular expression")
      : formatCount(found.podWork.length, "pod");
  return `Validating ${cause} of this size exceeds the processing limit of one request. Split the request into ${parts} or more parts.`;
}

function collect(value: unknown, found: Found): void {
  const note = (operator: unknown, text: unknown): void => {
    if ((operator === "LIKE" || operator === "UNLIKE") && typeof text === "string")
      found.expressions.push(text);
  };
  if (Array.isArray(value)) {
    note(value[1], value[2]);
    for (const item of value) collect(item, found);
  } else if (isObject(value)) {
    note(value.operator, value.value);
    if (Array.isArray(value.containers)) found.podWork.push(podWork(value, value.containers));
    for (const item of Object.values(value)) collect(item, found);
  }
}

function expressionWork(text: string): number {
  const size = unrolledSize(text);
  return Math.min(EXPRESSION_WORK_MAX, 40 + 2 * size + size ** 2 / 100);
}

function podWork(pod: Readonly<Record<string, unknown>>, containers: readonly unknown[]): number {
  const count = (list: unknown): number => Object.keys(list ?? {}).length;
  const endpoints = sum(containers.map((each) => (isObject(each) ? count(each.endpoints) : 0)));
  const shared = GIVEN_VARIABLES + count(pod.environment) + count(pod.labels) + 2 * endpoints;
  return Math.min(POD_WORK_MAX, (containers.length - 1) * shared * WORK_PER_VARIABLE);
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
