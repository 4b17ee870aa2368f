/** Builds the paths of requests. They are relative to the cluster's URL, and include the query. */

import { type ParametersOf, type RouteName, splitRoute } from "../protocol/http/contract.ts";

/** Makes the compiler reject parameters for a route that has none: `{}` alone accepts any. */
export interface NoOthers {
  readonly ""?: never;
}

export function pathOf<R extends RouteName>(
  route: R,
  parameters: ParametersOf<R> & NoOthers,
): string {
  return fillPath(route, parameters);
}

/** Passes a user's input as parameters of any type. The server's error says what is wrong. */
export function asEntered(input: string | object | null | undefined): never {
  return (input ?? undefined) as never;
}

/** As `pathOf`, for a client whose own signature has checked the parameters. */
export function fillPath(route: RouteName, parameters: object): string {
  const query: Record<string, unknown> = { ...parameters };
  const path = splitRoute(route).path.replace(/:(\w+)/g, (_, name: string) => {
    const value = encodeURIComponent(String(query[name]));
    query[name] = undefined;
    return value;
  });
  return withParameters(path, query);
}

/** Appends a query to the path. It omits undefined values, and repeats the name for a list. */
export function withParameters(path: string, parameters: object): string {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(parameters)) {
    for (const item of [value ?? []].flat()) query.append(name, String(item));
  }
  return query.size === 0 ? path : `${path}?${query}`;
}
