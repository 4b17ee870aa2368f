/** Typed reads for code that runs on both the SDK's client and the UI's. */

import type { JsonRoute, ParametersOf, ResponseOf } from "../protocol/http/contract.ts";
import type { SearchParameters } from "../protocol/http/records.ts";
import type { ListField, ListKind, ListPage } from "../protocol/records/lists.ts";
import type { NoOthers } from "./paths.ts";

/** `/audit` and `/unavailable-agents` are left out: the two clients decode 64-bit numbers apart. */
export type ReadRoute = Exclude<
  JsonRoute & `GET ${string}`,
  "GET /audit" | "GET /unavailable-agents"
>;

export type Get = <R extends ReadRoute>(
  route: R,
  parameters: ParametersOf<R> & NoOthers,
) => Promise<ResponseOf<R>>;

export type WholeSearch<K extends ListKind> = SearchParameters<K, never> & { fields?: undefined };

/** Gives the rows the type that `fields` asks for, where the contract has only partial rows. */
export function searchList<K extends ListKind, F extends ListField<K> = ListField<K>>(
  get: Get,
  kind: K,
  parameters: SearchParameters<K, F>,
): Promise<ListPage<K, F>> {
  // The compiler cannot pair a generic kind with its route.
  const search = get as (route: `GET /${ListKind}/search`, parameters: object) => Promise<unknown>;
  return search(`GET /${kind}/search`, parameters) as Promise<ListPage<K, F>>;
}
