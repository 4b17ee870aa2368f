/** What every route needs: its parameters, its body, its service, and a way to refuse. */

import type { Context } from "hono";
import { PLAIN_TEXT } from "../../../api/answer.ts";
import { type Parameter, type ParameterValues, readParameters } from "../../../api/parameters.ts";
import { type Checked, decoded, decodeText } from "../../../api/request.ts";
import { REQUEST_JSON } from "../../../protocol/limits.ts";
import { parseJson } from "../../../protocol/wire/json-text.ts";
import { cutText } from "../../../std/cut-text.ts";
import { nearest } from "../../../std/nearest.ts";
import type { Result } from "../../../std/result.ts";
import type { Visit } from "../../built-in.ts";
import { type Refusal, refusalText } from "../../task/refusal.ts";
import { type CommandError, ERROR_STATUS, errorText } from "../core/errors.ts";
import type { ServiceRow } from "../core/rows.ts";
import { findService, listServices } from "../core/selectors.ts";
import type { ServicesKinds } from "../core/state.ts";
import { absoluteId, isBelow } from "../model/ids.ts";

export type ServicesVisit = Visit<ServicesKinds>;
export type Asking = Context<{ Bindings: ServicesVisit }>;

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

export function accepted<T>(result: Result<T, CommandError>): T {
  return result.ok
    ? result.value
    : refuse(ERROR_STATUS[result.error.code], errorText(result.error));
}

export function parametersOf<Table extends Record<string, Parameter<unknown>>>(
  asking: Asking,
  table: Table,
): ParameterValues<Table> {
  // An empty value counts as absent, but `?plan` must not make the change.
  if (asking.req.queries("plan")?.includes(""))
    refuse(400, "The parameter 'plan' needs true or false.");
  return checked(readParameters(asking, table));
}

/** For a parameter that may be repeated, and whose values may contain commas. */
export const texts: Parameter<readonly string[]> = { wanted: "texts", parse: (given) => given };

export function required<T>(value: T | undefined, name: string): T {
  return value ?? refuse(400, `The parameter '${name}' is missing.`);
}

export async function bodyOf({ req }: Asking): Promise<unknown> {
  const text = checked(decodeText(new Uint8Array(await req.arrayBuffer())));
  return checked(decoded(parseJson(text, REQUEST_JSON)));
}

export function idOf(parameter: string | undefined): string {
  return absoluteId(required(parameter, "id"));
}

export function serviceNamed(visit: ServicesVisit, parameter: string | undefined): ServiceRow {
  const id = idOf(parameter);
  return findService(visit.state(), visit.caller, id) ?? refuseUnknown(visit, id);
}

export function refuseUnknown(visit: ServicesVisit, id: string): never {
  const ids = listServices(visit.state(), visit.caller).map((service) => service.id);
  const shown = cutText(id, 200);
  const meant =
    ids.find((it) => it.endsWith(id) || isBelow(it, id)) ?? nearest(shown, ids.slice(0, 1_000));
  return refuse(404, `There is no service '${shown}'.${meant ? ` Did you mean '${meant}'?` : ""}`);
}

function checked<T>(result: Checked<T>): T {
  return result.ok ? result.value : refuse(result.error.status, result.error.body);
}
