/** A table of a few rows. On a narrow screen each row becomes a short paragraph. */
import type { Child } from "hono/jsx/dom";

export interface Column<Row> {
  readonly head: string;
  /** `number` aligns right, `name` leads the row, `text` may wrap; a phone hides `extra`. */
  readonly kind?: "number" | "name" | "text" | "extra" | "actions";
  cell(row: Row): Child;
}

interface TableProps<Row> {
  readonly label: string;
  readonly columns: readonly Column<Row>[];
  readonly rows: readonly Row[];
  keyOf(row: Row): string;
  /** Gathers the rows below headings, in the order of each group's first row. */
  readonly groups?: { of(row: Row): string; head(group: string): Child } | undefined;
}

/** A style for a name that the other columns would otherwise squeeze until it breaks. */
export const WHOLE_NAME = "display: block; width: max-content; max-width: 30ch";

const NOTHING = new Set<Child>([undefined, false, ""]);

/** The keys j and k move among the elements that have `data-row`. */
export function Table<Row>({ label, columns, rows, keyOf, groups }: TableProps<Row>) {
  const isEmpty = ({ cell }: Column<Row>): boolean =>
    rows.length > 0 && rows.every((row) => NOTHING.has(cell(row)));
  const groupOf = groups?.of ?? (() => "");
  return (
    <table class="table" aria-label={label}>
      <thead>
        <tr>
          {columns.map((column) => (
            <th key={column.head} scope="col" class={column.kind}>
              <span class={isEmpty(column) ? "unseen" : ""}>{column.head}</span>
            </th>
          ))}
        </tr>
      </thead>
      {[...new Set(groups ? rows.map(groupOf) : [""])].map((group) => (
        <tbody key={`group ${group}`}>
          {groups && (
            <tr key="head" class="group">
              <th scope="rowgroup" colspan={columns.length}>
                {groups.head(group)}
              </th>
            </tr>
          )}
          {rows
            .filter((row) => groupOf(row) === group)
            .map((row) => (
              <tr key={keyOf(row)} data-row>
                {columns.map(({ head, kind, cell }) => (
                  <td key={head} class={kind} data-head={head}>
                    {cell(row)}
                  </td>
                ))}
              </tr>
            ))}
        </tbody>
      ))}
    </table>
  );
}
