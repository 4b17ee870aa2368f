/** What the routes of every built-in framework need: parameters, a body, and a way to refuse. */

import type { Context } from "hono";
import { PLAIN_TEXT } from "../api/answer.ts";
import { type Parameter, type ParameterValues, readParameters } from "../api/parameters.ts";
import { type Checked, decoded, decodeText } from "../api/request.ts";
import { REQUEST_JSON } from "../protocol/limits.ts";
import { parseJson } from "../protocol/wire/json-text.ts";
import type { Result } from "../std/result.ts";
import { type Refusal, refusalText } from "./task/refusal.ts";

/** Ends a route with a sentence. */
export class Refused extends Error {
  readonly response: Response;

  constructor(status: number, sentence: string) {
    super(sentence);
    this.response = new Response(sentence, { status, headers: { "Content-Type": PLAIN_TEXT } });
  }
}

export function refuse(status: number, sentence: string): never {
  throw new Refused(status, sentence);
}

export function valid<T>(result: Result<T, Refusal>): T {
  return result.ok
    ? result.value
    : refuse(result.error.status, `The definition is refused: ${refusalText(result.error)}`);
}

export function parametersOf<Table extends Record<string, Parameter<unknown>>>(
  asking: Pick<Context, "req">,
  table: Table,
): ParameterValues<Table> {
  // An empty value counts as absent, but `?plan` must not make the change.
  if (asking.req.queries("plan")?.includes(""))
    refuse(400, "The parameter 'plan' needs true or false.");
  return checked(readParameters(asking, table));
}

export async function bodyOf({ req }: Pick<Context, "req">): Promise<unknown> {
  const text = checked(decodeText(new Uint8Array(await req.arrayBuffer())));
  return checked(decoded(parseJson(text, REQUEST_JSON)));
}

function checked<T>(result: Checked<T>): T {
  return result.ok ? result.value : refuse(result.error.status, result.error.body);
}
