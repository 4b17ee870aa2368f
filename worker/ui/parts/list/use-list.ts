/** A live list of any length. Only the rows around those on screen are read. */

import { useLayoutEffect, useMemo, useState } from "hono/jsx/dom";
import type { Listed, ListFilter, ListKind, WholePage } from "../../../protocol/records/lists.ts";
import { asEntered } from "../../../sdk/paths.ts";
import { search } from "../../client/api.ts";
import { useParameters } from "../../client/location.ts";
import { type Read, useRead } from "../../client/read.ts";
import { type Filters, filtersIn, listFilters, windowAround } from "../../text/filters.ts";

export interface ListState<K extends ListKind> {
  readonly kind: K;
  /** Those of the URL. */
  readonly filters: Filters;
  /** `query` names the filters and the order of these rows. */
  readonly read: Read<WholePage<K> & { readonly query: string }>;
  show(first: number, last: number): void;
}

const subjects = { tasks: ["task"], agents: ["agent", "task"], frameworks: ["framework", "task"] };
/** For offers and measurements. */
const POLL_MS = 60_000;
/** A fast scroll passes many windows that nobody sees. */
const SETTLE_MS = 40;

export function useList<K extends ListKind>(kind: K, fixed: ListFilter = {}): ListState<K> {
  const parameters = useParameters();
  const filters = filtersIn(
    parameters,
    listFilters[kind].filter((name) => !(name in fixed)),
  );
  const asked = { ...filters, sort: parameters.get("sort"), ...fixed };
  const query = JSON.stringify(asked);
  const [window, setWindow] = useState(windowAround(0, 0));
  const pending = useMemo(() => ({ timer: 0, window }), []);
  useLayoutEffect(() => () => clearTimeout(pending.timer), []);
  const read = useRead(
    async () => ({
      ...(await search(kind, { ...asked, sort: asEntered(asked.sort), ...window })),
      query,
    }),
    {
      keys: [query, window],
      on: { types: subjects[kind], framework: fixed.framework, agent: fixed.agent },
      everyMs: kind === "tasks" ? undefined : POLL_MS,
    },
  );
  const show = (first: number, last: number): void => {
    const wanted = windowAround(first, last);
    if (JSON.stringify(wanted) === JSON.stringify(pending.window)) return;
    clearTimeout(pending.timer);
    Object.assign(pending, {
      window: wanted,
      timer: setTimeout(() => setWindow(wanted), SETTLE_MS),
    });
  };
  return { kind, filters, read, show };
}

export function rowKey(row: Listed[ListKind]): string {
  return "framework" in row ? `${row.framework.id}/${row.id}/${row.run ?? row.launched}` : row.id;
}
