/** The columns that a page takes from the view that it shares with the CLI. */

import type { TableView } from "../../sdk/views/view.ts";

interface TextColumn<Row> {
  readonly head: string;
  readonly kind: "extra";
  cell(row: Row): string;
}

/** `except` names those that the page draws itself or leaves out. A new column needs no change. */
export function viewColumns<Row>(
  { columns, wide }: TableView<Row>,
  { except }: { readonly except: readonly string[] },
): readonly TextColumn<Row>[] {
  return Object.entries({ ...columns, ...wide })
    .filter(([head]) => !except.includes(head))
    .map(([head, cell]) => ({
      head: head.charAt(0) + head.slice(1).toLowerCase(),
      kind: "extra",
      cell: (row) => cell(row).replace(/^-$/, ""),
    }));
}
