/** The disk below the store: tables of numbered texts. Each written cell is a billed row. */

import type { ColdTableName } from "../../core/state/cold-tables.ts";
import type { TableName } from "../../core/state/rows.ts";

export type StoreTable = TableName | ColdTableName;
export type CellTable = StoreTable | "log";
export type Entry = readonly [number: number, text: string];

/** Every number of an entry lies between these two. */
export const LOWEST = Number.MIN_SAFE_INTEGER;
export const HIGHEST = Number.MAX_SAFE_INTEGER;

export interface Neighbours {
  /** The last cell up to a number. */
  readonly at: number | undefined;
  /** The first cell above it. */
  readonly next: number | undefined;
}

export interface Cells {
  get(table: CellTable, number: number): string | undefined;
  around(table: CellTable, number: number): Neighbours;
  /** In order. The caller reads to the end, and writes nothing meanwhile. */
  all(table: CellTable): Iterable<Entry>;
  /** The text is well-formed, and may have any length. */
  put(table: CellTable, number: number, text: string): void;
  delete(table: CellTable, number: number): void;
  clear(table: CellTable): void;
  /** If `run` throws, no cell has changed. Transactions may nest. */
  transaction(run: () => void): void;
}
