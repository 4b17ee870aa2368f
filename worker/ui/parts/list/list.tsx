/** A sortable table that draws only the rows on screen. */

import { type Child, memo, useLayoutEffect, useRef, useState } from "hono/jsx/dom";
import type { Listed, ListKind } from "../../../protocol/records/lists.ts";
import { withOff } from "../../../sdk/views/agent.ts";
import { stateMark } from "../../../sdk/views/states.ts";
import { useActions } from "../../client/actions.ts";
import { linkWith, setParameters, useParameters } from "../../client/location.ts";
import { inOldOrder, listFilters } from "../../text/filters.ts";
import { copy } from "../copy.tsx";
import { Loaded } from "../loaded.tsx";
import { Empty } from "../page.tsx";
import type { Column } from "../table.tsx";
import { Chips, FilterBar } from "./filter-bar.tsx";
import { type RowAction, useListKeys } from "./list-keys.ts";
import { type ListState, rowKey } from "./use-list.ts";
import { useVisibleRows } from "./viewport.ts";

export interface ListColumn<Row> extends Column<Row> {
  /** A track of a CSS grid: "120px", "2fr". */
  readonly width: string;
  /** The search's `sort` for the first click. */
  readonly sort?: string;
}

interface ListProps<K extends ListKind> {
  readonly list: ListState<K>;
  /** Keep them constant: rows are drawn anew when they change. */
  readonly columns: readonly ListColumn<Listed[K]>[];
  readonly actions?: readonly RowAction<Listed[K]>[];
  /** For a list without rows or filters. */
  readonly empty: Child;
  /** Further controls beside the filters. */
  readonly children?: Child;
}

export function List<K extends ListKind>({ children, empty, ...props }: ListProps<K>) {
  const { kind, read, filters } = props.list;
  const what = kind === "agents" ? "machines" : kind;
  const faulty = kind === "frameworks" ? "away" : "faulty";
  const states = read.data && withOff(read.data.states, read.data.off);
  useActions([
    {
      title: `Toggle: only ${what} with problems`,
      keys: ["!"],
      run: () => setParameters({ state: filters.state?.includes(faulty) ? "" : faulty }),
    },
  ]);
  const nothing =
    Object.keys(filters).length === 0 ? (
      empty
    ) : (
      <Empty>
        No {what} match <Chips names={listFilters[kind]} />
      </Empty>
    );
  return (
    <div>
      <FilterBar what={what} names={listFilters[kind]} states={states}>
        {children}
      </FilterBar>
      <Loaded
        read={read}
        what={`the ${what}`}
        show={(page) => (page.count === 0 ? nothing : <Rows {...props} page={page} />)}
      />
    </div>
  );
}

type RowsProps<K extends ListKind> = Omit<ListProps<K>, "empty"> & {
  readonly page: NonNullable<ListState<K>["read"]["data"]>;
};

/** Rows keep their places for so long after the pointer has moved over them. */
const HOLD_MS = 2_000;

/** Styles are texts here: an object would be set anew in each step, and restyle every row. */
function Rows<K extends ListKind>({ list, page, columns, actions = [] }: RowsProps<K>) {
  const { count, offset, query } = page;
  const body = useRef<HTMLElement>(null);
  const [first, end] = useVisibleRows(body, count);
  useLayoutEffect(() => list.show(first, end), [first, end]);
  const fresh: readonly Listed[K][] = page[list.kind];
  const place = `${offset} ${query}`;
  const [held, setHeld] = useState<{ place: string; rows: readonly Listed[K][] } | undefined>(
    undefined,
  );
  const rows = held?.place === place ? inOldOrder(held.rows, fresh, rowKey) : fresh;
  const hold = (): void => {
    if (held?.place === place) return;
    setHeld({ place, rows });
    setTimeout(() => setHeld(undefined), HOLD_MS);
  };
  const rowAt = (index: number) => rows[index - offset];
  useListKeys({
    body,
    count,
    rowAt,
    actions: [
      { title: "Copy the selected row's ID", key: "c", run: ({ id }) => copy(id) },
      ...actions,
    ],
  });
  const indexes = Array.from({ length: end - first }, (_, at) => first + at);
  return (
    <table
      class="list"
      aria-label={list.kind}
      aria-rowcount={count + 1}
      style={`--columns: ${columns.map(({ width }) => `minmax(0, ${width})`).join(" ")}`}
    >
      <Heads columns={columns} />
      <tbody
        ref={body}
        style={`height: calc(${count} * var(--list-row))`}
        onMouseMove={hold}
        onMouseLeave={() => setHeld(undefined)}
      >
        {indexes.flatMap((index) => {
          const row = rowAt(index);
          return row ? <Line key={rowKey(row)} row={row} index={index} columns={columns} /> : [];
        })}
      </tbody>
    </table>
  );
}

function Heads<Row>({ columns }: { readonly columns: readonly ListColumn<Row>[] }) {
  const present = useParameters().get("sort") ?? "";
  const next = (sort: string): string => (present === sort ? `-${sort}`.replace("--", "") : sort);
  const orderOf = (sort = " ") =>
    present.replace("-", "") !== sort.replace("-", "")
      ? "none"
      : present.startsWith("-")
        ? "descending"
        : "ascending";
  useActions(
    columns.flatMap(({ head, sort }) =>
      sort
        ? {
            title: `Sort by ${head.toLowerCase()}`,
            keys: /^[CD]/.test(head) ? [] : [head.charAt(0)],
            run: () => setParameters({ sort: next(sort) }),
          }
        : [],
    ),
  );
  return (
    <thead>
      <tr>
        {columns.map(({ head, kind, sort }) => (
          <th key={head} scope="col" class={kind} aria-sort={orderOf(sort)}>
            {sort ? <a href={linkWith({ sort: next(sort) })}>{head}</a> : head}
          </th>
        ))}
      </tr>
    </thead>
  );
}

interface LineProps {
  readonly row: Listed[ListKind];
  readonly index: number;
  readonly columns: readonly ListColumn<Listed[ListKind]>[];
}

const Line = memo(
  ({ row, index, columns }: LineProps) => {
    const firstState = useRef(row.state);
    return (
      <tr
        data-row
        data-index={index}
        aria-rowindex={index + 2}
        class={firstState.current === row.state ? "" : `changed ${stateMark(row.state)}`}
        style={`top: calc(${index} * var(--list-row))`}
      >
        {columns.map(({ head, kind, cell }) => (
          <td key={head} class={kind} data-head={head}>
            {cell(row)}
          </td>
        ))}
      </tr>
    );
  },
  (a, b) =>
    a.index === b.index &&
    a.columns === b.columns &&
    (a.row === b.row || JSON.stringify(a.row) === JSON.stringify(b.row)),
);
