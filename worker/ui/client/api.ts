/** The contract's routes as plain JSON. The SDK's codecs would take a third of the first view. */

import {
  type ArgumentsOf,
  type BodyOf,
  type JsonRoute,
  type ResponseOf,
  type RouteName,
  splitRoute,
} from "../../protocol/http/contract.ts";
import type { SearchParameters } from "../../protocol/http/records.ts";
import type { ListField, ListKind, ListPage, WholePage } from "../../protocol/records/lists.ts";
import type * as master from "../../protocol/v1/master.ts";
import { type Get, searchList, type WholeSearch } from "../../sdk/get.ts";
import { fillPath, type NoOthers } from "../../sdk/paths.ts";
import { parseAnswer } from "../text/answers.ts";
import { PREFIX } from "./links.ts";
import { request } from "./request.ts";

/** A message of the wire tables as `JSON.parse` returns it. */
export type Json<T> = T extends bigint
  ? number
  : T extends Uint8Array
    ? string
    : { [K in keyof T]: Json<T[K]> };

/** A body may also be JSON text that a user has written, which is sent as it is. */
type Sent<R extends RouteName> = BodyOf<R> extends undefined ? undefined : Json<BodyOf<R>> | string;
export type SendArguments<R extends RouteName> = ArgumentsOf<R, NoOthers, Sent<R>>;

const TIMEOUT_MS = 35_000;

export function send<R extends JsonRoute>(
  route: R,
  ...[parameters, body]: SendArguments<R>
): Promise<Json<ResponseOf<R>>> {
  return exchange(route, parameters, body);
}

export const get: Get = exchange;

export function search<K extends ListKind>(
  kind: K,
  parameters: WholeSearch<K>,
): Promise<WholePage<K>>;
export function search<K extends ListKind, F extends ListField<K>>(
  kind: K,
  parameters: SearchParameters<K, F>,
): Promise<ListPage<K, F>>;
export function search<K extends ListKind, F extends ListField<K>>(
  kind: K,
  parameters: SearchParameters<K, F>,
): Promise<ListPage<K, F>> {
  return searchList(get, kind, parameters);
}

/** A call of Mesos' operator API. The answer to a change is empty. */
export async function call(message: Json<master.Call>): Promise<Json<master.Response>> {
  return (await send("POST /api/v1", {}, message)) ?? {};
}

async function exchange(route: JsonRoute, parameters: object = {}, body: unknown = {}) {
  const { method } = splitRoute(route);
  const text = typeof body === "string" ? body : JSON.stringify(body);
  const response = await request(PREFIX + fillPath(route, parameters), {
    method,
    headers: { Accept: "application/json", "Content-Type": "application/json" },
    body: method === "GET" || method === "DELETE" ? undefined : text,
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  return parseAnswer((await response.text()) || "null") ?? undefined;
}
