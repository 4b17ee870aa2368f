/** The public API as plain JSON. The SDK's codecs would take a third of the first view's bytes. */

import type { SearchParameters } from "../../protocol/http/records.ts";
import type { ListField, ListKind, ListPage } from "../../protocol/records/lists.ts";
import type * as master from "../../protocol/v1/master.ts";
import { withParameters } from "../../sdk/paths.ts";
import { parseAnswer } from "../text/answers.ts";
import { PREFIX } from "./links.ts";
import { request } from "./request.ts";

/** A message of the wire tables as `JSON.parse` returns it. */
export type Json<T> = T extends bigint
  ? number
  : T extends Uint8Array
    ? string
    : { [K in keyof T]: Json<T[K]> };

const TIMEOUT_MS = 35_000;

export async function send<Answer = undefined>(
  method: string,
  path: string,
  body?: unknown,
): Promise<Answer> {
  const response = await request(PREFIX + path, {
    method,
    headers: { Accept: "application/json", "Content-Type": "application/json" },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  return parseAnswer((await response.text()) || "null") ?? undefined;
}

export function get<Answer>(path: string, parameters: object = {}): Promise<Answer> {
  return send("GET", withParameters(path, parameters));
}

export function search<K extends ListKind, F extends ListField<K> = ListField<K>>(
  kind: K,
  parameters: SearchParameters<K, F>,
): Promise<ListPage<K, F>> {
  return get(`/${kind}/search`, parameters);
}

/** A call of Mesos' operator API. The answer to a change is empty. */
export async function call(message: Json<master.Call>): Promise<Json<master.Response>> {
  return (await send<Json<master.Response> | undefined>("POST", "/api/v1", message)) ?? {};
}
