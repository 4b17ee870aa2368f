/** A list's filters: the parameters of its URL, of its search, and the flags of its command. */

import type { QueryOf, RouteName } from "../../protocol/http/contract.ts";
import type { ListKind } from "../../protocol/records/lists.ts";

export type Filters = Readonly<Record<string, readonly string[]>>;
/** The compiler checks only the names. The values reach the server as the URL has them. */
export type FilterNames<R extends RouteName> = readonly (keyof QueryOf<R>)[];

export const listFilters = {
  tasks: [
    "text",
    "state",
    "role",
    "framework",
    "agent",
    "name",
    "label",
    "attribute",
    "since",
    "until",
  ],
  agents: ["text", "state", "role", "framework", "attribute", "since", "until"],
  frameworks: ["text", "state", "role", "agent", "label", "since", "until"],
} as const satisfies { [K in ListKind]: FilterNames<`GET /${K}/search`> };

export function filtersIn(parameters: URLSearchParams, names: readonly string[]): Filters {
  return Object.fromEntries(
    names.filter((name) => parameters.get(name)).map((name) => [name, parameters.getAll(name)]),
  );
}

/** Parameters and audit records keep the API's names. */
const USERS_WORDS: ReadonlyMap<string, string> = new Map([
  ["role", "team"],
  ["group", "project"],
  ["principal", "user"],
]);

export function usersWord(name: string): string {
  return USERS_WORDS.get(name) ?? name;
}

export function filterFlags(filters: Filters): string[] {
  return Object.entries(filters).flatMap(([name, values]) =>
    values.map((value) => `--${usersWord(name)}=${value}`),
  );
}

const BLOCK = 100;

/** The rows to read for those on screen, in whole blocks, so that scrolling seldom needs a read. */
export function windowAround(first: number, last: number): { offset: number; limit: number } {
  const offset = Math.max(0, Math.floor(first / BLOCK - 0.25) * BLOCK);
  return { offset, limit: Math.ceil(last / BLOCK + 0.25) * BLOCK - offset };
}

/** The rows in their old places, with their new content. */
export function inOldOrder<Row>(
  old: readonly Row[],
  fresh: readonly Row[],
  keyOf: (row: Row) => string,
): readonly Row[] {
  const byKey = new Map(fresh.map((row) => [keyOf(row), row]));
  return old.map((row) => byKey.get(keyOf(row)) ?? row);
}
