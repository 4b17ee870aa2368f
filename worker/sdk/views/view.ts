/**
 * A view says how people see one kind of object: its states, columns and next commands. The CLI
 * and the web UI choose from it, and add only layout. Views are pure, and make no requests.
 */

/** Head → cell. A cell without a value is "-" or empty. */
export type Columns<T> = { readonly [head: string]: (item: T) => string };

export interface TableView<T> {
  readonly columns: Columns<T>;
  /** Further columns, which the CLI prints only with `-o wide`. */
  readonly wide: Columns<T>;
}

/** A suggested command (without `rimrock`) and its purpose. */
export type Next = readonly [command: string, purpose: string];

export function applicable(steps: readonly (readonly [applies: unknown, ...Next])[]): Next[] {
  return steps.flatMap(([applies, ...next]) => (applies ? [next] : []));
}
